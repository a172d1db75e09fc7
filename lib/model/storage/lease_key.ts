// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { inNetworkPool } from "./disk_ref.ts";
import { DiskManagement } from "../enums.ts";
import { DEVICES_ROOT, IMAGES_ROOT, isBelow } from "../paths.ts";
import { allDisks, type Vmdef } from "../vm.ts";
import { isVolume } from "./volume.ts";

/** The prefixes of the links in /dev/disk/by-id, and what replaces them in the key. */
const BY_ID: readonly (readonly [prefix: string, instead: string])[] = [
  ["dm-uuid-mpath-", ""],
  ["scsi-", ""],
  ["nvme-", ""],
  ["wwn-0x", "3"],
];

/** The key of an image file: the MD5 sum of its path below /vms/ds, in hex. Undefined if it is elsewhere. */
export function imageKey(path: string): string | undefined {
  return isBelow(path, IMAGES_ROOT) ? md5(path.slice(IMAGES_ROOT.length + 1)) : undefined;
}

/** The key of a block device: the MD5 sum of its world-wide name, in hex. */
export function deviceKey(worldWideName: string): string {
  return md5(worldWideName);
}

function md5(text: string): string {
  return createHash("md5").update(text).digest("hex");
}

/**
 * The key of a managed disk's lease in the prototype's lockspace (on-disk-format.md). For a file it is
 * {@link imageKey}; for a LUN it is the identifier in its name in /dev/disk/by-id. Undefined if the disk
 * cannot have a lease.
 */
export function leaseKey(path: string): string | undefined {
  const image = imageKey(path);
  if (image !== undefined) return image;
  if (inNetworkPool(path)) return lunLeaseKey(path);
  if (!isBelow(path, DEVICES_ROOT) || isVolume(path)) return undefined;
  const name = path.slice(path.lastIndexOf("/") + 1);
  const [prefix, instead] = BY_ID.find(([prefix]) => name.startsWith(prefix)) ?? [];
  return prefix === undefined ? undefined : `${instead}${name.slice(prefix.length)}`;
}

/**
 * The leases of managed disks that a VM loses if its definition changes, or if it is deleted: key → the
 * disk's path.
 */
export function lostLeases(from: Vmdef, to?: Vmdef): ReadonlyMap<string, string> {
  const leases = new Map(leasesOf(from));
  for (const [key] of to === undefined ? [] : leasesOf(to)) leases.delete(key);
  return leases;
}

function leasesOf(def: Vmdef): readonly (readonly [key: string, path: string])[] {
  return allDisks(def).flatMap(({ path, man }) => {
    const key = man === DiskManagement.managed ? leaseKey(path) : undefined;
    return key === undefined ? [] : [[key, path] as const];
  });
}

/** The leases of the LVM volumes among some disks. They have one whether they are managed or not. */
export function volumeLeaseKeys(paths: readonly string[]): readonly string[] {
  return paths.filter(isVolume).map(lunLeaseKey);
}

/** The key of the lease that gives a VM the right to run. */
export function vmLeaseKey(uuid: string): string {
  return uuid;
}

/**
 * The key of the lease of a LUN or another block device, by whichever path or initiator it is reached. For a
 * LUN with an NAA designator it equals {@link leaseKey}, so hosts of the prototype take the same lease. Other
 * names may be too long for a key, and are hashed.
 * @param name its world-wide name, see storage/drivers/lun/block_devices.ts
 */
export function lunLeaseKey(name: string): string {
  return /^[0-9a-f]{16,32}$/.test(name) ? `3${name}` : deviceKey(name);
}

/**
 * Whether a text can be a key: sanlock takes 48 bytes, of which libvirt needs one, and it is a file's name.
 */
export function isLeaseKey(text: string): boolean {
  return /^[A-Za-z0-9][\w.+=@-]{0,46}$/.test(text);
}
