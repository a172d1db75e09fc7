// SPDX-License-Identifier: GPL-2.0-or-later
/** What a restore does, as the definition for a create or an update. */
import type { BackupDisk } from "../../../../model/api.gen.ts";
import { namedDisk } from "../../../../model/definition/disk_names.ts";
import { savedDiskId } from "../../../../model/definition/saved_disks.ts";
import { asNewFile } from "../../../../model/definition/second_vm.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { type Backup, backupIdOf, parseBackupId } from "../../../../model/storage/backup.ts";
import {
  diskProblems,
  judgeBackup,
  partialText,
  requireIntact,
} from "../../../../model/storage/backup_verdict.ts";
import { allDisks, type Disk, isWritten, type Net, type Vmdef } from "../../../../model/vm.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** The backup to restore, and all backups of its VM if it is partial. */
export interface RestoreSource {
  readonly backup: Backup;
  readonly backups: readonly Backup[];
}

/** What both kinds of restore take. Disks are named as in the backup, see {@link namedDisk}. */
export interface DiskChoice {
  /** Only these. Empty: all. */
  readonly disks?: readonly string[] | undefined;
  readonly exclude?: readonly string[] | undefined;
  /** Damaged disks are restored too, with zeros for what is lost. Other damaged files are left out. */
  readonly salvage?: boolean | undefined;
  /** The path of the pool for the new files. */
  readonly pool?: string | undefined;
  /** The VM starts on overlays, which are filled at up to `bandwidth` MiB/s. */
  readonly live?: boolean | undefined;
  readonly bandwidth?: number | undefined;
  /** Instead of the NICs that it would have. A copy gets new addresses for those that have the backup's. */
  readonly nets?: readonly Net[] | undefined;
  /** The VM is isolated from all networks. Its definition does not show that. */
  readonly isolated?: boolean | undefined;
  /** A VM of another cluster only comes back as itself if the user vouches for this. */
  readonly original_off?: boolean | undefined;
}

export interface RestorePlan {
  readonly vmdef: Vmdef;
  /** What may surprise the user. */
  readonly notes: readonly string[];
  /** For a deleted VM: the paths that its disks had. */
  readonly formerPaths?: readonly string[];
}

/** The field of those warnings in a dry run that are {@link RestorePlan.notes}. */
export const NOTE_FIELD = "backup";

export const DISK_ACTIONS = ["replace", "add", "keep", "omit"] as const;

/** What happens to one disk. Paths that do not apply are empty. */
export interface DiskStep {
  readonly action: (typeof DISK_ACTIONS)[number];
  /** The file that the VM has now. */
  readonly present: string;
  /** The disk of the backup. */
  readonly saved: string;
  /** The new file. */
  readonly path: string;
}

/** Reads the steps off the definition that is requested, so they cannot differ from it. */
export function diskSteps(vmdef: Vmdef, backup: Backup): readonly DiskStep[] {
  const steps = allDisks(vmdef).flatMap((disk): DiskStep[] => {
    const saved = backup.disks[parseBackupId(disk.backup ?? "")?.disk ?? -1]?.path;
    if (saved === undefined) {
      return isWritten(disk) ? [{ action: "keep", present: disk.path, saved: "", path: "" }] : [];
    }
    return [{ action: disk.source ? "replace" : "add", present: disk.source ?? "", saved, path: disk.path }];
  });
  const unused = backup.disks.filter(({ path }) => steps.every(({ saved }) => saved !== path));
  return [
    ...steps,
    ...unused.map(({ path }): DiskStep => ({ action: "omit", present: "", saved: path, path: "" })),
  ];
}

export function stepText({ action, present, saved, path }: DiskStep): string {
  switch (action) {
    case "replace":
      return `${present} is replaced by the backup of ${saved}`;
    case "add":
      return `${quoteIfNeeded(path)} is created from the backup of ${quoteIfNeeded(saved)}`;
    case "keep":
      return `${present} stays as it is`;
    case "omit":
      return `the backup of ${saved} is not restored`;
  }
}

