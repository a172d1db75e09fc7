// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A vault's guard. Each disk of an arriving backup is compared with its last good copy, which is the one that
 * it may displace. If the disk has vanished or is mostly changed, that is an anomaly, and nothing is pruned.
 *
 * A source can make any number of backups, so it could destroy a disk in small steps that displace each other
 * within one day. Each step therefore passes a budget on: what may still be lost before a copy that it has
 * displaced would be mostly gone. A step that exceeds the budget pins its predecessor instead of displacing
 * it.
 */
import type { Anomaly } from "../../../model/storage/backup_anomaly.ts";
import {
  isRestorable,
  isTrusted,
  type JudgedDisk,
  type Verdict,
} from "../../../model/storage/backup_verdict.ts";
import { finestPeriod, type Keep, periodOf } from "../../../model/storage/retention.ts";

/** A disk with less data than this is not judged by its share: one write may be most of it. */
const JUDGED_MIN_BYTES = 1 << 20;
/** The share of its data that a disk must lose for an anomaly. */
const ANOMALY_SHARE = 0.5;
const PATH_SHOWN_MAX = 200;

/** What the guard records of a disk when its backup arrives. */
export interface DiskTrack {
  /** The same for all copies of a disk, whatever becomes of its path and ID. */
  readonly lineage: string;
  /** In bytes. Missing if this copy has displaced none that sets a limit. */
  readonly budget?: number | undefined;
}

/** A backup in a vault, as its rules see it. */
export interface VaultBackup {
  readonly name: string;
  readonly verdict: Verdict;
  /** By the source's clock, but not after its arrival. */
  readonly taken: number;
  /** By the vault's clock: when it arrived. */
  readonly counted: number;
  /** One for each disk of the verdict. Missing if 0.6 has pulled it. */
  readonly tracks?: readonly DiskTrack[] | undefined;
  /** Unless it was accepted. */
  readonly anomaly?: Anomaly | undefined;
  readonly isAccepted: boolean;
  readonly isPinned: boolean;
  readonly isProtected: boolean;
}

export interface VaultRule {
  readonly keep: Keep;
  readonly timezone: string;
}

/** The copy of a disk in a backup. */
export interface DiskCopy<B> extends DiskTrack {
  readonly backup: B;
  readonly disk: JudgedDisk;
}

/** What has become of the data in a copy, in bytes. */
export interface DataChange {
  readonly before: number;
  readonly erased: number;
  readonly overwritten: number;
}

export interface ArrivalJudgement<B> {
  readonly anomaly: Anomaly | undefined;
  readonly tracks: readonly DiskTrack[];
  /** The backups that it must not displace. */
  readonly pinned: readonly B[];
}

/**
 * Judges a backup before it is published.
 * @param earlier the VM's backups that it follows, the oldest first
 * @param measure compares a copy with a disk of the arrival, by its position there, or with no disk
 */
export async function judgeArrival<B extends VaultBackup>(
  { name, verdict, counted }: Pick<VaultBackup, "name" | "verdict" | "counted">,
  earlier: readonly B[],
  { keep, timezone }: VaultRule,
  measure: (copy: DiskCopy<B>, position: number | undefined) => Promise<DataChange>,
): Promise<ArrivalJudgement<B>> {
  const restorable = earlier.filter(({ verdict }) => isRestorable(verdict.state));
  const inherited = restorable.at(-1)?.anomaly;
  // Backups with an anomaly become good ones if it is accepted.
  const copies = inherited ? followDisks(restorable).copies : lastGoodCopies(earlier);
  const predecessors = predecessorsOf(verdict.disks, copies);
  const tracks = predecessors.map((copy, position): DiskTrack => (
    { lineage: copy?.lineage ?? `${name}/${position}` }
  ));
  if (inherited) return { anomaly: inherited, tracks, pinned: [] };

  const period = finestPeriod(keep);
  const pinned = new Set<B>();
  const total = { before: 0, erased: 0, overwritten: 0 };
  for (const copy of copies) {
    const position = predecessors.indexOf(copy);
    const successor = verdict.disks[position];
    // Retention keeps the copies of a disk for as long as later backups only leave it out.
    if (successor?.state === "partial") continue;
    const isAbsent = successor === undefined || successor.state === "skipped";
    const change = await measure(copy, isAbsent ? undefined : position);
    const kind = isAbsent && change.before > 0 ? "erased" : lossIn(change);
    if (kind) return { anomaly: anomalyOfDisk(kind, name, copy.disk, isAbsent), tracks, pinned: [] };
    total.before += change.before;
    total.erased += change.erased;
    total.overwritten += change.overwritten;
    const displaces = period && !isAbsent && isTrusted(verdict.state) &&
      periodOf(period, counted, timezone) === periodOf(period, copy.backup.counted, timezone);
    if (!displaces) continue;
    const budget = Math.min(copy.budget ?? Infinity, toleratedLoss(change)) - change.erased -
      change.overwritten;
    if (budget < 0) pinned.add(copy.backup);
    else if (budget < Infinity) tracks[position] = { lineage: copy.lineage, budget };
  }
  // Disks that are too small to be judged alone may still add up.
  const kind = lossIn(total);
  return kind
    ? { anomaly: { kind, first: name }, tracks, pinned: [] }
    : { anomaly: undefined, tracks, pinned: [...pinned] };
}

