// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import type { HostSettings } from "../model/host_settings.ts";
import type { Tree } from "../posix/tree.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { Generations } from "./generations.ts";

/** Fields of later versions are kept. */
const SettingsSchema = z.looseObject({
  tags: z.array(z.string()).optional(),
  failureDomain: z.string().optional(),
  migrationAddress: z.string().optional(),
  maintenance: z.looseObject({ purpose: z.string(), by: z.string(), since: z.int() }).optional(),
});

/** How many records are read at a time. */
const READERS = 8;

/**
 * The tags, failure domains and maintenance of hosts, by UUID. They are on the shared storage, so that they
 * also hold while a host is off. They have a directory of their own, because earlier versions drop unknown
 * fields from the record of a host. Most hosts have none.
 *
 * Errors: those of {@link Generations}.
 */
export class HostSettingsRecords {
  readonly #records: Generations<HostSettings>;
  /** Keys are never swept, so the same number always means the same value. */
  readonly #known = new Map<string, { readonly generation: number; readonly value: HostSettings }>();

  constructor(tree: Tree) {
    this.#records = new Generations<HostSettings>({
      tree,
      directory: ".virtxd/host-settings",
      schema: SettingsSchema,
      called: "the settings of a host",
    });
  }

  /** The current settings of a host. It writes nothing to the storage unless they have changed. */
  async of(host: string): Promise<HostSettings> {
    const generation = await this.#records.glance(host);
    if (generation === 0) return {};
    const known = this.#known.get(host);
    if (known?.generation === generation) return known.value;
    const now = await this.#records.read(host);
    const value = now?.value ?? {};
    this.#known.set(host, { generation: now?.generation ?? 0, value });
    return value;
  }

  /**
   * The current settings of all hosts that have or had some.
   * @param ifDamaged returns the settings of a host whose record cannot be understood. By default that fails
   */
  async all(
    ifDamaged?: (host: string, error: VirtxError) => HostSettings,
  ): Promise<ReadonlyMap<string, HostSettings>> {
    const found = new Map<string, HostSettings>();
    await forEachConcurrently(READERS, await this.#records.keys(), async (host) => {
      const settings = await this.of(host).catch((error) => {
        if (ifDamaged && error instanceof VirtxError && error.kind === "conflict") {
          return ifDamaged(host, error);
        }
        throw error;
      });
      found.set(host, settings);
    });
    return found;
  }

  /**
   * Changes some settings of a host. A field that is undefined is removed.
   * @param change may be called again if another host was faster
   */
  async change(host: string, change: (now: HostSettings) => HostSettings): Promise<void> {
    await this.#records.update(host, (now) => {
      const before = now?.value ?? {};
      const value = { ...before, ...change(before) };
      return Promise.resolve(JSON.stringify(value) === JSON.stringify(before) ? undefined : { value });
    });
  }
}