/** The disks of the VM at the time of a backup, with those that other tools had only given to its guest. */
export function disksOfThen({ vmdef, disks }: Backup): readonly Disk[] {
  const defined = allDisks(vmdef);
  const others = disks.filter(({ path }) => defined.every((disk) => disk.path !== path));
  const unmanaged = { man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 };
  return [
    ...defined,
    ...others.map(({ path }) => ({ path, device: DiskDevice.disk, bus: DiskBus.virtioBlk, ...unmanaged })),
  ];
}

/** The path of a disk in a backup that has its data. @throws VirtxError invalid */
export function savedPath(ref: string, backup: Backup): string {
  const { path } = namedDisk(ref, disksOfThen(backup), `backup ${backup.name}`);
  if (backup.disks.some((saved) => saved.path === path)) return path;
  throw new VirtxError("invalid", `Backup ${backup.name} has no data of disk ${quoteIfNeeded(path)}`);
}

/** The paths of the disks and media that a choice leaves out. @throws VirtxError invalid */
export function excludedPaths(backup: Backup, { disks = [], exclude = [] }: DiskChoice): readonly string[] {
  const saved = backup.disks.map(({ path }) => path);
  const only = disks.map((ref) => savedPath(ref, backup));
  const excluded = [
    ...exclude.map((ref) => namedDisk(ref, disksOfThen(backup), `backup ${backup.name}`).path),
    ...saved.filter((path) => only.length > 0 && !only.includes(path)),
  ];
  if (saved.some((path) => !excluded.includes(path))) return excluded;
  throw new VirtxError("invalid", "--exclude leaves no disk to restore");
}

/** @throws VirtxError conflict: a chosen disk is damaged; invalid */
export function requireIntactChoice(
  { backup, backups }: RestoreSource,
  vmName: string,
  choice: DiskChoice,
): void {
  if (choice.salvage && choice.live) {
    throw new VirtxError(
      "invalid",
      "A live restore cannot salvage: its guest would run on the damaged files",
    );
  }
  if (choice.salvage) return;
  const isChosen = backup.flaw !== "" && Boolean(choice.disks?.length || choice.exclude?.length);
  requireIntact(backup, backups, vmName, isChosen ? excludedPaths(backup, choice) : []);
}

/** A disk's settings, with the content and the ID of a disk in a backup. */
export function restoredDisk(disk: Disk, backup: Backup, saved: BackupDisk, { salvage }: DiskChoice): Disk {
  return {
    ...asNewFile(disk),
    id: savedDiskId(backup, saved),
    size: Math.ceil(saved.bytes / 2 ** 20),
    backup: backupIdOf({ vm: backup.vm, name: backup.name, disk: backup.disks.indexOf(saved), salvage }),
  };
}

/** Warns of the disks that a backup has left out, unless the user does not want them anyway. */
export function partialNotes({ backup, backups }: RestoreSource, choice: DiskChoice): readonly string[] {
  const excluded = excludedPaths(backup, choice);
  if (choice.disks?.length || judgeBackup(backup).missing.every((path) => excluded.includes(path))) return [];
  return [`backup ${backup.name} is ${partialText(backup, backups)}`];
}

/** Which ranges are lost is only known once the disk has been read. */
export function damageNotes({ backup }: RestoreSource, choice: DiskChoice): readonly string[] {
  const excluded = excludedPaths(backup, choice);
  const damaged = [...diskProblems(backup)].filter(([path]) => choice.salvage && !excluded.includes(path));
  return damaged.map(([path, why]) => `${quoteIfNeeded(path)} is salvaged, since ${why}`);
}

export function doubtNotes({ backup: { doubt } }: RestoreSource): readonly string[] {
  return doubt ? [`${doubt}; check the restored data`] : [];
}