/**
 * The latest copy that can be relied on of each disk that the VM still has.
 * @param backups the oldest first
 */
export function lastGoodCopies<B extends VaultBackup>(backups: readonly B[]): readonly DiskCopy<B>[] {
  return followDisks(reliable(backups)).copies;
}

/** Why nothing of a VM may be pruned. @param backups the oldest first */
export function openAnomaly(backups: readonly VaultBackup[]): Anomaly | undefined {
  return backups.find(({ anomaly }) => anomaly)?.anomaly ?? followDisks(reliable(backups)).unjudgedLoss;
}

/** The copies that a backup has. */
export function copiesIn<B extends VaultBackup>(backup: B): readonly DiskCopy<B>[] {
  return backup.verdict.disks.flatMap((disk, position) =>
    isCopied(disk) ? { ...trackOf(backup, disk, position), backup, disk } : []
  );
}

/** If the source doubts all of its backups, those are all there is to protect. */
function reliable<B extends VaultBackup>(backups: readonly B[]): readonly B[] {
  const trusted = backups.filter(({ verdict }) => isTrusted(verdict.state));
  return trusted.length > 0 ? trusted : backups.filter(({ verdict }) => isRestorable(verdict.state));
}

/**
 * Follows a VM's disks through its backups, to the latest copy of each. `unjudgedLoss` is a disk that has
 * vanished in a backup which 0.6 has pulled, whose guard could miss that.
 */
function followDisks<B extends VaultBackup>(
  backups: readonly B[],
): { readonly copies: readonly DiskCopy<B>[]; readonly unjudgedLoss: Anomaly | undefined } {
  let copies: readonly DiskCopy<B>[] = [];
  let unjudgedLoss: Anomaly | undefined;
  for (const backup of backups) {
    const { name, tracks, isAccepted, verdict: { disks } } = backup;
    const before = copies;
    const predecessors = predecessorsOf(disks, before);
    const leftOut = disks.flatMap(({ state }, position) =>
      state === "partial"
        ? before.find(({ lineage }) => lineage === tracks?.[position]?.lineage) ?? predecessors[position] ??
          []
        : []
    );
    copies = [...copiesIn(backup), ...new Set(leftOut)];
    if (tracks || isAccepted) continue;
    const lost = before.find((copy) => (disks[predecessors.indexOf(copy)]?.state ?? "skipped") === "skipped");
    if (lost) unjudgedLoss ??= anomalyOfDisk("erased", name, lost.disk, true);
  }
  return { copies, unjudgedLoss };
}

/** For each disk the copy that it follows: by its ID, or else by its path. No copy is followed twice. */
function predecessorsOf<B>(
  disks: readonly JudgedDisk[],
  copies: readonly DiskCopy<B>[],
): readonly (DiskCopy<B> | undefined)[] {
  const free = new Set(copies);
  const take = (fits: (disk: JudgedDisk) => boolean): DiskCopy<B> | undefined => {
    const copy = free.values().find(({ disk }) => fits(disk));
    if (copy) free.delete(copy);
    return copy;
  };
  const byId = disks.map(({ id }) => id === undefined ? undefined : take((disk) => disk.id === id));
  return disks.map(({ path }, position) => byId[position] ?? take((disk) => disk.path === path));
}

function trackOf({ tracks }: VaultBackup, { id, path }: JudgedDisk, position: number): DiskTrack {
  return tracks?.[position] ?? { lineage: id ?? path };
}

function isCopied({ state }: JudgedDisk): boolean {
  return state !== "partial" && state !== "skipped";
}

function toleratedLoss({ before }: DataChange): number {
  return before < JUDGED_MIN_BYTES ? Infinity : Math.floor(ANOMALY_SHARE * before);
}

function lossIn(change: DataChange): Anomaly["kind"] | undefined {
  const { erased, overwritten } = change;
  if (erased + overwritten <= toleratedLoss(change)) return undefined;
  return erased > overwritten ? "erased" : "overwritten";
}

function anomalyOfDisk(
  kind: Anomaly["kind"],
  first: string,
  { path }: JudgedDisk,
  isAbsent: boolean,
): Anomaly {
  return { kind, first, disk: path.slice(-PATH_SHOWN_MAX), ...isAbsent && { isAbsent } };
}
