// SPDX-License-Identifier: GPL-2.0-or-later
/** Limits how much of a job runs at a time, without letting a busy VM hold up the others. */
import type { Blocker } from "../../vm/queue/blocker.ts";
import type { Reservation } from "../../vm/queue/entry.ts";
import type { VmQueue } from "../../vm/queue/queue.ts";
import type { WorkKind } from "../../vm/queue/rules.ts";

/** What schedules use of the VMs' queue. */
export type ScheduleQueue = Pick<VmQueue, "reserve" | "blockerOf" | "hold">;

interface Pool {
  limit: number;
  running: number;
  /** The longest overdue first. */
  readonly waiting: { readonly due: number; readonly begin: () => void }[];
}

/** Named pools of workers. A pool exists only while it is in use, and its limit may change at any time. */
export class Workers {
  readonly #pools = new Map<string, Pool>();

  /**
   * Waits for a worker. Disposing the result frees it, and may be repeated.
   * @param due when the work was due. The longest overdue goes first, so nothing waits for ever
   */
  async take(name: string, limit: number, due: number): Promise<Disposable> {
    const pool = this.#pools.getOrInsertComputed(name, () => ({ limit, running: 0, waiting: [] }));
    const { promise, resolve: begin } = Promise.withResolvers<void>();
    pool.limit = limit;
    pool.waiting.splice(pool.waiting.findLastIndex((other) => other.due <= due) + 1, 0, { due, begin });
    this.#dispatch(name, pool);
    await promise;
    const worker = new DisposableStack();
    worker.defer(() => {
      pool.running--;
      this.#dispatch(name, pool);
    });
    return worker;
  }

  #dispatch(name: string, pool: Pool): void {
    while (pool.running < pool.limit && pool.waiting.length > 0) {
      pool.running++;
      pool.waiting.shift()?.begin();
    }
    if (pool.running === 0) this.#pools.delete(name);
  }
}

/** What scheduled work waits for: a worker of its job, or work in the VM's queue. */
export type Wait = "worker" | Blocker;

/** Scheduled work on one VM that is due. */
export interface DueWork<Worker> {
  readonly vm: string;
  readonly queue: ScheduleQueue;
  /** What the task begins with. Undefined if it does not need the VM itself. */
  readonly firstStep?: { readonly kind: WorkKind; readonly keep?: boolean };
  /** What the whole task is in the queue. Undefined if it enters that itself. */
  readonly kind?: WorkKind;
  /** Undefined if there is none to wait for now. */
  readonly takeWorker: () => Promise<Worker | undefined>;
  /** Asked after each wait: the VM or the job may have gone, or virtxd may be stopping. */
  readonly isWanted: () => boolean;
  readonly onWait?: (wait: Wait) => void;
}

/**
 * Runs a task once it has both a worker and its VM. It never holds a worker while it waits for the VM, so the
 * job passes over a busy VM; its place in the VM's queue makes sure that it gets the next gap there.
 * @returns undefined if the task has not run, and is still due
 */
export async function runWhenFree<T, Worker extends Disposable | AsyncDisposable>(
  { vm, queue, firstStep, kind, takeWorker, isWanted, onWait = () => {} }: DueWork<Worker>,
  task: (worker: Worker) => Promise<T>,
): Promise<T | undefined> {
  const run = kind && { kind, origin: "schedule" } as const;
  let place: Reservation | undefined;
  let wasBlocked = false;
  try {
    while (isWanted()) {
      onWait("worker");
      {
        await using worker = await takeWorker();
        if (worker === undefined || !isWanted()) return undefined;
        // Other work may have taken the VM while it waited for the worker.
        if (firstStep && !place?.isReady) {
          place?.[Symbol.dispose]();
          place = queue.reserve(vm, { kind: firstStep.kind, origin: "schedule" }, firstStep);
        }
        if (place?.isReady !== false && !(run && queue.blockerOf(vm, run))) {
          using _running = run && queue.hold(vm, run);
          return await task(worker);
        }
      }
      if (place?.blocker) {
        onWait(place.blocker);
        await place.ready;
        // There is nothing to wait for if the queue refuses it, as during a migration.
        if (wasBlocked && !place.isReady) return undefined;
        wasBlocked = !place.isReady;
      }
      using next = run && queue.reserve(vm, run);
      if (next?.blocker) {
        onWait(next.blocker);
        await next.ready;
        if (!next.isReady) return undefined; // virtxd is stopping
      }
    }
    return undefined;
  } finally {
    place?.[Symbol.dispose]();
  }
}
