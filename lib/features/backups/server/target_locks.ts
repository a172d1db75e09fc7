// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides when a target's locks are extended, and remembers the outcome for all hosts. */
import * as z from "zod";
import { isDefect } from "../../../diagnostics/defect.ts";
import type { Health } from "../../../diagnostics/health.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import type { HeldSlot, SlotState, WorkSlots } from "../../../registry/work_slots.ts";
import type { Clock } from "../../../std/clock.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import type { StoredTarget, TargetLogin } from "../schema/targets.ts";
import { Bucket } from "./s3/bucket.ts";
import { extendLocks, lockedDeletion, requireDefaultLock, snapshotAges } from "./s3/object_lock.ts";

const DAY_MS = 86_400_000;
const WATCH_MS = 3_600_000;
/** An object's time may be that at which its upload began, so a listing can miss slightly older ones. */
const UPLOAD_MS = 900_000;

const NoteSchema = z.object({
  /** The lock of the last pass over all objects, and when that ended, on the cluster's clock. */
  days: z.number().default(0),
  passed: z.number().default(0),
  /** When the last pass of any kind began. This and all other times are on the server's clock. */
  listed: z.number().default(0),
  until: z.number().default(0),
  error: z.string().default(""),
  /** Outlasts the setting, so that nobody can hide a deletion by lowering the lock first. */
  watch: z.object({ days: z.number(), since: z.number(), until: z.number() }).optional(),
  /** The snapshots that were deleted too young. */
  lost: z.object({ count: z.number(), first: z.number() }).optional(),
}).catch({ days: 0, passed: 0, listed: 0, until: 0, error: "" });
type Note = z.infer<typeof NoteSchema>;

/** Which objects a pass covers. `new` becomes `all` if the last full pass no longer vouches for the rest. */
type Extent = "all" | "new" | "none";

interface Options {
  readonly slots: WorkSlots;
  readonly clock: Clock;
  readonly closing: AbortSignal;
  readonly health?: Health | undefined;
  readonly loginOf: (target: StoredTarget) => Promise<TargetLogin>;
}

/** S3 Object Lock for the cluster's targets. Those that have never had a lock cause no request. */
export class TargetLocks {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** The earliest end of a needed object's lock, in UTC milliseconds, and why that is not known. */
  async statusOf(target: StoredTarget): Promise<{ readonly until: number; readonly error: string }> {
    if (!target.lockdays) return { until: 0, error: "" };
    const { until, error } = await this.#noteOf(target);
    return { until: error ? 0 : until, error };
  }

  /** @throws VirtxError invalid: it is not S3; conflict: the bucket has no such lock */
  async require(login: TargetLogin, days: number, signal: AbortSignal): Promise<void> {
    using bucket = await this.#open(login, signal);
    await requireDefaultLock(bucket, days);
  }

  /**
   * The login with its region, which rclone needs.
   * @throws VirtxError conflict: the bucket keeps no versions, so that the past would look like the present
   */
  async loginForPast(login: TargetLogin, signal: AbortSignal | undefined): Promise<TargetLogin> {
    using bucket = await this.#open(login, signal);
    if (await bucket.isVersioned()) return { ...login, region: bucket.region };
    throw new VirtxError("conflict", msg`the bucket keeps no earlier versions`);
  }

  /** @throws VirtxError conflict: a new repository would hide a deleted one that can be recovered */
  async requireUnused(login: TargetLogin, signal: AbortSignal): Promise<void> {
    if (!login.url.startsWith("s3:")) return;
    using bucket = await this.#open(login, signal);
    // The bucket may not exist yet, and a key need not have the right to list versions.
    const deleted = await lockedDeletion(bucket).catch((error) => {
      if (isDefect(error)) throw error;
    });
    if (deleted === undefined) return;
    throw new VirtxError(
      "conflict",
      msg`its repository was deleted at ${timeText(deleted)}, but is still locked; open it with --as-of and
        an earlier time, or choose another prefix`,
    );
  }

  /** Looks for deleted snapshots, which count from the first such call. A failure only becomes a problem. */
  async watch(target: StoredTarget): Promise<void> {
    await this.pass(target, "none").catch((error) => {
      if (isDefect(error)) throw error;
    });
  }

