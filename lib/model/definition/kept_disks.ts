// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Hands the disks that have outlived a VM to its successor. Both must ask for that with `keep`, and agree in
 * their name, their stack and the disk's name. The host checks the result like any attached disk.
 */
import type { KeptDisk } from "../api.gen.ts";
import { DiskProvisioning } from "../enums.ts";
import { VirtxError } from "../error.ts";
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

/** Whether a new disk gives way to a kept one. A clone or a restore asks for other data. */
function awaitsKeptDisk(disk: Disk): boolean {
  return outlivesVm(disk) && isProvisioned(disk) && (disk.source ?? disk.backup) === undefined;
}

/** @throws VirtxError conflict: it is not certain which disk is meant, or that is too large */
export function handOver(def: Vmdef, kept: readonly KeptDisk[]): Handover {
  const taken: Handover["disks"][number][] = [];
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk): Disk => {
    const found = awaitsKeptDisk(disk) ? keptFor(def, disk, kept) : undefined;
    if (found === undefined) return disk;
    taken.push({ ...found, wantedMiB: disk.size });
    const { image: _image, linked: _linked, ...settings } = disk;
    return { ...settings, path: found.path, size: 0, prov: DiskProvisioning.none };
  });
  return { def: { ...def, osdisk, disks }, host: taken.find(({ host }) => host)?.host ?? "", disks: taken };
}

/**
 * The same for a single create, with notes for the user. The cluster is only asked if a disk has `keep`.
 * @param typed see {@link withFreeNumbers}
 */
export async function withKeptDisks(
  wanted: Vmdef,
  list: () => Promise<{ readonly items: readonly KeptDisk[] }>,
  typed: readonly string[] = [],
): Promise<Pick<Handover, "def" | "host"> & { readonly notes: readonly string[] }> {
  if (!allDisks(wanted).some(awaitsKeptDisk)) return { def: wanted, host: "", notes: [] };
  const { def, host, disks } = handOver(wanted, (await list()).items);
  const notes = disks.map(({ label, path, size, wantedMiB }) =>
    `disk "${label}" is ${quoteIfNeeded(path)}, which the earlier ${quoteIfNeeded(def.name)} has left` +
    (size > 0 && size < wantedMiB ? `; it has ${formatSize(size)} until you resize it` : "")
  );
  return { def: await withFreeNumbers(def, typed, () => Promise.resolve([])), host, notes };
}

function keptFor({ name, custom }: Vmdef, disk: Disk, kept: readonly KeptDisk[]): KeptDisk | undefined {
  const namesakes = kept.filter((one) => one.name === name && one.label === disk.label);
  if (namesakes.length === 0) return undefined;
  const [found, another] = namesakes.filter(({ stack }) => stack === (stackOf(name, custom) ?? ""));
  const cannot = `Cannot give VM "${name}" its kept disk "${disk.label}"`;
  if (found === undefined || another) {
    const why = another ? "there are several" : "its VM was not in the same stack";
    const paths = namesakes.map(({ path }) => path).join(" or ");
    const way = `give the path ${paths} and no size, or another name for an empty disk`;
    throw new VirtxError("conflict", `${cannot}: ${why}; ${way}`);
  }
  // The size of a disk from an image may only be that of the image.
  if (disk.size >= found.size || disk.image) return found;
  throw new VirtxError("conflict", `${cannot}: it has ${formatSize(found.size)}, and cannot shrink`);
}
