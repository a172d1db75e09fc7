// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps a hung backup pool from the guest. QEMU holds a guest's write until the old data is in the backup,
 * and cannot give up a write that hangs. So it writes to the disk's own pool, and virtxd copies from there.
 */
import { errorMessage, VirtxError } from "../../model/error.ts";
import { awaitedLater } from "../../std/background.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { BackupStore } from "../../storage/backup_store.ts";

/** A backup fails after so many looks in a row have found its pool hung. */
const HUNG_LOOKS = 10, LOOK_MS = 2_000;

/** Where a disk would be staged, and the most that it would take there. */
export interface Stage {
  readonly pool: string;
  readonly mib: number;
}

/**
 * Chooses the pools with room for twice their stages. A full pool would pause all of its guests.
 * @returns `requireReserve` throws once others have taken most of that room
 */
export async function stagingPools(
  stages: readonly Stage[],
  requireRoom: (mib: number, pool: string) => Promise<void>,
  warn: (text: string) => void,
): Promise<{ has(pool: string): boolean; requireReserve(): Promise<void> }> {
  const needs = new Map<string, number>();
  for (const [pool, there] of Map.groupBy(stages, ({ pool }) => pool)) {
    const mib = Math.ceil(there.reduce((sum, { mib }) => sum + mib, 0));
    await requireRoom(2 * mib, pool).then(
      () => needs.set(pool, mib),
      (error) =>
        warn(
          `a hung backup pool would stall the guest, because the backup cannot be staged in ${pool}: ${
            errorMessage(error)
          }`,
        ),
    );
  }
  return {
    has: (pool) => needs.has(pool),
    async requireReserve() {
      for (const [pool, mib] of needs) {
        await requireRoom(Math.ceil(mib / 2), pool).catch((error) => {
          throw VirtxError.wrap(error, `it cannot go on staging in ${pool}`);
        });
      }
    },
  };
}

/** Runs a task that writes to a pool. If that hangs, it aborts the task and does not wait for its end. */
export async function unlessPoolHangs<T>(
  store: Pick<BackupStore, "probe">,
  pool: string,
  signal: AbortSignal | undefined,
  task: (signal: AbortSignal) => Promise<T>,
  lookMs: number = LOOK_MS,
): Promise<T> {
  const hung = new AbortController();
  const result = awaitedLater(task(alsoAbortedBy(signal, hung.signal)));
  for (let looks = 0; !await settlesWithin(lookMs, result);) {
    looks = (await store.probe([pool])).hung.length > 0 ? looks + 1 : 0;
    if (looks < HUNG_LOOKS) continue;
    hung.abort(new VirtxError("storage_unavailable", `pool ${pool} has stopped answering`));
    throw hung.signal.reason;
  }
  return await result;
}
