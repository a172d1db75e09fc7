// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorMessage } from "../../../model/error.ts";
import { inBackground } from "../../../std/background.ts";
import type { Clock } from "../../../std/clock.ts";
import type { Timers } from "../../../std/timers.ts";
import type { NotifyTarget } from "../schema/targets.ts";
import { type Outbox, SUMMARY_PREFIX } from "./outbox.ts";

const HOUR_MS = 3_600_000;
/** Monday at 08:00, counted from the start of 1970. */
const FIRST_DUE_MS = (4 * 24 + 8) * HOUR_MS;
/** How long a sender leaves the summary to the one before it, which may be listing a slow backup target. */
const STANDBY_MS = HOUR_MS / 2;
const RETRY_MS = 120_000;

interface SummariesOptions {
  readonly send: (target: NotifyTarget) => Promise<unknown>;
  /** Learns what the other senders have delivered. */
  readonly catchUp: (outbox: Outbox) => Promise<void>;
  /** Reports why a target fails, or that it no longer does. */
  readonly report: (target: NotifyTarget, reason: string | undefined) => void;
  readonly clock: Clock;
  readonly timers: Pick<Timers, "now">;
  readonly log: Logger;
}

interface Owed {
  readonly target: NotifyTarget;
  readonly since: number;
  notBefore: number;
  failures: number;
  work?: Promise<void> | undefined;
}

/** Sends the weekly summary once per cluster. One that was missed is sent as soon as a host can. */
export class Summaries implements AsyncDisposable {
  readonly #o: SummariesOptions;
  /** By the ID of the target. */
  readonly #owed = new Map<string, Owed>();

  constructor(options: SummariesOptions) {
    this.#o = options;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#owed.values().map(({ work }) => work));
  }

  /** @param rank of this host among the senders, or -1 */
  step(outboxes: readonly Outbox[], rank: number): void {
    const { catchUp, report, clock, timers } = this.#o;
    const now = timers.now();
    const week = weekOf(clock());
    const id = SUMMARY_PREFIX + week;
    const due = outboxes.filter((outbox) =>
      rank >= 0 && outbox.target.summary && week > weekOf(outbox.target.created) &&
      outbox.deliveredOf(id) === 0
    );
    for (const [key, { target, work }] of this.#owed) {
      if (work || due.some((outbox) => outbox.target.id === key)) continue;
      this.#owed.delete(key);
      report(target, undefined);
    }
    for (const outbox of due) {
      const { target } = outbox;
      const owed = this.#owed.getOrInsert(target.id, { target, since: now, notBefore: now, failures: 0 });
      if (owed.work || now < owed.notBefore) continue;
      // A standby keeps asking, because a sender that has died can no longer say what it delivered.
      const maySend = now - owed.since >= rank * STANDBY_MS;
      if (!maySend) owed.notBefore = now + RETRY_MS / 4;
      const work = maySend ? this.#send(outbox, id, owed) : catchUp(outbox);
      inBackground(owed.work = work.finally(() => owed.work = undefined));
    }
  }

  async #send(outbox: Outbox, id: string, owed: Owed): Promise<void> {
    const { send, catchUp, report, timers, log } = this.#o;
    const { target } = outbox;
    await catchUp(outbox);
    if (outbox.deliveredOf(id) > 0) return;
    try {
      await send(target);
      outbox.acknowledge([{ id, n: 2 }]);
      log.info("weekly summary sent", { target: target.name });
    } catch (error) {
      logFailure(log, "warn", "cannot send the weekly summary", error, { target: target.name });
      owed.notBefore = timers.now() + Math.min(RETRY_MS * 2 ** owed.failures++, HOUR_MS);
      if (owed.failures > 1) report(target, errorMessage(error));
    }
  }
}

/** Counts weeks that begin when the summary is due, in this host's time zone. */
function weekOf(time: number): number {
  const local = time - 60_000 * new Date(time).getTimezoneOffset();
  return Math.floor((local - FIRST_DUE_MS) / (7 * 24 * HOUR_MS));
}
