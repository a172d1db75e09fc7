// SPDX-License-Identifier: GPL-2.0-or-later
/** The files of Proxmox's volumes: their names, and the chains of linked clones and snapshots. */
import { basename, dirname, join } from "node:path/posix";
import { msg } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { MeasuredContent } from "../drivers/content.ts";
import { type Probe, probeImage, rawContent, requireWhole } from "./probe.ts";
import { backingReference, QCOW2_START_BYTES } from "./qcow2.ts";
import { refuse, type Slice } from "./slice.ts";

/** Longer chains are loops, or would need too much of qemu-img's memory. */
export const CHAIN_MAX = 64;

/** The files below a qcow2 volume: a template's disk, or an earlier state of the same volume. */
const BASE_NAME = /^(base-\d+-|snap[-_])[^/]+\.(raw|qcow2)$/;

/** The paths of disks in a storage, or beside a configuration. Our own disks have other names. */
export const PROXMOX_DISK = new RegExp(
  [
    String.raw`/((vm|base)-\d+-|snap[-_])[^/]+\.(raw|qcow2)`,
    String.raw`/(vm|base)-\d+-[^/]+/disk\.raw`, // Btrfs
    String.raw`/(disk-)?drive-[a-z]+\d+(-backup)?\.(img|raw|qcow2)`, // a restored backup
    String.raw`/template/iso/[^/]+\.(img|iso)`,
  ].map((pattern) => `${pattern}$`).join("|"),
  "i",
);

/** The name of the file below a qcow2 volume, if it has one. @throws VirtxError invalid */
export function baseOf(
  start: Uint8Array<ArrayBuffer>,
): { readonly vmid?: string; readonly name: string } | undefined {
  const reference = backingReference(start);
  if (reference === undefined) return undefined;
  // A header could name any file, so only the last parts of its path count.
  const name = basename(reference);
  const vmid = basename(dirname(reference));
  if (!BASE_NAME.test(name)) {
    refuse(msg`its backing file "${reference}" is neither a template's disk nor a snapshot of Proxmox`);
  }
  return /^\d+$/.test(vmid) ? { vmid, name } : { name };
}

/**
 * Checks a qcow2 volume and the files below it.
 * @param path that of `top`, below /vms/ds
 * @param open applies the import's limits to a path. Undefined if there is no such file
 */
export async function measureChain(
  top: Slice,
  path: string,
  open: (path: string) => Promise<Slice | undefined>,
  probe: Probe,
): Promise<MeasuredContent> {
  const own = await probeImage(top, { ...probe, mayHaveBase: true });
  const bases: MeasuredContent[] = [];
  for (let image = top; (bases.at(-1) ?? own).format === "qcow2";) {
    const base = baseOf(await image.read(0, QCOW2_START_BYTES));
    if (base === undefined) break;
    if (bases.length === CHAIN_MAX) refuse(msg`it has more than ${CHAIN_MAX} backing files`);
    // A storage has a directory for each VMID. Copies are all in one.
    const isInStorage = base.vmid !== undefined && /\/images\/\d+$/.test(dirname(path));
    path = join(dirname(path), isInStorage ? `../${base.vmid}` : "", base.name);
    image = await open(path) ?? refuse(msg`its backing file "${base.name}" does not exist`);
    const isRaw = base.name.endsWith(".raw");
    const below = isRaw ? rawContent(image) : await onStorage(
      msg`its backing file "${base.name}"`,
      () => probeImage(image, { ...probe, mayHaveBase: true }),
    );
    if (!isRaw && below.format !== "qcow2") refuse(msg`its backing file "${base.name}" is not in qcow2`);
    // No configuration has the size of a base, and one that is cut off would read as zeros.
    if (isRaw) await onStorage(msg`its backing file "${base.name}"`, () => requireWhole(image, "raw"));
    // With a `part`, QEMU would also look at the name in the header above.
    bases.push({ ...below, part: undefined });
  }
  const physicalMiB = bases.reduce((sum, base) => sum + base.physicalMiB, own.physicalMiB);
  return bases.length > 0 ? { ...own, bases, physicalMiB } : own;
}
