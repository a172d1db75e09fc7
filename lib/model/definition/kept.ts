// SPDX-License-Identifier: GPL-2.0-or-later
import { needsLease } from "../storage/disk_ref.ts";
import { DiskDevice, NetType } from "../enums.ts";
import { IMAGES_ROOT, isBelow } from "../paths.ts";
import type { Disk, Net } from "../vm.ts";

/**
 * Devices that other tools have given to a VM and that the model cannot describe. They appear as `kind:name`,
 * such as `rbd:pool/image` for a network disk or `direct:eth0` for a macvtap interface; no path and no bridge
 * has such a name. A VM can keep such a device or lose it, but cannot be given one.
 */

/**
 * Whether a disk can only be kept: it is on the network, in a pool, or in a file outside virtxd's
 * directories.
 */
export function isKeptDisk({ path, device }: Disk): boolean {
  if (path === "") return device !== DiskDevice.cdrom;
  return !isBelow(path, IMAGES_ROOT) && !needsLease(path);
}

/** Whether an interface can only be kept: it is neither on a libvirt network nor on a bridge. */
export function isKeptNet({ name, nettype }: Net): boolean {
  return nettype === NetType.bridge && name.includes(":");
}

/** The kind of an interface that can only be kept: "direct". */
export function kindOfNet({ name }: Net): string {
  return name.slice(0, name.indexOf(":"));
}
