// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets a request wait for background work on its VM, if it asks for that (`Prefer: wait-if-busy`). */
import { AsyncLocalStorage } from "node:async_hooks";
import { VirtxError } from "../../model/error.ts";
import type { MessageLike } from "../../model/message.ts";
import { currentOperation, type OperationHandle } from "../operations/operation_handle.ts";

interface Request {
  readonly waitsIfBusy: boolean;
  readonly isDryRun?: boolean;
}

/** Work that keeps other operations from a VM. */
export interface Blocker {
  /** "a backup" */
  readonly name: string;
  readonly ended: Promise<void>;
  readonly operation: OperationHandle | undefined;
}

const requests = new AsyncLocalStorage<{ request: Request | undefined }>();

/** Runs the work of a request. Timers and background work that outlive it are no longer the request's. */
export async function onBehalfOf<T>(request: Request, work: () => T | Promise<T>): Promise<T> {
  const store: { request: Request | undefined } = { request };
  try {
    return await requests.run(store, work);
  } finally {
    store.request = undefined;
  }
}

/** Undefined in scheduled and other background work. */
export function currentRequest(): Request | undefined {
  return requests.getStore()?.request;
}

/** Refuses work that has not changed anything yet, so that {@link retryWhenFree} can repeat it. */
export class VmBlocked extends VirtxError {
  readonly #blocker: Blocker;

  constructor(message: MessageLike, blocker: Blocker) {
    super("vm_busy", message, { retryAfterS: 30 });
    this.#blocker = blocker;
  }

  get blocker(): Blocker {
    return this.#blocker;
  }
}

/** The dry run of a request that would wait passes. @throws VmBlocked */
export function refuseFor(blocker: Blocker | undefined, message: MessageLike): void {
  const request = currentRequest();
  if (blocker && !(request?.isDryRun && request.waitsIfBusy)) throw new VmBlocked(message, blocker);
}

/** Call it without the VM's lock, which a blocker needs in order to end. */
export async function retryWhenFree<T>(task: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await task();
    } catch (error) {
      const operation = currentOperation();
      if (!(error instanceof VmBlocked) || !operation || !currentRequest()?.waitsIfBusy) throw error;
      const { name, ended, operation: other } = error.blocker;
      await operation.waitFor(name, ended, other);
    }
  }
}
