// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells which of a VM's present disks are those in one of its backups. */
import { DiskManagement } from "../enums.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../vm.ts";
import { foundDiskId, stemOf, wasAdded } from "./identity.ts";

/** A backup, or anything else that has kept disks of a VM. */
export interface SavedVm<Saved extends SavedDisk = SavedDisk> {
  /** The UUID that the VM had. */
  readonly vm: string;
  readonly vmdef: Vmdef;
  readonly disks: readonly Saved[];
}

export interface SavedDisk {
  readonly path: string;
  /** Missing if an earlier version has saved it, or if only the guest had it. */
  readonly id?: string | undefined;
}

/**
 * - `same`: it is this disk of the VM.
 * - `gone`: the VM no longer has it.
 * - `ambiguous`: it may be one of the candidates, or gone. Only the user can tell.
 */
export type DiskPairing<Saved extends SavedDisk = SavedDisk> =
  & { readonly saved: Saved }
  & (
    | { readonly kind: "same"; readonly disk: Disk; readonly by: "id" | "serial" | "path" | "only disk" }
    | { readonly kind: "gone" }
    | { readonly kind: "ambiguous"; readonly candidates: readonly Disk[] }
  );

/**
 * Pairs each saved disk, in their order. A disk of the VM is in at most one pair, as the object in `def`.
 *
 * If both sides have IDs, only these count. Without them a pair is certain if
 * - the two have the same serial number, or
 * - each is its VM's only writable disk, or
 * - the disk has or had the saved file's name, and nothing suggests that names have shifted: both or neither
 *   are the OS disk, and it has the same position, or disks were only added or only removed since.
 */
export function pairDisks<Saved extends SavedDisk>(
  backup: SavedVm<Saved>,
  def: Vmdef,
): readonly DiskPairing<Saved>[] {
  const then = allDisks(backup.vmdef);
  const now = allDisks(def).filter(isWritten);
  const hasIds = [then, now].every((disks) => disks.some(({ id }) => id !== undefined));
  const pairs = hasIds ? pairsById(backup, allDisks(def)) : pairsWithoutIds(backup, def);
  const free = now.filter((disk) => [...pairs.values()].every((pair) => pair.disk !== disk));
  return backup.disks.map((saved): DiskPairing<Saved> => {
    const pair = pairs.get(saved.path);
    if (pair) return { saved, kind: "same", ...pair };
    // A disk that only the guest had may have joined the definition since.
    const isRecorded = hasIds && then.some(({ path }) => path === saved.path);
    const candidates = isRecorded ? free.filter((disk) => !wasAdded(disk)) : free;
    return candidates.length === 0 ? { saved, kind: "gone" } : { saved, kind: "ambiguous", candidates };
  });
}

/** The ID for a disk that comes back: the saved one, or else the one that it would have been given. */
export function savedDiskId({ vm, vmdef }: Omit<SavedVm, "disks">, { path, id }: SavedDisk): string {
  const disk = allDisks(vmdef).find((one) => one.path === path);
  return id ?? disk?.id ?? foundDiskId(vm, "", path, disk?.man ?? DiskManagement.unmanaged);
}

/** A new VM whose restored disks have their IDs. @param files their new paths, by the saved ones */
export function withSavedIds(
  def: Vmdef,
  backup: Omit<SavedVm, "disks">,
  files: ReadonlyMap<string, string>,
): Vmdef {
  const ids = new Map([...files].map(([path, file]) => [file, savedDiskId(backup, { path })]));
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) => ({ ...disk, id: ids.get(disk.path) }));
  return { ...def, osdisk, disks };
}

type Pair = Pick<Extract<DiskPairing, { kind: "same" }>, "disk" | "by">;

/** All disks of then: also one that the backup has left out is no candidate for another. */
function disksOfThen({ vmdef, disks }: SavedVm): readonly Pick<Disk, "path" | "id" | "serial">[] {
  const defined = allDisks(vmdef).filter(isWritten);
  return [...defined, ...disks.filter(({ path }) => defined.every((disk) => disk.path !== path))];
}

function pairsById(backup: SavedVm, now: readonly Disk[]): ReadonlyMap<string, Pair> {
  return new Map(
    disksOfThen(backup).flatMap((saved) => {
      const disk = now.find(({ id }) => id === savedDiskId(backup, saved));
      return disk ? [[saved.path, { disk, by: "id" }] as const] : [];
    }),
  );
}

function pairsWithoutIds(backup: SavedVm, def: Vmdef): ReadonlyMap<string, Pair> {
  const then = disksOfThen(backup);
  const now = allDisks(def).filter(isWritten);
  const pairs = new Map<string, Pair>();
  type Then = (typeof then)[number];
  const pairBy = (by: Pair["by"], fits: (saved: Then, disk: Disk) => boolean): void => {
    const open = then.filter(({ path }) => !pairs.has(path));
    const free = now.filter((disk) => [...pairs.values()].every((pair) => pair.disk !== disk));
    for (const saved of open) {
      const [disk, other] = free.filter((one) => fits(saved, one));
      if (disk && !other && open.filter((one) => fits(one, disk)).length === 1) {
        pairs.set(saved.path, { disk, by });
      }
    }
  };
  pairBy("serial", (saved, disk) => Boolean(disk.serial) && saved.serial === disk.serial);
  pairBy("only disk", () => then.length === 1 && now.length === 1);
  // A disk that was moved since it got its ID still shows by that where it was.
  pairBy("path", (saved, disk) => disk.id === savedDiskId(backup, saved));
  for (const nameOf of [(path: string) => path.replace(/\.restored-[0-9a-f]{4}(?=\.[^.]+$)/, ""), stemOf]) {
    pairBy("path", (saved, disk) => !wasAdded(disk) && nameOf(saved.path) === nameOf(disk.path));
  }
  const positions = then.flatMap(({ path }) => pairs.get(path) ?? []).map(({ disk }) => now.indexOf(disk));
  const isInOrder = positions.every((position, at) => position > (positions[at - 1] ?? -1));
  const isOnlyAddedOrRemoved = isInOrder && pairs.size === Math.min(then.length, now.length);
  const hasShifted = [...pairs].some(([path, { disk, by }]) =>
    by === "path" && (path === backup.vmdef.osdisk.path) !== (disk === def.osdisk)
  );
  return new Map([...pairs].filter(([path, { disk, by }]) =>
    by !== "path" ||
    !hasShifted && (isOnlyAddedOrRemoved || then[now.indexOf(disk)]?.path === path)
  ));
}
