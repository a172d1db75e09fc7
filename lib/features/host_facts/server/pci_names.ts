// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../../../posix/read_if_any.ts";

/** Debian's package pci.ids has the first, and hwdata the second. */
const DATABASES = ["/usr/share/misc/pci.ids", "/usr/share/hwdata/pci.ids"];

/** The names of PCI devices. The database has over a megabyte, so only the results are kept. */
export class PciNames {
  readonly #known = new Map<string, string | undefined>();

  constructor(readonly databases: readonly string[] = DATABASES) {}

  /** @param ids such as 10de:1eb8 */
  async of(ids: readonly string[]): Promise<ReadonlyMap<string, string | undefined>> {
    for (const path of this.databases) {
      const missing = new Set(ids).difference(this.#known);
      const database = missing.size > 0 && await readIfAny(path);
      if (!database) continue;
      for (const id of missing) this.#known.set(id, pciName(database, id));
    }
    return this.#known;
  }
}

/** Looks an ID up in pci.ids(5). Undefined if even the vendor is unknown. */
export function pciName(database: string, id: string): string | undefined {
  const [, vendorId, deviceId] = /^([\da-f]{4}):([\da-f]{4})$/.exec(id) ?? [];
  const entry = vendorId && new RegExp(`^${vendorId}  (.+)((?:\n[\t#].*)*)`, "m").exec(database);
  if (!entry) return undefined;
  const [, vendor, devices = ""] = entry;
  const device = new RegExp(`^\t${deviceId}  (.+)`, "m").exec(devices)?.[1] ?? `device ${deviceId}`;
  // join makes a copy. V8 would keep the whole database for a concatenation of its substrings.
  return [vendor, device].join(" ");
}
