// SPDX-License-Identifier: GPL-2.0-or-later
/** Ties queued work to the current request and operation: who asks, what it waits for, and its right. */
import { beginAction, confirmRight } from "../../access/waiting_change.ts";
import { currentOperation, type OperationHandle } from "../operations/operation_handle.ts";
import type { Blocker } from "./blocker.ts";
import { VmBusy } from "./errors.ts";
import type { WorkRequest } from "./queue.ts";
import { currentRequester } from "./requester.ts";
import { holdsLock, type Origin } from "./rules.ts";

/** What a use case says of its work. The origin is that of the caller unless it is given. */
export type WorkOptions =
  & Omit<WorkRequest, "origin" | "waitsIfBusy" | "isDryRun" | "operation" | "onWait">
  & {
    readonly origin?: Origin | undefined;
  };

export function requestFor(options: WorkOptions): WorkRequest {
  const requester = currentRequester();
  const operation = currentOperation();
  const origin = options.origin ?? requester.origin;
  // Work on the guest is urgent whoever asks: it may be paused or frozen.
  const isUrgent = origin === "schedule" && (options.onGuest || options.kind === "start");
  const mayWaitLong = requester.waitsIfBusy || origin === "schedule";
  return {
    ...requester,
    ...options,
    origin: isUrgent ? "system" : origin,
    operation,
    signal: options.signal ?? (mayWaitLong ? operation?.signal : undefined),
    onWait: operation && ((blocker) => operation.showWait(blocker?.name, progressOf(blocker))),
  };
}

/** Repeats a task that has found its VM busy, if its request would rather wait. Call it without the lock. */
export async function retryWhenFree<T>(task: () => Promise<T>): Promise<T> {
  // The place is kept during the next attempt, or a schedule would take the VM first.
  using places = new DisposableStack();
  for (;;) {
    try {
      return await task();
    } catch (error) {
      const operation = currentOperation();
      if (!(error instanceof VmBusy) || !error.reserve || !operation) throw error;
      const place = places.use(error.reserve());
      await operation.waitFor(error.blocker.name, place.ready, progressOf(error.blocker));
    }
  }
}

/** Runs a task that has waited. The user may have lost the VM, or the login, meanwhile. */
export async function withConfirmedRight<T>(task: () => Promise<T>, isCheck: boolean): Promise<T> {
  confirmRight();
  if (isCheck) return await task();
  const withdraw = beginAction();
  try {
    return await task();
  } catch (error) {
    if (error instanceof VmBusy) withdraw(); // it has changed nothing, and may wait again
    throw error;
  }
}

/** Of the work that has the lock, only a merge is known to be what its operation's progress measures. */
function progressOf(blocker: Blocker | undefined): OperationHandle | undefined {
  return blocker && (!holdsLock(blocker.kind) || blocker.kind === "merge") ? blocker.operation : undefined;
}
