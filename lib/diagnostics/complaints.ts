// SPDX-License-Identifier: GPL-2.0-or-later
import { Job } from "../std/regularly.ts";
import type { Timers } from "../std/timers.ts";
import type { Health } from "./health.ts";
import type { Logger } from "./log.ts";

/** How often repeated complaints are summed up. A complaint ends when it has not come up for this long. */
const WINDOW_MS = 60_000;
/**
 * The number of complaints that are listed separately. Further ones, whose senders may be made up, are
 * counted as one.
 */
const COMPLAINTS_MAX = 50;
/** Characters of a sender's name that are shown. The sender chooses the name. */
const NAME_MAX = 128;
/** Characters of the latest reason that are logged. */
const REASON_MAX = 300;

/** Something that a sender does and this host cannot understand. */
export interface Complaint {
  /** The sender: the name of a host, or "Serf's agent". */
  readonly from: string;
  /** The rest of the sentence. It must be constant: "sends records that cannot be understood". */
  readonly does: string;
  /** A possible cause, or what to check: "is it of another version?". */
  readonly hint?: string;
}

interface Entry {
  readonly complaint: Complaint;
  count: number;
  /** The count of the previous window. */
  before: number;
  reason: string;
}

/**
 * Reports input from others that this host cannot understand, without letting them flood the log. There is
 * one log line at the first occurrence, then one a minute with the count. A condition in {@link Health} lasts
 * until a minute has passed without an occurrence.
 */
export class Complaints implements Disposable {
  readonly #health: Health;
  readonly #log: Logger;
  readonly #entries = new Map<string, Entry>();
  readonly #round: Job;

  constructor(o: { readonly health: Health; readonly log: Logger; readonly timers: Pick<Timers, "after"> }) {
    this.#health = o.health;
    this.#log = o.log;
    this.#round = new Job(() => this.#sumUp(), { timers: o.timers });
  }

  /** @param reason why it was not understood this time */
  note(complaint: Complaint, reason: string): void {
    const room = this.#entries.size < COMPLAINTS_MAX;
    const own = causeOf(complaint);
    const told = room || this.#entries.has(own) ? complaint : { ...complaint, from: "someone else" };
    const cause = causeOf(told);
    const entry = this.#entries.get(cause) ?? { complaint: told, count: 0, before: 0, reason };
    entry.count++;
    entry.reason = reason.slice(0, REASON_MAX);
    if (!this.#entries.has(cause)) {
      this.#entries.set(cause, entry);
      this.#tell(entry);
    }
    this.#report(cause, entry);
    this.#round.runIn(WINDOW_MS);
  }

  [Symbol.dispose](): void {
    this.#round[Symbol.dispose]();
  }

  #sumUp(): void {
    for (const [cause, entry] of this.#entries) {
      if (entry.count === 0) {
        this.#entries.delete(cause);
        this.#health.clear(cause);
        this.#log.info("a problem with received data has ended", { what: describe(entry.complaint) });
        continue;
      }
      if (entry.count > 1 || entry.before > 0) this.#tell(entry);
      entry.before = entry.count;
      entry.count = 0;
      this.#report(cause, entry);
    }
    if (this.#entries.size > 0) this.#round.runIn(WINDOW_MS);
  }

  #tell({ complaint, count, reason }: Entry): void {
    this.#log.warn(describe(complaint), { count, reason });
  }

  #report(cause: string, { complaint, count, before }: Entry): void {
    const hint = complaint.hint === undefined ? "" : `: ${complaint.hint}`;
    const reason = `${describe(complaint)} (${Math.max(count, before)} in the last minute)${hint}`;
    this.#health.report(cause, { code: "peer_data_invalid", subject: "cluster", reason });
  }
}

function describe({ from, does }: Complaint): string {
  return `${from.slice(0, NAME_MAX)} ${does}`;
}

function causeOf(complaint: Complaint): string {
  return `complaint: ${describe(complaint)}`;
}
