// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { isAway } from "../../../model/error.ts";
import { type HistoryRange, MINUTE_MS } from "../../../model/history.ts";
import type { Clock } from "../../../std/clock.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { dayOf, type Point, type Series } from "../model/history_file.ts";
import { isGuestKey, VM_PREFIX } from "../model/subjects.ts";
import type { HistoryStore } from "./store.ts";

/** The minutes of one write, which a power failure loses. A host without guests collects more. */
const BATCH_MINUTES = 5;
const IDLE_BATCH_MINUTES = 15;
/** A VM's second file shares the budget of writes, so it collects this many batches. */
const GUEST_BATCHES = 6;
/** The most writes in a minute. A host with very many guests may write a tenth of its files. */
const WRITES_PER_MINUTE = 18;
const FILES_PER_WRITE = 10;
/** How many minutes are kept while the storage is away. */
const BACKLOG_MINUTES = 120;
const WRITES_AT_EXIT = 6;

interface Minute {
  readonly minute: number;
  samples: number;
  readonly sums: number[];
}

/** What has not been written of one history. */
interface Backlog {
  minutes: Minute[];
  /** Whether the latest round had no sample of it: a guest has stopped or left. */
  hasEnded: boolean;
  /** See HistoryStore.write. */
  foldedDay?: number | undefined;
  /** The minute of its last failed write. */
  failedAt?: number | undefined;
}

export interface RecorderOptions {
  readonly store: Pick<HistoryStore, "read" | "write">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Averages samples by the minute, and writes them in batches. Sampling never waits for the storage. */
export class Recorder {
  readonly #o: RecorderOptions;
  readonly #backlogs = new Map<string, Backlog>();
  /** When the writes of the last minute began. */
  #writes: number[] = [];

  constructor(options: RecorderOptions) {
    this.#o = options;
  }

  /** Takes one round of samples: the figures of all that this host records now, by key. */
  record(samples: ReadonlyMap<string, readonly number[]>): void {
    const minute = this.#minute;
    for (const [key, backlog] of this.#backlogs) {
      backlog.hasEnded = !samples.has(key);
      if (backlog.hasEnded && backlog.minutes.length === 0) this.#backlogs.delete(key);
    }
    for (const [key, values] of samples) {
      const { minutes } = this.#backlogs.getOrInsertComputed(key, () => ({ minutes: [], hasEnded: false }));
      let open = minutes.at(-1);
      if (open?.minute !== minute) {
        open = { minute, samples: 0, sums: [] };
        if (minutes.push(open) > BACKLOG_MINUTES) minutes.shift();
      }
      const { sums } = open;
      open.samples++;
      values.forEach((value, at) => sums[at] = (sums[at] ?? 0) + value);
    }
  }

  /** Whether there are samples that the file lacks. */
  has(key: string): boolean {
    return this.#backlogs.has(key);
  }

  forget(key: string): void {
    this.#backlogs.delete(key);
  }

  /** What is stored, with what is still to be written. */
  async series(key: string, range: HistoryRange): Promise<Series> {
    // Taken first: a write may empty the backlog while the file is read.
    const points = this.#backlogs.get(key)?.minutes.map(pointOf) ?? [];
    const file = await this.#o.store.read(key);
    file.add(points, this.#minute);
    return file.series(range, this.#minute);
  }

  /** The keys to write now, within the budget. Those that another host may continue come first. */
  due(): readonly string[] {
    const now = this.#o.clock();
    const minute = this.#minute;
    this.#writes = this.#writes.filter((time) => Math.abs(now - time) < MINUTE_MS);
    const files = [...this.#backlogs.keys()].filter((key) => !isGuestKey(key)).length;
    const budget = Math.max(WRITES_PER_MINUTE, Math.ceil(files / FILES_PER_WRITE));
    const hasGuests = this.#backlogs.keys().some((key) => key.startsWith(VM_PREFIX));
    const batch = hasGuests ? BATCH_MINUTES : IDLE_BATCH_MINUTES;
    return Array.from(this.#backlogs, ([key, { minutes, hasEnded, failedAt = -Infinity }]) => (
      { key, hasEnded, failedAt, urgency: minutes.length / (isGuestKey(key) ? GUEST_BATCHES : 1) }
    ))
      .filter(({ urgency, hasEnded, failedAt }) =>
        urgency > (hasEnded ? 0 : batch) && Math.abs(minute - failedAt) >= BATCH_MINUTES
      )
      .sort((a, b) => Number(b.hasEnded) - Number(a.hasEnded) || b.urgency - a.urgency)
      .slice(0, Math.max(0, budget - this.#writes.length))
      .map(({ key }) => key);
  }

  /** Writes what is {@link due}, one file at a time. @throws VirtxError if the storage is away */
  async flush(): Promise<void> {
    for (const key of this.due()) {
      this.#writes.push(this.#o.clock());
      await this.#write(key, false);
    }
  }

  /** Writes everything, before the daemon ends. */
  async flushAll(): Promise<void> {
    await forEachConcurrently(WRITES_AT_EXIT, [...this.#backlogs.keys()], (key) => this.#write(key, true));
  }

  async #write(key: string, isLast: boolean): Promise<void> {
    const backlog = this.#backlogs.get(key);
    if (backlog === undefined) return;
    const minutes = isLast || backlog.hasEnded ? [...backlog.minutes] : backlog.minutes.slice(0, -1);
    const last = minutes.at(-1);
    if (last === undefined) return;
    try {
      const isWritten = await this.#o.store.write(key, minutes.map(pointOf), this.#minute, backlog.foldedDay);
      backlog.foldedDay = isWritten ? dayOf(last) : undefined;
      backlog.minutes = backlog.minutes.filter((one) => !minutes.includes(one));
    } catch (error) {
      if (isAway(error)) throw error;
      backlog.failedAt = this.#minute;
      // The samples of a guest that is gone must not pile up.
      if (backlog.hasEnded) backlog.minutes = [];
      logPeriodicFailure(this.#o.log, "cannot write a history", error, { file: key });
    }
  }

  get #minute(): number {
    return Math.floor(this.#o.clock() / MINUTE_MS);
  }
}

function pointOf({ minute, samples, sums }: Minute): Point {
  return { minute, values: sums.map((sum) => sum / samples) };
}
