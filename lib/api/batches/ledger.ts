// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../std/clock.ts";
import type { Batch, BatchMode, BatchOutcome, BatchStatus } from "../schema/batches.ts";
import type { Requester } from "./requester.ts";

/** A VM's place in a batch. */
export interface Turn {
  /** In the request. */
  readonly index: number;
  /** How long later groups wait after it. */
  readonly delayMs: number;
}

/** The first entry of a batch's checkpoint. */
export interface BatchPlan {
  readonly format: "batch 1";
  readonly batch: Batch;
  readonly requester: Requester;
  /** Each begins when the one before it has ended. */
  readonly groups: readonly (readonly Turn[])[];
}

/** A later entry. One with only a time shows that virtxd was still running. */
export interface LedgerEntry {
  /** UTC milliseconds. */
  readonly at: number;
  readonly mode?: BatchMode;
  readonly outcome?: BatchOutcome;
}

/** How far a batch has come, for its clients and for the next virtxd. */
export class Ledger {
  mode: BatchMode;
  /** UTC milliseconds. */
  modeSince: number;
  readonly #clock: Clock;
  readonly #append: (entry: LedgerEntry) => Promise<void>;
  /** By index, in the order of their last change. */
  readonly #rows = new Map<number, { outcome: BatchOutcome; revision: number; at: number }>();
  /** Revisions start again after a restart. */
  readonly #epoch = crypto.randomUUID().slice(0, 8);
  #revision = 0;

  constructor(
    { items, paused }: Batch,
    earlier: readonly LedgerEntry[],
    clock: Clock,
    append: (entry: LedgerEntry) => Promise<void>,
  ) {
    this.#clock = clock;
    this.#append = append;
    this.mode = paused ? "pause" : "run";
    this.modeSince = earlier[0]?.at ?? clock();
    items.forEach(({ uuid }, index) => this.#apply({ at: 0, outcome: { uuid, index, state: "waiting" } }));
    for (const entry of earlier) this.#apply(entry);
  }

  outcome(index: number): BatchOutcome {
    const row = this.#rows.get(index);
    if (row === undefined) throw new RangeError(`The batch has no item ${index}`);
    return row.outcome;
  }

  /** The time since a VM's last change. */
  ageMs(index: number): number {
    return Math.max(0, this.#clock() - (this.#rows.get(index)?.at ?? 0));
  }

  async update(index: number, news: Partial<BatchOutcome>): Promise<void> {
    const outcome = { ...this.outcome(index), progress: undefined, ...news };
    // Progress changes too often to be written.
    if ("progress" in news) this.#apply({ at: this.#clock(), outcome });
    else await this.record({ outcome });
  }

  async record(news: Omit<LedgerEntry, "at">): Promise<void> {
    const entry = { ...news, at: this.#clock() };
    this.#apply(entry);
    await this.#append(entry);
  }

  changesSince(cursor: string = ""): Pick<BatchStatus, "cursor" | "items"> {
    const [epoch, revision] = cursor.split(".");
    const seen = epoch === this.#epoch && Number(revision) || 0;
    const items = this.#rows.values().filter((row) => row.revision > seen).map((row) => row.outcome)
      .toArray();
    return { cursor: `${this.#epoch}.${this.#revision}`, items };
  }

  #apply({ at, mode, outcome }: LedgerEntry): void {
    if (mode && this.mode !== "stop") {
      this.mode = mode;
      this.modeSince = at;
    }
    if (outcome?.index === undefined) return;
    this.#rows.delete(outcome.index);
    this.#rows.set(outcome.index, { outcome, at, revision: ++this.#revision });
  }
}
