// SPDX-License-Identifier: GPL-2.0-or-later
/** What --cdrom does to a VM's CD drives. */
import { DiskDevice } from "../../model/enums.ts";
import type { Issues } from "../../model/rules.ts";
import { imageNameProblem, isoPath } from "../../model/storage/image.ts";
import { completeDisk, type NamedDisk } from "./disks.ts";
import type { Disk } from "../../model/vm.ts";

/**
 * The n-th value goes into the n-th drive, unless it names one: cdrom1=drivers. The next drive is added.
 * @param added those of the disks that --disk adds. A CD among them moves to the next drive
 */
export function withMedia(
  disks: readonly NamedDisk[],
  values: readonly string[],
  issues: Issues,
  added: readonly NamedDisk[],
): readonly NamedDisk[] {
  const media = new Map<number, string>();
  let unnamed = 0;
  for (const value of values) {
    const [, named, medium = value] = /^cdrom(\d+)=(.*)$/s.exec(value) ?? [];
    const number = named === undefined ? unnamed++ : Number(named);
    issues.check(!media.has(number), "--cdrom", `is given twice for cdrom${number}`);
    const path = pathOf(medium);
    const choices = "an ISO image's name as virtx image list shows it, a full path, or none";
    issues.check(
      path === "" || /[/:]/.test(path),
      "--cdrom",
      `must be ${choices}; not ${JSON.stringify(medium)}`,
    );
    media.set(number, path);
  }
  const all = [...disks];
  for (const [number, path] of [...media].sort(([a], [b]) => a - b)) {
    const drives = all.flatMap(({ disk }, at) => disk.device === DiskDevice.cdrom ? at : []);
    const gap = `names cdrom${number}, but the VM's next drive is cdrom${drives.length}`;
    issues.check(number <= drives.length, "--cdrom", gap);
    const at = drives[number] ?? all.length;
    const present = all[at];
    const isTaken = present !== undefined && added.includes(present) &&
      !["", path].includes(present.disk.path);
    const drive = present && !isTaken ? present.disk : completeDisk({ path, device: DiskDevice.cdrom });
    all.splice(at, isTaken ? 0 : 1, {
      disk: { ...drive, path, size: drive.path === path ? drive.size : 0 },
      naming: () => "--cdrom",
    });
  }
  return all;
}

/** The name of a drive by its position, such as cdrom1, unless the user has given that to a device. */
export function driveNames(disk: Disk, all: readonly Disk[]): readonly string[] {
  const at = all.filter(({ device }) => device === DiskDevice.cdrom).indexOf(disk);
  return at < 0 || all.some(({ label }) => label === `cdrom${at}`) ? [] : [`cdrom${at}`];
}

function pathOf(medium: string): string {
  if (medium === "none") return "";
  return imageNameProblem(medium) || medium.endsWith(".iso") ? medium : isoPath(medium);
}
