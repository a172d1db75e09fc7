// SPDX-License-Identifier: GPL-2.0-or-later
import { showDomain } from "../domain_xml/show.ts";
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { iscsiDisks } from "../domain_xml/devices/iscsi.ts";
import type { SecretList } from "../model/api.gen.ts";
import type { Mode, SetMode } from "../model/dry_run.ts";
import { parseIscsi } from "../model/storage/iscsi.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { Logger } from "../diagnostics/log.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { coded } from "../model/message_codes.ts";
import { msg } from "../model/message.ts";
import { secretFor, type SecretInfo } from "../model/access/secret.ts";
import type { RecordedDefinition, Registry } from "../registry/registry.ts";
import type { Clock } from "../std/clock.ts";
import { delay } from "../std/delay.ts";
import { listed } from "../std/listed.ts";
import type { ClusterSecrets } from "./cluster_secrets.ts";
import { byName } from "../std/by_name.ts";
import { sha256 } from "../std/sha256.ts";
import { quoteIfNeeded } from "../std/quote.ts";

/** How long a new secret waits for active hosts to send their keys. They notice it within 2.5 s. */
const READERS_MS = 10_000, LOOK_MS = 100;

/** Dependencies of {@link SecretService}. */
export interface SecretServiceOptions {
  readonly secrets: ClusterSecrets;
  readonly inventory: Pick<Inventory, "hosts" | "vm">;
  readonly registry: Pick<Registry, "list" | "skim">;
  /** Searches the definitions of other hosts, see DefinitionIndex. */
  readonly search: (ids: readonly string[]) => AsyncIterable<RecordedDefinition>;
  /** Whether a host was removed from the cluster. */
  readonly isOut: (host: string) => boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

/** What the API does with secrets. Nothing here returns a value. Errors are VirtxErrors. */
export class SecretService {
  readonly #o: SecretServiceOptions;

  constructor(options: SecretServiceOptions) {
    this.#o = options;
  }

  async list(): Promise<SecretList> {
    await this.#o.secrets.refresh();
    const items = this.#o.secrets.items.filter(({ fence, name }) => !fence && !name.includes(":"));
    const users = await this.#users();
    return {
      items: items.map(({ name, chap, cloud_init, changed, by }) => ({
        name,
        ...(cloud_init && { cloud_init }),
        ...(chap && { chap: { portal: chap.portal, target: chap.target, user: chap.user } }),
        changed,
        by,
        vms: users.get(name) ?? [],
      })).toSorted(byName),
      lacking: this.#lacking().map(({ def }) => def.name),
    };
  }

  /** A secret as it is stored, without its value. @throws VirtxError not_found */
  async get(name: string): Promise<SecretInfo> {
    await this.#o.secrets.refresh();
    const secret = this.#o.secrets.items.find((item) => item.name === name);
    if (secret === undefined) throw new VirtxError("not_found", msg`There is no secret "${name}"`);
    return secret;
  }

  /** Whether a secret for CHAP or cloud-init has this value. @throws VirtxError not_found */
  async matches(name: string, value: string): Promise<boolean> {
    const { secrets } = this.#o;
    await secrets.refresh();
    const found = await secrets.reveal((items) =>
      items.find((item) => item.name === name && (item.chap ?? item.cloud_init))
    );
    if (found === undefined) throw new VirtxError("not_found", msg`There is no secret "${name}"`);
    // Digests, so that the time taken reveals no prefix.
    const digest = (text: string): string => sha256(new TextEncoder().encode(found.item.write + text));
    return digest(found.value) === digest(value);
  }

  /**
   * Makes or replaces a secret. What it is for can only be changed together with its value, so nobody can
   * direct a value that they do not know to another portal.
   * @returns a warning, if there is one
   */
  async set(
    name: string,
    binding: Pick<SecretInfo, "chap" | "fence" | "pool" | "cloud_init">,
    value: string,
    by: string,
    mode: SetMode = {},
  ): Promise<string | undefined> {
    const { secrets, clock, log } = this.#o;
    const wasThere = secrets.items.some((item) => item.name === name);
    const users = wasThere ? (await this.#users(name)).get(name) ?? [] : [];
    await secrets.writer.set({ name, ...binding, changed: clock(), by }, value, mode);
    if (mode.isDryRun) return undefined;
    log.info("secret set", { name, portal: binding.chap?.portal, device: binding.fence?.address, by });
    const isAwaited = () => this.#lacking().some(({ cstate }) => cstate === HostState.active);
    for (let waited = 0; waited < READERS_MS && isAwaited(); waited += LOOK_MS) await delay(LOOK_MS);
    const lacking = this.#lacking().map(({ def }) => def.name);
    const warnings = [
      lacking.length > 0 &&
      `${listed(lacking)} cannot decrypt it yet; a host gets it when it reaches a CA holder`,
      users.length > 0 &&
      `running guests keep the earlier value until they migrate or start again: ${
        listed(users.map(quoteIfNeeded))
      }`,
    ].filter(Boolean);
    return warnings.length === 0 ? undefined : warnings.join("; ");
  }

  /** @param force whether it is also deleted if VMs need it */
  async delete(name: string, force: boolean, mode: Mode = {}): Promise<void> {
    const users = force ? [] : (await this.#users(name)).get(name) ?? [];
    if (users.length > 0) {
      const advice = coded("force_deletes", msg`use --force to delete it anyway`);
      const why = msg`${listed(users.map(quoteIfNeeded))} could not start or migrate without it; ${advice}`;
      throw new VirtxError("conflict", msg`Cannot delete secret "${name}": ${why}`);
    }
    await this.#o.secrets.writer.delete(name, mode);
    if (!mode.isDryRun) this.#o.log.info("secret deleted", { name });
  }

  /** See SecretWriter.addReader. */
  async addReader(host: string, key: string): Promise<void> {
    await this.#o.secrets.writer.addReader(host, key);
  }

  async addTpmKey(): Promise<void> {
    await this.#o.secrets.writer.addTpmKey();
  }

  #lacking() {
    const { secrets, inventory, isOut } = this.#o;
    if (secrets.items.length === 0) return [];
    const { readers } = secrets;
    return [...inventory.hosts()].filter(({ uuid }) => !readers.has(uuid) && !isOut(uuid));
  }

  /**
   * The names of the VMs that use each secret, or `only` one. This includes hosts that are away.
   */
  async #users(only?: string): Promise<ReadonlyMap<string, readonly string[]>> {
    const { secrets: { items }, registry, inventory, search } = this.#o;
    const ids = items.filter(({ name, fence }) => !fence && name === (only ?? name)).map(({ name, chap }) =>
      chap ? "iscsi" : `secret ${name}`
    );
    if (ids.length === 0) return new Map();
    const users = new Map(items.map(({ name }) => [name, new Set<string>()]));
    const add = (vm: string, xml: string) => {
      const named = items.some(({ cloud_init }) => cloud_init) && showDomain(vm, xml).def.cloud_init_secret;
      if (named) users.get(named)?.add(inventory.vm(vm)?.name ?? vm);
      const disks = ifReadable(() => iscsiDisks(xml)) ?? [];
      for (const peer of disks.flatMap(({ path }) => parseIscsi(path) ?? [])) {
        users.get(secretFor(items, peer)?.name ?? "")?.add(inventory.vm(vm)?.name ?? vm);
      }
    };
    for (const vm of await registry.list()) add(vm, await registry.skim(vm) ?? "");
    for await (const { vm, xml } of search(ids)) add(vm, xml);
    return new Map([...users].map(([name, vms]) => [name, [...vms].sort()]));
  }
}