  /** The snapshots that retention must leave alone, since their deletion would count as an attack. */
  async youngSnapshots(target: StoredTarget, signal?: AbortSignal): Promise<ReadonlySet<string>> {
    const days = Math.max(target.lockdays ?? 0, (await this.#noteOf(target)).watch?.days ?? 0);
    return await this.snapshotsWithin(target, days, signal);
  }

  /** The snapshots that were uploaded within so many days. */
  async snapshotsWithin(
    target: StoredTarget,
    days: number,
    signal?: AbortSignal,
  ): Promise<ReadonlySet<string>> {
    if (days === 0) return new Set();
    using bucket = await this.#open(await this.#o.loginOf(target), signal);
    return (await snapshotAges(bucket, days)).young;
  }

  /** Looks for deleted snapshots, and extends locks. A failure is also kept, and becomes a problem. */
  async pass(target: StoredTarget, extent: Extent, signal?: AbortSignal): Promise<void> {
    const note = await this.#noteOf(target);
    if (!target.lockdays && !note.watch) return;
    // Passes may overlap, since locks only grow. The one that has the slot records its outcome.
    await using slot = await this.#o.slots.take(slotOf(target));
    await this.#pass(target, slot ?? { note }, extent, signal);
  }

  /** Does the daily pass or the hourly look for deletions, unless another host has. */
  async passIfDue(target: StoredTarget): Promise<void> {
    const { slots, clock } = this.#o;
    const { lockdays = 0 } = target;
    const isDue = ({ note, idleMs }: SlotState): boolean => {
      const { days, passed, error, watch } = NoteSchema.parse(note);
      const isStale = lockdays > 0 && (days !== lockdays || Math.abs(clock() - passed) >= DAY_MS);
      return isStale && !error || (lockdays > 0 || watch !== undefined) && idleMs >= WATCH_MS;
    };
    await using slot = await slots.take(slotOf(target), isDue);
    if (slot) await this.#pass(target, slot, "new", undefined);
  }

  async report(target: StoredTarget): Promise<void> {
    const { health } = this.#o;
    const { name, lockdays } = target;
    const { error, lost, watch } = await this.#noteOf(target);
    const subject = `object:backup-targets/${name}` as const;
    if (error && lockdays) {
      const reason = msg`the backups in target "${name}" cannot be kept locked: ${error}`;
      health?.report(`lock of ${name}`, { code: "backup_lock_failed", subject, reason });
    } else health?.clear(`lock of ${name}`);
    if (lost && watch) {
      const end = lost.first + watch.days * DAY_MS;
      const reason = msg`backups were deleted from target "${name}" within its lock (${lost.count} since
        ${timeText(lost.first)}); they can be fetched as of an earlier time until ${timeText(end)}`;
      health?.report(`losses in ${name}`, { code: "backup_target_deletions", subject, reason });
    } else health?.clear(`losses in ${name}`);
  }

  clearReports(name: string): void {
    this.#o.health?.clear(`lock of ${name}`);
    this.#o.health?.clear(`losses in ${name}`);
  }

  async #pass(
    target: StoredTarget,
    slot: Pick<HeldSlot, "note">,
    extent: Extent,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { clock, closing, loginOf } = this.#o;
    const { lockdays: days = 0 } = target;
    const note = slot.note = { ...NoteSchema.parse(slot.note) };
    try {
      using bucket = await this.#open(await loginOf(target), signal);
      await watchDeletions(bucket, note, days);
      if (days === 0) Object.assign(note, { days, until: 0, error: "" });
      if (days === 0 || extent === "none") return;
      const { now } = bucket;
      const isVouchedFor = note.days === days && note.error === "" &&
        Math.abs(clock() - note.passed) < DAY_MS && note.until >= now + days * DAY_MS;
      const isFull = extent === "all" || !isVouchedFor;
      // Only the bucket's own setting is a reason to lock for that long, which nobody can undo.
      const hasConsent = days <= note.days;
      if (!hasConsent) await requireDefaultLock(bucket, days);
      const until = await extendLocks(bucket, days, isFull ? 0 : note.listed - UPLOAD_MS);
      if (hasConsent) await requireDefaultLock(bucket, days);
      Object.assign(note, { days, listed: now, error: "" });
      Object.assign(note, isFull ? { until, passed: clock() } : { until: Math.min(until, note.until) });
    } catch (error) {
      if (!signal?.aborted && !closing.aborted) note.error = errorMessage(error);
      throw error;
    }
  }

  async #noteOf(target: StoredTarget): Promise<Note> {
    return NoteSchema.parse((await this.#o.slots.read(slotOf(target))).note);
  }

  #open(login: TargetLogin, signal: AbortSignal | undefined): Promise<Bucket> {
    return Bucket.open(login, alsoAbortedBy(signal, this.#o.closing));
  }
}

async function watchDeletions(bucket: Bucket, note: Note, lockdays: number): Promise<void> {
  const { watch } = note;
  const { deletions } = await snapshotAges(bucket, watch?.days ?? lockdays);
  const { now } = bucket;
  const lost = deletions.filter((time) => watch && time >= watch.since);
  note.lost = lost[0] === undefined ? undefined : { count: lost.length, first: lost[0] };
  if (watch && lockdays !== watch.days && (note.lost || lockdays < watch.days && now < watch.until)) return;
  // What retention deleted under a shorter lock was not too young then.
  const since = watch && lockdays <= watch.days ? watch.since : now;
  note.watch = lockdays > 0 ? { days: lockdays, since, until: now + lockdays * DAY_MS } : undefined;
}

function slotOf({ id }: StoredTarget): string {
  return `backup lock ${id}`;
}

/** As --as-of takes it. */
function timeText(time: number): string {
  return `${new Date(time).toISOString().slice(0, 19)}Z`;
}
