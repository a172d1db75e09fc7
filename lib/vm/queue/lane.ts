// SPDX-License-Identifier: GPL-2.0-or-later
/** The running and the waiting work of one VM. After each change, it applies the rules to all that waits. */
import { VirtxError } from "../../model/error.ts";
import type { Timers } from "../../std/timers.ts";
import type { Entry } from "./entry.ts";
import { interruption, lockTimeout, refusalOf } from "./errors.ts";
import { byPriority, COPIES, decide, holdsLock, type Verdict, type Work } from "./rules.ts";

/** Most merges end sooner than this, and would only be left half-done by an interruption. */
const MERGE_GRACE_MS = 200;
/** How long a free VM is kept for a reservation whose work does not arrive. */
export const RESERVATION_MS = 30_000;

/** A request may have more steps, and must not have to wait for the next scheduled copy between them. */
const NEXT_STEP_MS = 2_000;

/** Work that stands in the way of an entry. */
export interface Obstruction {
  readonly other: Entry;
  readonly verdict: Exclude<Verdict, { readonly action: "beside" }>;
}

export interface LaneOptions {
  readonly timers: Timers;
  readonly lockTimeoutMs: number;
  /** The work that other parts keep track of, as far as it matters to this work. */
  readonly observed: (arriving: Work) => readonly Entry[];
  /** Why long waits have to end, once virtxd is stopping. */
  readonly closed: () => VirtxError | undefined;
  readonly onEmpty: () => void;
}

export class Lane {
  /** In the order in which they began. */
  readonly running: Set<Entry> = new Set();
  readonly waiting: Set<Entry> = new Set();
  readonly #o: LaneOptions;
  #timer: Disposable | undefined;
  #lastRequest: { readonly entry: Entry; readonly endedAt: number } | undefined;
  #wakeAt = Infinity;
  #isDispatching = false;
  #isOutdated = false;

  constructor(options: LaneOptions) {
    this.#o = options;
  }

  /** Work that is not in the lane may ask too. The latest comes first, since it is the most specific. */
  obstructionsOf(entry: Entry): readonly Obstruction[] {
    const found: Obstruction[] = [];
    for (const other of [...this.#o.observed(entry), ...this.running]) {
      const verdict = decide(other, entry);
      if (verdict.action !== "beside" && other !== entry.parent) found.unshift({ other, verdict });
    }
    return found;
  }

  /** Adds work to those that wait. It takes the place of a reservation that is ready for it. */
  enqueue(entry: Entry): void {
    const reserved = [...this.waiting].sort(byPriority).find(({ kind, origin, reservation }) =>
      reservation?.wasReady && kind === entry.kind && origin === entry.origin
    );
    if (reserved && entry.origin === "schedule" && !entry.parent) {
      entry.since = reserved.since;
      entry.reservedBy = reserved;
      if (!reserved.reservation?.keep) this.waiting.delete(reserved);
    }
    this.waiting.add(entry);
    this.dispatch();
  }

  /** Ends an entry's wait with an error. */
  reject(entry: Entry, error: unknown): void {
    if (!this.waiting.has(entry)) return;
    this.#endWait(entry);
    entry.admission.reject(error);
    this.dispatch();
  }

  remove(entry: Entry): void {
    const wasRunning = this.running.delete(entry);
    if (wasRunning && entry.origin === "user" && (entry.hasWaitedLong || COPIES.includes(entry.kind))) {
      this.#lastRequest = { entry, endedAt: this.#o.timers.now() };
    }
    if (wasRunning || this.waiting.delete(entry)) this.dispatch();
  }

  /** Begins, refuses or interrupts whatever the rules ask for now. Listeners may call back into the queue. */
  dispatch(): void {
    this.#isOutdated = true;
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    try {
      while (this.#isOutdated) {
        this.#isOutdated = false;
        this.#wakeAt = Infinity;
        const ahead: Entry[] = [];
        for (const entry of [...this.waiting].sort(byPriority)) {
          if (this.waiting.has(entry)) this.#consider(entry, ahead);
          if (this.waiting.has(entry)) ahead.push(entry);
        }
      }
    } finally {
      this.#isDispatching = false;
    }
    const { timers, onEmpty } = this.#o;
    this.#timer?.[Symbol.dispose]();
    this.#timer = this.#wakeAt < Infinity
      ? timers.after(Math.ceil(this.#wakeAt - timers.now()), () => this.dispatch())
      : undefined;
    if (this.running.size === 0 && this.waiting.size === 0) onEmpty();
  }

  #consider(entry: Entry, ahead: readonly Entry[]): void {
    const obstructions = this.obstructionsOf(entry);
    const lock = obstructions.find(({ verdict }) => verdict.reason === "lock");
    const lasting = obstructions.find(({ verdict }) => verdict.reason !== "lock");
    const refusal = obstructions.find(({ verdict }) => verdict.action === "refuse");
    const blockedBy = (refusal ?? lasting ?? lock)?.other ??
      ahead.find((earlier) => this.#mustFollow(entry, earlier)) ?? this.#requestBefore(entry) ??
      this.#readyBefore(entry);
    const closed = this.#o.closed();
    if (entry.reservation) {
      const { reservation } = entry;
      entry.blockedBy = blockedBy;
      if (lasting) reservation.readySince = undefined;
      else if (!blockedBy) reservation.readySince ??= this.#o.timers.now();
      reservation.wasReady ||= !blockedBy;
      if (!blockedBy || refusal || closed) entry.admission.resolve();
      return;
    }
    if (!blockedBy) return this.#begin(entry);
    // The step that has the lock may be the last one of the work that stands in the way.
    if (refusal && (!lock || !holdsLock(entry.kind) || refusal.verdict.reason === "workflow")) {
      const conflict = { blocker: refusal.other.asBlocker(), reason: refusal.verdict.reason };
      return this.reject(entry, refusalOf(entry.cannot, entry, conflict));
    }
    const mayTakeLong = lasting !== undefined || entry.origin === "schedule";
    if (closed && mayTakeLong && !entry.parent) {
      return this.reject(entry, VirtxError.wrap(closed, entry.cannot));
    }
    const { signal } = entry.request;
    if (signal?.aborted && (lasting || blockedBy.kind === "merge" || blockedBy.kind === "sparsify")) {
      if (!entry.parent) return this.reject(entry, VirtxError.wrap(signal.reason, entry.cannot));
    }
    entry.hasWaitedLong ||= lasting !== undefined;
    if (entry.blockedBy !== blockedBy) {
      entry.blockedBy = blockedBy;
      entry.request.onWait?.(blockedBy.asBlocker());
    }
    if (!refusal) this.#interruptFor(entry, obstructions);
    this.#limitWait(entry, lasting && !refusal ? undefined : lock);
  }

  /**
   * Whether scheduled work lets earlier work go first although it could begin itself. That work may wait for
   * two things that are never free at the same time otherwise. Steps are never held back.
   */
  #mustFollow(entry: Entry, earlier: Entry): boolean {
    if (entry.origin !== "schedule" || entry.parent || entry.reservedBy === earlier) return false;
    const { reservation } = earlier;
    // A capture may turn into a long copy just before a request that has waited tries again.
    const isRequestNext = earlier.origin === "user" && reservation?.readySince !== undefined;
    // Work that was told that the VM is free must not find it taken by a backup that was told the same.
    const isBackupNext = earlier.kind === "backup" && reservation?.readySince !== undefined;
    if (entry.reservation && isBackupNext) {
      return !this.#isPast((reservation.readySince ?? 0) + RESERVATION_MS);
    }
    if (entry.kind !== "backup" && !(entry.kind === "capture" && isRequestNext)) return false;
    const kind = entry.kind === "capture" ? "staging" : entry.kind;
    if (decide({ kind, origin: entry.origin }, earlier).action === "beside") return false;
    if (reservation?.readySince !== undefined) {
      const neverLapses = reservation.keep && earlier.origin === "user";
      return neverLapses || !this.#isPast(reservation.readySince + RESERVATION_MS);
    }
    // Nothing is gained while it waits for something that would not hold this work up, such as a reader.
    return this.obstructionsOf(earlier).every(({ other }) => decide(other, entry).action !== "beside");
  }

  /** The request that has just ended a step, if a scheduled copy still has to wait for its next one. */
  #requestBefore({ kind, origin, isStep }: Entry): Entry | undefined {
    const last = this.#lastRequest;
    const mayCopy = kind === "backup" || kind === "capture";
    if (last === undefined || !mayCopy || origin !== "schedule" || isStep) return undefined;
    return this.#isPast(last.endedAt + NEXT_STEP_MS) ? undefined : last.entry;
  }

  /** A backup's place is not ready while shorter work, which was told that the VM is free, is on its way. */
  #readyBefore({ kind, origin, reservation }: Entry): Entry | undefined {
    if (kind !== "backup" || origin !== "schedule" || !reservation || reservation.readySince !== undefined) {
      return undefined;
    }
    return this.waiting.values().find((other) => {
      const readySince = other.reservation?.readySince;
      return other.kind !== "backup" && readySince !== undefined &&
        !this.#isPast(readySince + RESERVATION_MS);
    });
  }

