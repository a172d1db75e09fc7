// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Job } from "../std/regularly.ts";
import type { Timers } from "../std/timers.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { DeletedVms } from "../vm/changes/deleted_vms.ts";

/** How often unfinished work in the trash is continued. The first time is at once. */
const SETTLE_MS = 30_000;
/**
 * When expired entries are deleted for the first time, and how often after that. The first time comes soon
 * because it can find faults to report.
 */
const FIRST_TIDY_MS = 5_000;
const TIDY_MS = 600_000;

/** What to tidy up. */
export interface TidyStorageOptions {
  readonly storage: Pick<Storage, "pools" | "refusal">;
  readonly deleted: DeletedVms;
  /** Records that accumulate. */
  readonly records: readonly { sweep(): Promise<void> }[];
  readonly timers: Timers;
  readonly log: Logger;
}

/**
 * Tidies the storage periodically while it answers: records what is mounted below /vms/ds, continues
 * unfinished work in the trash, deletes expired entries, and removes records that nobody needs. Disposing the
 * result stops that.
 */
export function keepStorageTidy({ storage, deleted, records, timers, log }: TidyStorageOptions): Disposable {
  let tidyAt = timers.now() + FIRST_TIDY_MS;
  async function tidy(): Promise<void> {
    if (await storage.refusal() !== undefined) return;
    await storage.pools.announce();
    await deleted.settle();
    if (timers.now() < tidyAt) return;
    // All hosts do this at different times, so that each finds the work of the others done.
    tidyAt = timers.now() + TIDY_MS * (0.8 + 0.4 * Math.random());
    await deleted.tidy();
    for (const each of records) await each.sweep();
  }
  return new Job(tidy, {
    timers,
    pauseMs() {
      const untilTidy = tidyAt - timers.now();
      return untilTidy > 0 && untilTidy < SETTLE_MS ? untilTidy : SETTLE_MS;
    },
    onFailure: (error) => logFailure(log, "warn", "cannot tidy the storage", error),
  }).run();
}
