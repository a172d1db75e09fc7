// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Puts the kept disks that a host has paired with a VM into its definition; see kept_pairing.ts. The VM's
 * host checks the result like any attached disk.
 */
import type { KeptDisk, KeptDiskPairing, KeptDiskRequest } from "../api.gen.ts";
import { DiskProvisioning } from "../enums.ts";
import { VirtxError } from "../error.ts";
import { safe } from "../message.ts";
import { stackOf } from "../stack.ts";
import { allDisks, type Disk, isProvisioned, outlivesVm, type Vmdef } from "../vm.ts";
import { formatSize } from "../sizes.ts";
import { withFreeNumbers } from "./free_paths.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

export interface Handover {
  readonly def: Vmdef;
  /** The UUID of the only host that has the disks, or empty. */
  readonly host: string;
  /** The disks that it takes over, each with the MiB that it has asked for. */
  readonly disks: readonly (KeptDisk & { readonly wantedMiB: number })[];
}

/** How a client asks its host. */
export type KeptDiskSource = (request: KeptDiskRequest) => Promise<KeptDiskPairing>;

/** Whether a new disk gives way to a kept one. A clone or a restore asks for other data. */
export function awaitsKeptDisk(disk: Disk): boolean {
  return outlivesVm(disk) && isProvisioned(disk) && (disk.source ?? disk.backup) === undefined;
}

/**
 * Asks which kept disks a new VM gets, unless none of its disks has `keep`.
 * @param replaces the UUID of a VM that will have been deleted by then
 */
export async function askForKeptDisks(
  def: Vmdef,
  source: KeptDiskSource,
  replaces?: string,
): Promise<KeptDiskPairing> {
  const { name, custom } = def;
  const labels = allDisks(def).filter(awaitsKeptDisk).flatMap(({ label }) => label || []);
  if (labels.length === 0) return { items: [], notes: [] };
  return await source({ name, custom, labels, ...replaces && { replaces } });
}

/** @param paired at most one for each name of a disk @throws VirtxError conflict: one is too large */
export function handOver(def: Vmdef, paired: readonly KeptDisk[]): Handover {
  const taken: Handover["disks"][number][] = [];
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk): Disk => {
    const found = awaitsKeptDisk(disk) ? paired.find(({ label }) => label === disk.label) : undefined;
    if (found === undefined) return disk;
    // The size of a disk from an image may only be that of the image.
    if (disk.size < found.size && !disk.image) {
      const why = `it has ${formatSize(found.size)}, and cannot shrink`;
      throw new VirtxError(
        "conflict",
        safe(`Cannot give VM "${def.name}" its kept disk "${disk.label}": ${why}`),
      );
    }
    taken.push({ ...found, wantedMiB: disk.size });
    const { image: _image, linked: _linked, ...settings } = disk;
    return { ...settings, path: found.path, size: 0, prov: DiskProvisioning.none };
  });
  return { def: { ...def, osdisk, disks }, host: taken.find(({ host }) => host)?.host ?? "", disks: taken };
}

/** Tells the user where each disk comes from. @param origin completes "which …" */
export function handoverNotes({ disks }: Handover, origin: string): readonly string[] {
  return disks.map(({ label, path, size, wantedMiB }) =>
    `disk "${label}" is ${quoteIfNeeded(path)}, which ${origin}` +
    (size > 0 && size < wantedMiB ? `; it has ${formatSize(size)} until you resize it` : "")
  );
}

/**
 * Both steps for a single create, with notes for the user.
 * @param typed see {@link withFreeNumbers}
 */
export async function withKeptDisks(
  wanted: Vmdef,
  source: KeptDiskSource,
  typed: readonly string[] = [],
): Promise<Pick<Handover, "def" | "host"> & { readonly notes: readonly string[] }> {
  const { items, notes } = await askForKeptDisks(wanted, source);
  if (items.length === 0) return { def: wanted, host: "", notes };
  const handover = handOver(wanted, items);
  return {
    def: await withFreeNumbers(handover.def, typed, () => Promise.resolve(undefined)),
    host: handover.host,
    notes: [...handoverNotes(handover, `the earlier ${quoteIfNeeded(wanted.name)} has left`), ...notes],
  };
}

/** The disks that a VM will leave when it is deleted. Its host is sure to reach them. */
export function disksLeftBy(
  { uuid: vm, host }: { readonly uuid: string; readonly host: string },
  def: Vmdef,
): readonly KeptDisk[] {
  const { name } = def;
  const left = { vm, name, stack: stackOf(name, def.custom) ?? "", host, since: Date.now() };
  return allDisks(def).filter(outlivesVm).map(({ path, label = "", size }) => ({
    path,
    label,
    size,
    ...left,
  }));
}