  #interruptFor(entry: Entry, obstructions: readonly Obstruction[]): void {
    for (const { other, verdict } of obstructions) {
      if (verdict.action !== "interrupt" || other.interrupt.signal.aborted) continue;
      const dueAt = verdict.afterDeadline
        ? entry.since + (other.request.deadlineMs ?? 0)
        : other.since + (other.kind === "merge" ? MERGE_GRACE_MS : 0);
      if (this.#isPast(dueAt)) other.interrupt.abort(interruption(verdict.reason, entry.kind));
    }
  }

  /** @param lock undefined while the entry waits for more than the lock */
  #limitWait(entry: Entry, lock: Obstruction | undefined): void {
    const { timers, lockTimeoutMs } = this.#o;
    if (lock === undefined || lock.verdict.action === "refuse" || !lock.verdict.hasTimeout) {
      entry.lockWaitSince = undefined;
      return;
    }
    entry.lockWaitSince ??= timers.now();
    if (!this.#isPast(entry.lockWaitSince + lockTimeoutMs)) return;
    const { other } = lock;
    this.reject(entry, lockTimeout(entry.cannot, other.request.what, other.asBlocker(), timers.now()));
  }

  #begin(entry: Entry): void {
    entry.since = this.#o.timers.now();
    if (entry.isPhase && entry.parent) entry.parent.kind = entry.kind;
    else this.running.add(entry);
    this.#endWait(entry);
    entry.admission.resolve();
    this.#isOutdated = true; // those ahead of it may have to interrupt it, or to name it
  }

  #endWait(entry: Entry): void {
    this.waiting.delete(entry);
    if (entry.blockedBy) entry.request.onWait?.(undefined);
    entry.blockedBy = undefined;
  }

  /** If the time has not come yet, the lane is dispatched again when it has. */
  #isPast(time: number): boolean {
    if (this.#o.timers.now() >= time) return true;
    this.#wakeAt = Math.min(this.#wakeAt, time);
    return false;
  }
}
