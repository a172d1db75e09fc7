// SPDX-License-Identifier: GPL-2.0-or-later
import type { Connection } from "./bindings/connection.ts";
import { settlesWithin } from "../std/timeout.ts";
import { type Domain, listDomains, withDomain } from "./bindings/domain.ts";
import { libvirtAway } from "./bindings/error.ts";
import { ignoreNotFound } from "./ignore_not_found.ts";
import { printUnlessOccupied } from "./calls/printing.ts";

/** From this number on, one list of all domains is cheaper than separate look-ups. */
const BULK = 32;
/** How long to wait for one definition, if libvirt may make the caller wait. */
const PATIENCE_MS = 2_000;

/** Many definitions, as far as libvirt returns them. */
export interface Definitions<T> {
  /** The results by UUID. Domains that do not exist are left out. */
  readonly found: ReadonlyMap<string, T>;
  /**
   * The domains whose definitions libvirt does not return at the moment, because their QEMU does not respond
   * or they are still arriving.
   */
  readonly held: ReadonlySet<string>;
}

/** The task of fetching many definitions. Several connections can {@link work} on it at the same time. */
export class DefinitionsJob<T> implements Definitions<T> {
  readonly found = new Map<string, T>();
  readonly held = new Set<string>();
  readonly #uuids: Iterator<string>;
  readonly #bulk: boolean;
  readonly #underJob: boolean;
  readonly #read: (xml: string, uuid: string) => T;
  readonly #done = Promise.withResolvers<void>();
  #left: number;

  /**
   * @param o.underJob whether libvirt only prints a domain when no other job runs on it
   * @param o.areAll whether these are all domains, or nearly
   */
  constructor(
    uuids: readonly string[],
    read: (xml: string, uuid: string) => T,
    { underJob, areAll }: { readonly underJob: boolean; readonly areAll: boolean },
  ) {
    this.#read = read;
    this.#uuids = uuids.values();
    this.#bulk = areAll || uuids.length >= BULK;
    this.#underJob = underJob;
    this.#left = uuids.length;
    if (this.#left === 0) this.#done.resolve();
  }

  /** Resolves when there is a result for each domain. Workers may still wait for a domain in `held`. */
  get done(): Promise<void> {
    return this.#done.promise;
  }

  /** Fetches definitions over this connection that no other worker has taken, until none is left. */
  async work(connection: Connection): Promise<void> {
    if (!this.#bulk) {
      return await this.#drain(
        connection,
        (uuid, use) => withDomain(connection, uuid, use),
      );
    }
    using list = await listDomains(connection);
    const domains = new Map<string, Domain>(list.domains.map((domain) => [domain.uuid, domain]));
    await this.#drain(connection, async (uuid, use) => {
      const domain = domains.get(uuid);
      return domain && await use(domain);
    });
  }

  async #drain(
    connection: Connection,
    withEach: (uuid: string, use: (domain: Domain) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    for (let next = this.#uuids.next(); !next.done; next = this.#uuids.next()) {
      const uuid = next.value;
      const fetching = withEach(uuid, (domain) => this.#fetch(uuid, domain)).catch(ignoreNotFound);
      // Another job may have started since the check
      if (this.#underJob && !await settlesWithin(PATIENCE_MS, fetching)) {
        this.held.add(uuid);
        connection.retire(libvirtAway(`libvirt did not return the definition of domain ${uuid}`));
        this.#settle();
        return await fetching.catch(() => {}); // the connection must not be reused or closed before that
      }
      await fetching;
      this.#settle();
    }
  }

  async #fetch(uuid: string, domain: Domain): Promise<void> {
    const print = () => domain.definition();
    const told = this.#underJob ? await printUnlessOccupied(domain, print) : await print();
    if (typeof told !== "string") this.held.add(uuid);
    else if (!this.held.has(uuid)) this.found.set(uuid, this.#read(told, uuid));
  }

  #settle(): void {
    if (--this.#left === 0) this.#done.resolve();
  }
}
