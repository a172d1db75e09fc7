// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { PoolVolume } from "../../domain_xml/writable_disks.ts";
import type { LocalDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { Runstate } from "../../model/enums.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { DefinitionIndex } from "./definition_index.ts";
import { DiskPaths } from "./disk_paths.ts";
import { type Depth, type DiskHolders, disksIn, type HeldDisk } from "./disk_users.ts";

/** libvirt may be busy with a guest for a moment: how long, and at which interval, to ask again. */
const PATIENCE_MS = 5_000, PAUSE_MS = 250;

/** Dependencies of {@link LocalDisks}. */
export interface LocalDisksOptions {
  readonly hypervisor: Pick<Hypervisor, "domains" | "definitions" | "liveXml" | "poolDirectory">;
  readonly monitor: { domain(uuid: string): Pick<LocalDomain, "runstate" | "arriving"> | undefined };
  readonly inventory: Pick<Inventory, "vm">;
  /** With it, disks that cannot be related to the wanted ones are left out. */
  readonly index?: Pick<DefinitionIndex, "unrelatedHere">;
  /** How long to ask again about a guest that libvirt does not describe. Default: 5 s. */
  readonly patienceMs?: number;
}

/**
 * Reads the disks of this host's VMs from libvirt: all definitions, since other tools change them without an
 * event, and all running guests, which may have more disks than their definition.
 */
export class LocalDisks implements DiskHolders {
  readonly #o: LocalDisksOptions;

  constructor(options: LocalDisksOptions) {
    this.#o = options;
  }

  /**
   * See {@link DiskHolders.held}. A guest that libvirt does not describe may have any disk. An arriving guest
   * is the exception: its source host has recorded its disks.
   * @throws VirtxError the error of libvirt
   */
  async held(wanted: readonly string[], except: string, depth?: Depth): Promise<readonly HeldDisk[]> {
    const vms = (await this.#o.hypervisor.domains()).map(({ uuid }) => uuid).filter((uuid) =>
      uuid !== except
    );
    const held: HeldDisk[] = [];
    const files: { readonly vm: string; readonly disk: HeldDisk }[] = [];
    const volumes: (PoolVolume & Omit<HeldDisk, "path">)[] = [];
    const take = (xml: string, vm: string) => {
      const user = this.#named(vm);
      for (const { source, ...disk } of disksIn(xml, wanted).disks) {
        if (typeof source === "string") files.push({ vm, disk: { ...disk, path: source, user } });
        else volumes.push({ ...disk, ...source, user });
      }
    };
    const deadline = performance.now() + (this.#o.patienceMs ?? PATIENCE_MS);
    let untold = await this.#read(vms, take);
    while (untold.size > 0 && performance.now() < deadline) {
      await delay(PAUSE_MS);
      untold = await this.#read([...untold.keys()], take);
    }
    const isUnrelated = await this.#o.index?.unrelatedHere({ ...depth, disks: wanted });
    for (const { vm, disk } of files) if (!isUnrelated?.(vm, disk)) held.push(disk);
    const diskPaths = new DiskPaths(this.#o.hypervisor);
    for (const { pool, volume, ...disk } of volumes) {
      const { paths } = await diskPaths.candidates({ pool, volume }, wanted);
      held.push(...paths.map((path) => ({ ...disk, path })));
    }
    for (const [vm, why] of untold) {
      const user = `${this.#named(vm)}, or may belong to it: ${why}`;
      held.push(...wanted.map((path): HeldDisk => ({ path, use: "own", user })));
    }
    return held;
  }

  /**
   * Reads these VMs from libvirt.
   * @returns the VMs that libvirt does not describe, with the reason
   */
  async #read(
    vms: readonly string[],
    take: (xml: string, vm: string) => void,
  ): Promise<ReadonlyMap<string, string>> {
    const { hypervisor, monitor } = this.#o;
    const untold = new Map<string, string>();
    const { held } = await hypervisor.definitions(vms, take);
    for (const vm of held) untold.set(vm, "libvirt does not report its definition");
    const running = vms.filter((vm) => !held.has(vm) && monitor.domain(vm)?.runstate !== Runstate.poweroff);
    await Promise.all(running.map(async (vm) => {
      try {
        take(await hypervisor.liveXml(vm), vm);
      } catch (error) {
        if (!(error instanceof VirtxError)) throw error;
        if (error.kind !== "not_found") untold.set(vm, errorMessage(error));
      }
    }));
    for (const vm of untold.keys()) if (monitor.domain(vm)?.arriving) untold.delete(vm);
    return untold;
  }

  #named(vm: string): string {
    return `VM "${this.#o.inventory.vm(vm)?.name ?? vm}" (${vm})`;
  }
}
