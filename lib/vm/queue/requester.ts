// SPDX-License-Identifier: GPL-2.0-or-later
/** Who asks for the work that is being done. This is the queue's only link to the current request. */
import { AsyncLocalStorage } from "node:async_hooks";
import { currentOperation } from "../operations/operation_handle.ts";
import type { Work } from "./rules.ts";

interface Request {
  /** `Prefer: wait-if-busy` */
  readonly waitsIfBusy: boolean;
  readonly isDryRun?: boolean;
}

/** The part of some work's description that does not depend on what it does. */
export type Requester = Pick<Work, "origin" | "waitsIfBusy" | "isDryRun">;

const requesters = new AsyncLocalStorage<{ requester: Requester | undefined }>();

/** Runs the work of a request. Timers and background work that outlive it are no longer the request's. */
export function onBehalfOf<T>({ waitsIfBusy, isDryRun }: Request, work: () => T | Promise<T>): Promise<T> {
  return runAs({ origin: "user", waitsIfBusy, isDryRun }, work);
}

/** Runs work that can wait, and has no operation by `schedule` which says so. */
export function asSchedule<T>(work: () => T | Promise<T>): Promise<T> {
  return runAs({ origin: "schedule" }, work);
}

export function currentRequester(): Requester {
  return requesters.getStore()?.requester ??
    { origin: currentOperation()?.isScheduled ? "schedule" : "system" };
}

async function runAs<T>(requester: Requester, work: () => T | Promise<T>): Promise<T> {
  const store: { requester: Requester | undefined } = { requester };
  try {
    return await requesters.run(store, work);
  } finally {
    store.requester = undefined;
  }
}
