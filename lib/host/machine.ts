// SPDX-License-Identifier: GPL-2.0-or-later
import { v5 as namedUuid } from "uuid";
import type { Machine } from "../model/cluster/machine.ts";
import type { Libc } from "../posix/libc.ts";

/** Namespace of the ids derived from machine-id(5), which itself must stay confidential. */
const INSTALLATIONS = "0d1f9f0e-6a43-4e0c-8f0b-2f6e6b1f3c57";

/** NET_ADDR_PERM of linux/netdevice.h: the address is the card's own. */
const PERMANENT = "0";

/** Reads what identifies this machine. */
export function learnMachine(libc: Pick<Libc, "findKernelFile">): Machine {
  const machineId = libc.findKernelFile("/etc/machine-id")?.trim() ?? "";
  const interfaces = (libc.findKernelFile("/proc/net/dev") ?? "").matchAll(/^ *(\S+):/gm);
  const cards = Array.from(interfaces, ([, name = ""]) => permanentAddress(libc, `/sys/class/net/${name}`))
    .filter((address) => address !== undefined);
  return {
    ...(/^[0-9a-f]{32}$/.test(machineId) && { installation: namedUuid(machineId, INSTALLATIONS) }),
    hardware: [...new Set([...cards, ...rootDisks(libc)])].sort(),
  };
}

/**
 * The permanent MAC address of a network card, or undefined if it has none or is a virtual interface. USB
 * cards are ignored: they move between machines, and the USB interface of many BMCs has the same address on
 * every board.
 */
function permanentAddress(libc: Pick<Libc, "findKernelFile">, directory: string): string | undefined {
  const read = (file: string) => libc.findKernelFile(`${directory}/${file}`)?.trim();
  const device = read("device/uevent");
  if (device === undefined || device.includes("DEVTYPE=usb_interface")) return undefined;
  // All cards of a bond show the address of one of them.
  return read("bonding_slave/perm_hwaddr") ??
    (read("addr_assign_type") === PERMANENT ? read("address") : undefined);
}

/**
 * The world-wide names of the disks that hold the root file system, found through partitions, LVM and RAID.
 * Names made from a vendor's serial number (t10, nvme) are ignored, because these are not always unique.
 */
function rootDisks(libc: Pick<Libc, "findKernelFile">): readonly string[] {
  const read = (file: string) => libc.findKernelFile(`/sys/class/block/${file}`)?.trim();
  const partitions = (libc.findKernelFile("/proc/partitions") ?? "").matchAll(/^ *\d+ +\d+ +\d+ +(\S+)$/gm);
  const devices = Array.from(partitions, ([, name = ""]) => name);
  const mounts = libc.findKernelFile("/proc/self/mountinfo") ?? "";
  const source = /^\S+ \S+ \S+ \S+ \/ .* - \S+ \/dev\/(\S+)/m.exec(mounts)?.[1];
  const disksOf = (device: string): readonly (string | undefined)[] => {
    const below = devices.filter((other) => read(`${device}/slaves/${other}/dev`) !== undefined);
    if (below.length > 0) return below.flatMap(disksOf);
    return ["wwid", "device/wwid", "../wwid", "../device/wwid"].map((file) => read(`${device}/${file}`));
  };
  return devices
    .filter((device) => source === device || source === `mapper/${read(`${device}/dm/name`)}`)
    .flatMap(disksOf)
    .filter((name) => name !== undefined)
    .filter((name) => /^(naa|eui|uuid)\./.test(name));
}
