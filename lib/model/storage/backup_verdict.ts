// SPDX-License-Identifier: GPL-2.0-or-later
/** Which backup is good. Retention, the vault, restores, lists and the report all ask {@link judgeBackup}. */
import { VirtxError } from "../error.ts";
import { safe } from "../message.ts";
import { allDisks, isWritten } from "../vm.ts";
import { type Backup, isSkipped, omittedFilesText } from "./backup.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/**
 * What a backup has of a disk, from the best to the worst:
 * - `complete`: a copy without a known fault.
 * - `skipped`: nothing, because the disk has `skip_backup`.
 * - `partial`: nothing, because this one backup has left it out.
 * - `suspect`: a copy that may hold wrong data.
 * - `damaged`: a copy that cannot be restored.
 */
const STATES = ["complete", "skipped", "partial", "suspect", "damaged"] as const;
export type BackupState = (typeof STATES)[number];

/** A disk that the VM had at the time of a backup. */
export interface JudgedDisk {
  readonly path: string;
  readonly id: string | undefined;
  readonly state: BackupState;
}

export interface Verdict {
  /** That of its worst disk. */
  readonly state: BackupState;
  /** Why it is damaged or suspect. Otherwise empty. */
  readonly reason: string;
  /** Those that it has, in their order, and then those that it lacks. */
  readonly disks: readonly JudgedDisk[];
  /** The paths of the disks that are `partial`, and of those that are `skipped`. */
  readonly omitted: readonly string[];
  readonly skipped: readonly string[];
  /**
   * `omitted`, and the files of the VM that virtxd does not copy. No backup has those, so they change no
   * state.
   */
  readonly missing: readonly string[];
}

/** What the verdict depends on. A backup that is still arriving has neither a flaw nor a doubt. */
export type Judgeable = Pick<Backup, "vmdef"> & Partial<Pick<Backup, "flaw" | "doubt" | "omitted_files">> & {
  readonly disks: readonly { readonly path: string; readonly id?: string | undefined }[];
};

/**
 * Judges a backup disk by disk. Damage counts for all its copies, so that none displaces a good backup.
 */
export function judgeBackup({ vmdef, disks: copies, flaw, doubt, omitted_files }: Judgeable): Verdict {
  const defined = allDisks(vmdef);
  const stateOfCopies = flaw ? "damaged" : doubt ? "suspect" : "complete";
  const absent = defined.filter((disk) => isWritten(disk) && copies.every(({ path }) => path !== disk.path));
  const disks = [
    ...copies.map(({ path, id }): JudgedDisk => (
      { path, id: id ?? defined.find((disk) => disk.path === path)?.id, state: stateOfCopies }
    )),
    ...absent.map((disk): JudgedDisk => (
      { path: disk.path, id: disk.id, state: isSkipped(disk) ? "skipped" : "partial" }
    )),
  ];
  const pathsOf = (wanted: BackupState): string[] =>
    disks.filter(({ state }) => state === wanted).map(({ path }) => path);
  const omitted = pathsOf("partial");
  return {
    state: STATES.findLast((one) => one === stateOfCopies || disks.some(({ state }) => state === one)) ??
      stateOfCopies,
    reason: flaw || doubt || "",
    disks,
    omitted,
    skipped: pathsOf("skipped"),
    missing: [...omitted, ...omitted_files?.map(({ path }) => path) ?? []],
  };
}

/** The paths of all that the VM had and the backup lacks, for whatever reason. */
export function lackedPaths({ missing, skipped }: Verdict): readonly string[] {
  return [...missing, ...skipped];
}

/** Whether a backup in this state can stand for its VM: it has all that the VM's settings ask for. */
export function isGood(state: BackupState): boolean {
  return state === "complete" || state === "skipped";
}

/** Whether the disks that a backup in this state has can be relied on. */
export function isTrusted(state: BackupState): boolean {
  return state !== "suspect" && state !== "damaged";
}

/** Whether a backup in this state can be restored at all. */
export function isRestorable(state: BackupState): boolean {
  return state !== "damaged";
}

/**
 * The latest backup whose state passes a test.
 * @param backups the oldest first
 * @param tests each is only tried if no backup has passed the one before
 */
export function latestThat<B extends Judgeable>(
  backups: readonly B[],
  ...tests: readonly ((state: BackupState) => boolean)[]
): B | undefined {
  for (const passes of tests) {
    const found = backups.findLast((backup) => passes(judgeBackup(backup).state));
    if (found) return found;
  }
}

/** What a partial backup lacks, and which one has it all. Undefined if nothing is missing. */
export function partialText(backup: Backup, backups: readonly Backup[]): string | undefined {
  const { omitted } = judgeBackup(backup);
  const files = backup.omitted_files?.length ? [omittedFilesText(backup.omitted_files)] : [];
  // Earlier backups lack these files too, even if they do not say so.
  if (omitted.length === 0) return files.length === 0 ? undefined : `partial: it lacks ${files[0]}`;
  const good = latestThat(backups, isGood);
  const other = good ? `the latest complete backup is ${good.name}` : "there is no complete backup";
  return `partial: it lacks ${[...omitted, ...files].join(" and ")}; ${other}`;
}

/** Why each disk that cannot be restored cannot, by its path. */
export function diskProblems({ disks, flaw }: Backup): ReadonlyMap<string, string> {
  const named = disks.filter((disk) => disk.flaw);
  // A flaw that names no disk concerns them all.
  const damaged = named.length > 0 || flaw === "" ? named : disks;
  return new Map(damaged.map((disk) => [disk.path, disk.flaw ?? flaw]));
}

/**
 * @param backups all of its VM
 * @param unneeded the paths of the disks that the request leaves out
 * @throws VirtxError conflict: a disk that is needed is damaged
 */
export function requireIntact(
  backup: Backup,
  backups: readonly Backup[],
  vmName: string,
  unneeded: readonly string[] = [],
): void {
  const problems = diskProblems(backup);
  const needed = [...problems.keys()].filter((path) => !unneeded.includes(path));
  if (backup.flaw === "" || problems.size > 0 && needed.length === 0) return;
  const other = latestThat(backups, isRestorable);
  const clauses = [
    problems.get(needed[0] ?? "") ?? backup.flaw,
    other && `the latest without known damage is ${other.name}`,
    problems.size < backup.disks.length && `a restore can exclude ${needed.map(quoteIfNeeded).join(" and ")}`,
    problems.size > 0 && "a restore or download with --salvage reads what is left",
  ];
  throw new VirtxError(
    "conflict",
    safe(`Cannot use backup ${backup.name} of VM "${vmName}": ${clauses.filter(Boolean).join("; ")}`),
  );
}
