// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmEntry } from "../../cluster/inventory/inventory.ts";
import { msg } from "../../model/message.ts";
import { isDefect } from "../../diagnostics/defect.ts";
import type { SnapshotList } from "../../model/api.gen.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../model/vm.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import type { DiskUseCases } from "../../vm/interfaces/disk_use_cases.ts";
import type { Forwarder } from "./forwarder.ts";
import { onStorage } from "./on_storage.ts";

/** How many VMs are asked for at a time. */
const CONCURRENCY = 16;

/** Lists the snapshots of any VM. */
export type SnapshotReader = (vm: VmEntry) => Promise<SnapshotList>;

/** Asks the VM's host. @param o.disks without it, VMs have no snapshots */
export function snapshotReader(
  { hostUuid, disks, storage = ALWAYS_RESPONSIVE, forwarder, timeoutMs }: {
    readonly hostUuid: string;
    readonly disks: DiskUseCases | undefined;
    readonly storage: Responsive | undefined;
    readonly forwarder: Forwarder;
    readonly timeoutMs: number;
  },
): SnapshotReader {
  return async ({ uuid, host }) => {
    if (disks === undefined) return { items: [], unfinished: false };
    if (host === hostUuid) {
      return await onStorage(storage, msg`list snapshots`, async () => (await disks.snapshots()).list(uuid));
    }
    // Its tables take memory, and most daemons never need them.
    const { readAs } = await import("../../client/read.ts");
    const signal = AbortSignal.timeout(timeoutMs);
    return readAs("SnapshotList", await forwarder.read(host, `/vms/${uuid}/snapshots`, timeoutMs, signal));
  };
}

/**
 * What snapshots count for a disk quota, in MiB. A disk already counts at its virtual size, which the file
 * that the guest writes to cannot exceed. So a snapshot counts with the files that it has frozen. On Ceph it
 * grows as the guest writes, and counts with the size of its disks.
 */
export class SnapshotSpace {
  readonly #read: SnapshotReader;
  /** By the UUID of the VM. */
  readonly #lastKnown = new Map<string, number>();
  /** An entry is replaced when its VM changes. */
  readonly #current = new WeakSet<VmEntry>();

  constructor(read: SnapshotReader) {
    this.#read = read;
  }

  /**
   * A VM whose host does not tell counts as it did last, so that one failed host does not stop the team.
   * @param mayBeOld whether VMs that were measured before need not be asked for again
   * @returns also the names of those VMs
   */
  async measure(
    vms: ReadonlyMap<VmEntry, Vmdef>,
    mayBeOld: boolean,
  ): Promise<{ readonly sizeMiB: number; readonly unmeasured: readonly string[] }> {
    const unmeasured: string[] = [];
    await forEachConcurrently(CONCURRENCY, vms, async ([vm, def]) => {
      if (mayBeOld && this.#current.has(vm)) return;
      try {
        const sizeMiB = heldMiB(await this.#read(vm), def);
        if (sizeMiB > 0) this.#lastKnown.set(vm.uuid, sizeMiB);
        else this.#lastKnown.delete(vm.uuid);
        this.#current.add(vm);
      } catch (error) {
        if (isDefect(error)) throw error;
        unmeasured.push(vm.name);
      }
    });
    const sizes = Array.from(vms.keys(), ({ uuid }) => this.#lastKnown.get(uuid) ?? 0);
    return { sizeMiB: sum(sizes), unmeasured: unmeasured.sort() };
  }

  /** What a new snapshot would add. */
  async next(vm: VmEntry, def: Vmdef, { memory, exclude }: SnapshotOptions): Promise<number> {
    const disks = allDisks(def).filter((disk) => isWritten(disk) && !exclude.includes(disk.path));
    this.#current.delete(vm);
    const { written = Infinity } = await this.#read(vm);
    const files = Math.min(written, sizeOf(disks.filter((disk) => !isOnCeph(disk))));
    return files + sizeOf(disks.filter(isOnCeph)) + (memory ? def.memory.total : 0);
  }

  /**
   * Which of the disks that leave a VM stay for its snapshots, even if they are deleted.
   * @returns also what the snapshots grow by: they get the files that the guest has written to last
   */
  async retaining(
    vm: VmEntry,
    leaving: readonly Disk[],
  ): Promise<{ readonly paths: readonly string[]; readonly sizeMiB: number }> {
    if (leaving.length === 0) return { paths: [], sizeMiB: 0 };
    const { items, written = Infinity } = await this.#read(vm);
    const retained = leaving.filter(({ path }) => items.some(({ disks }) => disks.includes(path)));
    return {
      paths: retained.map(({ path }) => path),
      sizeMiB: Math.min(written, sizeOf(retained.filter((disk) => !isOnCeph(disk)))),
    };
  }
}

function heldMiB({ items, held }: SnapshotList, def: Vmdef): number {
  const volumes = allDisks(def).filter(isOnCeph);
  const onCeph = items.map(({ disks }) => sizeOf(volumes.filter(({ path }) => disks.includes(path))));
  return (held ?? sum(items.map(({ physical }) => physical))) + sum(onCeph);
}

function isOnCeph({ path }: Disk): boolean {
  return path.startsWith("rbd://");
}

function sizeOf(disks: readonly Disk[]): number {
  return sum(disks.map(({ size }) => size));
}

function sum(sizes: readonly number[]): number {
  return sizes.reduce((total, size) => total + size, 0);
}
