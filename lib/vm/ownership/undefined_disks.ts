// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import type { Registry } from "../../registry/registry.ts";
import { type DiskHolders, disksIn, type HeldDisk } from "./disk_users.ts";

/** Dependencies of {@link undefinedVms}. */
export interface UndefinedVmsSources {
  readonly registry: Pick<Registry, "list" | "skim">;
  readonly monitor: { domain(uuid: string): unknown };
}

/**
 * Yields the definitions that this host has registered, but that its libvirt does not have, as after the host
 * was reinstalled. `virtx vm register` defines them again.
 * @param registered the registry's VMs, if the caller has listed them
 */
export async function* undefinedVms(
  { registry, monitor }: UndefinedVmsSources,
  registered?: readonly string[],
): AsyncGenerator<{ readonly vm: string; readonly xml: string }> {
  for (const vm of registered ?? await registry.list()) {
    const xml = monitor.domain(vm) === undefined ? await registry.skim(vm) : undefined;
    if (xml !== undefined) yield { vm, xml };
  }
}

/**
 * Reads the disks of the {@link undefinedVms}. Other VMs may use them, because an administrator may have
 * given up such a VM; but they are not deleted, and the backing files of their images stay as they are.
 */
export class UndefinedDisks implements DiskHolders {
  readonly #o: { readonly registry: Registry; readonly monitor: HostMonitor };

  constructor(options: { readonly registry: Registry; readonly monitor: HostMonitor }) {
    this.#o = options;
  }

  async held(wanted: readonly string[], except: string): Promise<readonly HeldDisk[]> {
    const held: HeldDisk[] = [];
    for await (const { vm, xml } of undefinedVms(this.#o)) {
      if (vm === except) continue;
      const { name = vm, disks } = disksIn(xml, wanted);
      const user = `VM "${name}" (${vm}) of this host, which is registered, but not defined`;
      for (const { source, isRaw } of disks) {
        if (typeof source === "string") held.push({ path: source, use: "any", isRaw, user });
      }
    }
    return held;
  }
}
