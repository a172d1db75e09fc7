// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../../../posix/libc.ts";

/**
 * The devices that the kernel has made from this one or from its partitions, by their names: "sda1", "dm-3".
 * Partitions include those that kpartx(8) has mapped. Holders are all others: multipath, LVM, RAID, LUKS.
 * @param number of the device, "major:minor"
 */
export function devicesOn(
  libc: Pick<Libc, "findKernelFile" | "kernelNames">,
  number: string,
): { readonly partitions: readonly string[]; readonly holders: readonly string[] } {
  const [, name] = /^DEVNAME=(.+)$/m.exec(libc.findKernelFile(`/sys/dev/block/${number}/uevent`) ?? "") ?? [];
  if (name === undefined) return { partitions: [], holders: [] };
  const holdersOf = (device: string) => libc.kernelNames(`/sys/class/block/${device}/holders`);
  const isMapped = (device: string) =>
    /^part\d+-/.test(libc.findKernelFile(`/sys/class/block/${device}/dm/uuid`) ?? "");
  const own = libc.kernelNames(`/sys/class/block/${name}`).filter((entry) => entry.startsWith(name));
  const partitions = [...own, ...holdersOf(name).filter(isMapped)];
  return { partitions, holders: [name, ...partitions].flatMap(holdersOf).filter((each) => !isMapped(each)) };
}

/**
 * The other block devices of this host that have blocks in common with this one: the disk of a partition, the
 * partitions of a disk, and the LVM, multipath and RAID devices above and below them. Two partitions of a
 * disk have none in common. This only reads sysfs, since opening a device can hang.
 * @param number of the device, "major:minor"
 * @returns paths: "/dev/sda1", "/dev/dm-3"
 */
export function overlappingDevices(
  libc: Pick<Libc, "findKernelFile" | "kernelNames">,
  number: string,
): readonly string[] {
  /** The names of the device with this directory in sysfs. Empty if the directory is not that of a device. */
  const namesOf = (directory: string) => {
    const event = libc.findKernelFile(`${directory}/uevent`) ?? "";
    return Array.from(event.matchAll(/^DEVNAME=(.+)$/gm), ([, name = ""]) => name);
  };
  const above = (device: string): readonly string[] => {
    const directory = `/sys/class/block/${device}`;
    const partitions = libc.kernelNames(directory).filter((entry) => entry.startsWith(device));
    return [...partitions, ...libc.kernelNames(`${directory}/holders`)]
      .flatMap((other) => [other, ...above(other)]);
  };
  const below = (device: string): readonly string[] => {
    const directory = `/sys/class/block/${device}`;
    const isPartition = libc.findKernelFile(`${directory}/partition`) !== undefined;
    return [...isPartition ? namesOf(`${directory}/..`) : [], ...libc.kernelNames(`${directory}/slaves`)]
      .flatMap((other) => [other, ...below(other)]);
  };
  const own = namesOf(`/sys/dev/block/${number}`);
  return [...new Set([...own.flatMap(above), ...own.flatMap(below)])].map((name) => `/dev/${name}`);
}
