// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans a restore into the VM that the backup is of. */
import { disksCalled, namedDisk } from "../../../../model/definition/disk_names.ts";
import type { BackupDisk } from "../../../../model/api.gen.ts";
import { stemOf } from "../../../../model/definition/identity.ts";
import { withNeededLimits } from "../../../../model/definition/recreation.ts";
import { fileName, provisioningAt, vmDirectory } from "../../../../model/definition/new_paths.ts";
import { type DiskPairing, pairDisks } from "../../../../model/definition/saved_disks.ts";
import { withRemovedSettings } from "../../../../model/definition/settings.ts";
import { withNics } from "../../../../model/definition/without_nics.ts";
import { Firmware } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { coded } from "../../../../model/message_codes.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { type Backup, isSkipped } from "../../../../model/storage/backup.ts";
import { inNetworkPool, supports } from "../../../../model/storage/disk_ref.ts";
import { isVolume, volumeName } from "../../../../model/storage/volume.ts";
import { judgeBackup } from "../../../../model/storage/backup_verdict.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../../../model/vm.ts";
import {
  damageNotes,
  type DiskChoice,
  disksOfThen,
  doubtNotes,
  excludedPaths,
  partialNotes,
  restoredDisk,
  type RestorePlan,
  type RestoreSource,
  savedPath,
} from "./plan.ts";
import { withFirmwareOf } from "../../../../model/definition/firmware.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** So much of a VM's name fits into that of a restored LVM volume. */
const LVM_STEM_MAX = 18;

/** The user's word on which disk of the VM a disk of the backup is. */
export interface StatedPair {
  readonly saved: string;
  /** Empty: none, so it is added. */
  readonly present: string;
}

/** How users write that. */
export const NO_DISK = "none";

export interface InPlaceChoice extends DiskChoice {
  readonly pairs?: readonly StatedPair[] | undefined;
  /** The pools that the VM's directory must not be; see `Pools.takenFor`. */
  readonly taken?: ReadonlySet<string> | undefined;
}

/** Four hex digits that set a restore's files apart. Browsers have no randomUUID without TLS. */
export function newFileMark(): string {
  return Math.floor(Math.random() * 0x10000).toString(16).padStart(4, "0");
}

/**
 * The VM with new files in the place of those of its disks that the backup has. A disk that was removed from
 * it is attached again.
 * @param mark see {@link newFileMark}
 * @throws VirtxError conflict: it is not certain which disk is meant, or that is a block device; invalid
 */
