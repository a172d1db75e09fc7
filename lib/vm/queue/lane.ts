// SPDX-License-Identifier: GPL-2.0-or-later
/** The running and the waiting work of one VM. After each change, it applies the rules to all that waits. */
import { VirtxError } from "../../model/error.ts";
import type { Timers } from "../../std/timers.ts";
import type { Entry } from "./entry.ts";
import { interruption, lockTimeout, refusalOf } from "./errors.ts";
import { type LaneState, precedenceOver } from "./precedence.ts";
import { byPriority, COPIES, decide, holdsLock, type Verdict, type Work } from "./rules.ts";

/** Most merges end sooner than this, and would only be left half-done by an interruption. */
const MERGE_GRACE_MS = 200;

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
  /** The forced power-off of the guest that is under way. */
  powerOff: Promise<void> | undefined;
  readonly #o: LaneOptions;
  #timer: Disposable | undefined;
  #lastRequest: LaneState["lastRequest"];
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
    const blockedBy = (refusal ?? lasting ?? lock)?.other ?? this.#workBefore(entry, ahead);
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
    // Work that only goes first has no lock to give up, and may itself wait for this entry's caller to end.
    const isShortWait = lock && !lasting && blockedBy.kind !== "merge" && blockedBy.kind !== "sparsify";
    if (signal?.aborted && !isShortWait && !entry.parent) {
      return this.reject(entry, VirtxError.wrap(signal.reason, entry.cannot));
    }
    entry.hasWaitedLong ||= lasting !== undefined;
    if (entry.blockedBy !== blockedBy) {
      entry.blockedBy = blockedBy;
      entry.request.onWait?.(blockedBy.asBlocker());
    }
    if (!refusal) this.#interruptFor(entry, obstructions);
    this.#limitWait(entry, lasting && !refusal ? undefined : lock);
  }

  #workBefore(entry: Entry, ahead: readonly Entry[]): Entry | undefined {
    const precedence = precedenceOver(entry, {
      now: this.#o.timers.now(),
      waiting: this.waiting,
      ahead,
      lastRequest: this.#lastRequest,
      blockersOf: (earlier) => this.obstructionsOf(earlier).map(({ other }) => other),
    });
    this.#wakeAt = Math.min(this.#wakeAt, precedence?.until ?? Infinity);
    return precedence?.other;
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
