// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps those who write backups from waiting for a pool without end. A write cannot be taken back, and a
 * process that waits in the kernel cannot be killed. So a task is abandoned: it is aborted, and its caller
 * goes on at once. Nothing else writes to its files until it has ended.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { awaitedLater, inBackground } from "../../std/background.ts";
import { alsoAbortedBy, onNotice } from "../../std/notices.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { WriteProbes } from "../write_probes.ts";
import type { BackupPlace } from "./layout.ts";

/** The times below are multiples of this. */
const PERIOD_MS = 2_000;
const CHECKS_PER_PERIOD = 4;
/** A task is abandoned after so many probes in a row have found that its pool answers no reads. */
const HUNG_PROBES = 10;
/** The pool gets a small write once a task has shown no progress for so many periods. */
const IDLE_PERIODS = 5;
/** A task is abandoned if neither it nor that write advances for so many. A busy disk can be this slow. */
const STALLED_PERIODS = 30;

/** The files of a backup, or without a name the stages of a VM, or else whatever is in the pool. */
export type GuardedPlace = Pick<BackupPlace, "pool"> & Partial<BackupPlace>;

/**
 * Whether the caller cannot wait for a task any longer. The task then has one more period.
 * @param isPoolStalled whether a small write has been unfinished for a period. Calling it begins one
 */
export type Urgency = (isPoolStalled: () => boolean) => boolean;

/** Dependencies of {@link WriteGuard}. */
export interface WriteGuardOptions {
  readonly writeProbes: Pick<WriteProbes, "probe" | "stateOf">;
  /** Whether a pool answers no reads. */
  readonly isHung: (pool: string) => Promise<boolean>;
}

export class WriteGuard {
  readonly #o: WriteGuardOptions;
  readonly #urgencies = new AsyncLocalStorage<{ urgency: Urgency | undefined }>();
  /** The end of the abandoned tasks that still run, by their place. */
  readonly #abandoned = new Map<string, Promise<unknown>>();

  constructor(options: WriteGuardOptions) {
    this.#o = options;
  }

  /** Applies an urgency to all tasks that some work runs, however deep in its calls. */
  async withUrgency<T>(urgency: Urgency, work: () => Promise<T>): Promise<T> {
    const store: { urgency: Urgency | undefined } = { urgency };
    try {
      return await this.#urgencies.run(store, work);
    } finally {
      store.urgency = undefined; // timers that the work has set keep the store
    }
  }

  /** Whether an abandoned task may still write there. */
  isUnsettled(place: GuardedPlace): boolean {
    return this.#abandoned.has(keyOf(place));
  }

  /** @throws what the task throws. If it is abandoned: the signal's reason, or else storage_unavailable */
  async run<T>(
    place: GuardedPlace,
    task: (signal: AbortSignal) => Promise<T>,
    signal?: AbortSignal,
    periodMs: number = PERIOD_MS,
  ): Promise<T> {
    const key = keyOf(place);
    const abandonment = new AbortController();
    const stop = alsoAbortedBy(signal, abandonment.signal);
    const earlier = this.#abandoned.get(key);
    const result = awaitedLater(earlier ? earlier.then(() => unlessAborted(task, stop)) : task(stop));
    const error = await this.#watch(place.pool, result, stop, periodMs);
    if (error === undefined) return await result;
    abandonment.abort(error);
    const ended = Promise.allSettled([this.#abandoned.get(key), result]).then(() => {
      if (this.#abandoned.get(key) === ended) this.#abandoned.delete(key);
    });
    this.#abandoned.set(key, ended);
    throw stop.reason;
  }

  /** Waits until the task has ended, or returns why it is abandoned. */
  async #watch(
    pool: string,
    result: Promise<unknown>,
    signal: AbortSignal,
    periodMs: number,
  ): Promise<VirtxError | undefined> {
    const { writeProbes, isHung } = this.#o;
    const urgency = this.#urgencies.getStore()?.urgency;
    const hasStalledFor = (periods: number): boolean => {
      writeProbes.probe(pool, periodMs);
      return writeProbes.stateOf(pool).pendingMs >= periods * periodMs;
    };
    // Checks are counted instead of the time, so that a delay of virtxd does not count against the pool.
    let idleChecks = 0;
    let urgentChecks = 0;
    let hungProbes = 0;
    let isReading = false;
    onNotice(signal, (notice) => "hasAdvanced" in notice && (idleChecks = 0));
    for (let check = 1; !await settlesWithin(periodMs / CHECKS_PER_PERIOD, result); check++) {
      if (hungProbes >= HUNG_PROBES) return unavailable(pool, "has stopped answering");
      const idlePeriods = ++idleChecks / CHECKS_PER_PERIOD;
      if (idlePeriods >= IDLE_PERIODS && hasStalledFor(STALLED_PERIODS) && idlePeriods >= STALLED_PERIODS) {
        return unavailable(pool, "has stopped taking writes");
      }
      urgentChecks = urgency?.(() => hasStalledFor(1)) ? urgentChecks + 1 : 0;
      if (urgentChecks > CHECKS_PER_PERIOD) return unavailable(pool, "has not finished a write in time");
      if (isReading || check % CHECKS_PER_PERIOD !== 0) continue;
      isReading = true;
      inBackground(
        isHung(pool).then((hangs) => {
          hungProbes = hangs ? hungProbes + 1 : 0;
          isReading = false;
        }),
      );
    }
  }
}

function keyOf({ pool, vm, name }: GuardedPlace): string {
  return JSON.stringify([pool, vm, name]);
}

function unlessAborted<T>(task: (signal: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T> {
  signal.throwIfAborted();
  return task(signal);
}

function unavailable(pool: string, state: string): VirtxError {
  return new VirtxError("storage_unavailable", msg`pool ${pool} ${safe(state)}`);
}