export function planInPlace(
  def: Vmdef,
  source: RestoreSource,
  choice: InPlaceChoice = {},
  mark: string = newFileMark(),
): RestorePlan {
  const { backup } = source;
  const pairings = pairingsOf(def, backup);
  const targets = targetsOf(def, backup, choice, pairings);
  const present = allDisks(def);
  const disks = [...present];
  const converted: string[] = [];
  for (const [saved, replaced] of targets) {
    const disk = replaced ?? namedDisk(saved.path, disksOfThen(backup), "the backup");
    const number = backup.disks.indexOf(saved);
    const like = choice.live ? disk.path.replace(/\.raw$/, ".qcow2") : disk.path;
    if (like !== disk.path) {
      converted.push(`${quoteIfNeeded(disk.path)} is restored as qcow2, which a live restore needs`);
    }
    // The pool of a volume that the VM has lost may be gone, too.
    const pool = choice.pool ?? (!replaced && isVolume(like) ? SHARED_ROOT : undefined);
    const path = restoredPath(like, { ...choice, vmName: def.name, pool, mark, number }, disks);
    const copy = { ...restoredDisk(disk, backup, saved, choice), path, prov: provisioningAt(path) };
    if (replaced) disks[present.indexOf(replaced)] = { ...copy, id: replaced.id, source: replaced.path };
    else disks.push(copy);
  }
  const known = [...targets.values(), ...pairings.flatMap((one) => one.kind === "same" ? one.disk : [])];
  const newer = present.filter((disk) => isWritten(disk) && !known.includes(disk));
  const system = [...targets].filter(([, replaced]) => !replaced)
    .findIndex(([{ path }]) => path === backup.vmdef.osdisk.path);
  // A system disk that comes back boots first again, unless the VM may have got another one.
  if (system >= 0 && newer.length === 0) disks.unshift(...disks.splice(present.length + system, 1));
  const [osdisk = def.osdisk, ...others] = disks;
  // The system only boots with the firmware that it had.
  const base = osdisk.backup ? withFirmwareOf(def, backup.vmdef) : def;
  const keepsFirmware = base === def && disks.some((disk) => isWritten(disk) && !disk.backup) &&
    (def.tpm || def.firmware === Firmware.uefi);
  const notes = [
    ...partialNotes(source, choice),
    ...doubtNotes(source),
    ...damageNotes(source, choice),
    ...converted,
    ...present.filter((disk) => isSkipped(disk) && disks.includes(disk)).map(({ path }) =>
      `${quoteIfNeeded(path)} has skip-backup, and keeps its present data`
    ),
    ...newer.filter((disk) => !isSkipped(disk)).map(({ path }) =>
      `${quoteIfNeeded(path)} is not in backup ${backup.name}, and keeps its present data`
    ),
    ...system >= 0 && newer.length > 0
      ? [
        `the backup's system disk is added as an extra disk; the VM still boots from ${
          quoteIfNeeded(osdisk.path)
        }`,
      ]
      : [],
    ...misleadingNames(present, backup, choice, targets),
    ...base === def ? [] : ["the VM gets the firmware that it had at the time of the backup"],
    ...keepsFirmware ? ["the UEFI variables and TPM state stay, because not all disks are restored"] : [],
  ];
  const connected = choice.nets ? withRemovedSettings(withNics(base, choice.nets), base) : base;
  return {
    vmdef: withNeededLimits({ ...connected, genid: def.genid && "auto", osdisk, disks: others }, def),
    notes,
  };
}

/** The disks of a backup that only the user can pair, each with the disks of the VM that it may be. */
export function uncertainDisks(
  def: Vmdef,
  backup: Backup,
): readonly { readonly saved: string; readonly candidates: readonly string[] }[] {
  return pairDisks(backup, def).flatMap((one) =>
    one.kind === "ambiguous"
      ? { saved: one.saved.path, candidates: one.candidates.map(({ path }) => path) }
      : []
  );
}

/** Also for the disks that the backup has left out: these are not newer than it. */
function pairingsOf(def: Vmdef, backup: Backup): readonly DiskPairing[] {
  const omitted = [...judgeBackup(backup).omitted, ...judgeBackup(backup).skipped].map((path) => ({ path }));
  return pairDisks({ ...backup, disks: [...backup.disks, ...omitted] }, def);
}

/** The disks to restore, each with the disk of the VM that it replaces, if any. */
function targetsOf(
  def: Vmdef,
  backup: Backup,
  choice: InPlaceChoice,
  pairings: readonly DiskPairing[],
): ReadonlyMap<BackupDisk, Disk | undefined> {
  const refusal = (why: string): VirtxError =>
    new VirtxError("conflict", coded("in_place_refused", `Cannot restore VM "${def.name}" in place: ${why}`));
  const excluded = excludedPaths(backup, choice);
  const stated = statedPairs(def, backup, choice.pairs ?? [], excluded);
  const targets = new Map<BackupDisk, Disk | undefined>();
  const doubts: string[] = [];
  for (const [at, saved] of backup.disks.entries()) {
    const pairing = pairings[at];
    if (excluded.includes(saved.path)) continue;
    // The backup is from before the disk got skip-backup. Only a user who names the disk wants that data.
    const isNamed = stated.has(saved.path) || Boolean(choice.disks?.length);
    if (pairing?.kind === "same" && isSkipped(pairing.disk) && !isNamed) continue;
    targets.set(
      saved,
      stated.has(saved.path) ? stated.get(saved.path) : pairing?.kind === "same" ? pairing.disk : undefined,
    );
    if (stated.has(saved.path) || pairing?.kind !== "ambiguous") continue;
    const open = pairing.candidates.filter((disk) => ![...stated.values()].includes(disk));
    // Asking for a disk of which the VM has no namesake has always meant attaching it.
    const isWanted = choice.disks?.length && open.every(({ path }) => stemOf(path) !== stemOf(saved.path));
    if (open.length === 0 || isWanted) continue;
    doubts.push(
      `\n  ${
        open.map(({ path }) => `--pair ${saved.path}=${path}`).join("\n  ")
      }\n  --pair ${saved.path}=none`,
    );
  }
  if (targets.size === 0) {
    throw refusal("all disks in the backup have skip-backup now; select the one to restore");
  }
  if (doubts.length > 0) {
    throw refusal(
      `its disks cannot be matched to those in backup ${backup.name}. Restore it as a new VM (--name), ` +
        `or pass one of these for each disk; none adds it as an extra disk:${doubts.join("")}`,
    );
  }
  for (const [disk, rivals] of Map.groupBy(targets.keys(), (saved) => targets.get(saved))) {
    if (disk === undefined) continue;
    if (rivals.length > 1) {
      const paths = rivals.map(({ path }) => quoteIfNeeded(path)).join(" and ");
      throw refusal(
        `${paths} would both replace ${quoteIfNeeded(disk.path)}; --pair or --exclude the other one`,
      );
    }
    if (supports(disk.path, "copy")) continue;
    throw refusal(
      `${
        quoteIfNeeded(disk.path)
      } is not a file that can be replaced; restore the backup as a new VM (--name), or ` +
        "--exclude it",
    );
  }
  return targets;
}

