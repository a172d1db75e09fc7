// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestFileSystem } from "../../model/api.gen.ts";
import type { ReportedFileSystem } from "../../model/guest.ts";
import { disksIn, targetOf } from "../devices/disks.ts";
import { sourcePath } from "../parse_devices.ts";
import { child } from "../xml/element.ts";

/** The paths of a guest's disks and CDs as its definition has them, by target. */
export function pathsByTarget(live: string): ReadonlyMap<string, string> {
  return new Map(disksIn(live).map((disk) => [targetOf(disk), sourcePath(disk)]));
}

/**
 * Names the disks under each file system. Whatever a guest reports, they are its own. A serial number counts
 * first, because a guest may number its PCI buses unlike libvirt.
 */
export function withDisks(reported: readonly ReportedFileSystem[], live: string): readonly GuestFileSystem[] {
  const disks = disksIn(live);
  const pathOf = ({ target, serial }: ReportedFileSystem["devices"][number]): string => {
    const bySerial = disks.filter((disk) => child(disk, "serial")?.text === serial);
    const disk = bySerial.length === 1 ? bySerial[0] : disks.find((disk) => targetOf(disk) === target);
    return disk ? sourcePath(disk) : "";
  };
  return reported.map(({ devices, ...fileSystem }) => ({
    ...fileSystem,
    disks: [...new Set(devices.map(pathOf))].filter((path) => path !== ""),
  }));
}