/** By the path in the backup. @throws VirtxError invalid */
function statedPairs(
  def: Vmdef,
  backup: Backup,
  pairs: readonly StatedPair[],
  excluded: readonly string[],
): ReadonlyMap<string, Disk | undefined> {
  const stated = new Map<string, Disk | undefined>();
  for (const { saved, present } of pairs) {
    const path = savedPath(saved, backup);
    if (stated.has(path) || excluded.includes(path)) {
      throw new VirtxError(
        "invalid",
        `Disk ${quoteIfNeeded(path)} is paired ${stated.has(path) ? "twice" : "but not restored"}`,
      );
    }
    const writable = allDisks(def).filter(isWritten);
    stated.set(path, present === "" ? undefined : namedDisk(present, writable, `VM "${def.name}"`));
  }
  return stated;
}

/** File names shift when a VM is restored or loses a disk, and the user may be looking at today's. */
function misleadingNames(
  present: readonly Disk[],
  backup: Backup,
  { disks = [] }: DiskChoice,
  targets: ReadonlyMap<BackupDisk, Disk | undefined>,
): readonly string[] {
  return disks.flatMap((ref) => {
    const saved = backup.disks.find(({ path }) => path === savedPath(ref, backup));
    const [namesake] = disksCalled(ref, present);
    if (namesake === undefined || saved === undefined || targets.get(saved) === namesake) return [];
    return `${JSON.stringify(ref)} names a disk of the backup; the VM's ${
      fileName(namesake.path)
    } is another disk`;
  });
}

/** Beside the old file, or in the VM's directory of a pool. */
function restoredPath(
  old: string,
  { vmName, pool, mark, number, taken }: Pick<InPlaceChoice, "taken"> & {
    readonly vmName: string;
    readonly pool: string | undefined;
    readonly mark: string;
    /** The position in the backup. */
    readonly number: number;
  },
  others: readonly Disk[],
): string {
  const directory = pool === undefined && supports(old, "copy")
    ? old.replace(/\/[^/]*$/, "")
    : vmDirectory(vmName, pool, taken);
  const stem = isVolume(directory) ? vmName.slice(0, LVM_STEM_MAX) : vmName;
  const volume = volumeName(stem, Number(/disk(\d+)(\.\w+)?$/.exec(old)?.[1] ?? number));
  // Two disks with one file name may end up in one directory.
  for (let next = parseInt(mark, 16);; next++) {
    const infix = `restored-${(next % 0x10000).toString(16).padStart(4, "0")}`;
    const path = inNetworkPool(directory) || isVolume(directory)
      ? `${pool ?? directory}/${volume.replace(/(?=disk\d+$)/, `${infix}.`)}`
      : `${directory}/${stemOf(old)}.${infix}.${old.endsWith(".raw") ? "raw" : "qcow2"}`;
    if (others.every((disk) => disk.path !== path)) return path;
  }
}
