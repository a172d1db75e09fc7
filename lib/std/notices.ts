// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets low layers report to the operation that they work for. Its AbortSignal reaches them anyway, so notices
 * travel back as events on that signal.
 */
import { AsyncLocalStorage } from "node:async_hooks";

export type Notice =
  /** A side effect that the user has to know of. */
  | { readonly warning: string }
  /** What the work waits for. Undefined: the wait is over. */
  | { readonly waitsFor: string | undefined }
  /** A copy has read or written something in the last few seconds. */
  | { readonly hasAdvanced: true };

const EVENT = "notice";
/** Shorter waits are normal, and would only hide the progress. */
const NOTABLE_MS = 500;

const current = new AsyncLocalStorage<AbortSignal>();

/** Runs an operation's work, so that {@link reportWait} reaches it from calls that take no signal. */
export function workingFor<T>(signal: AbortSignal, work: () => T): T {
  return current.run(signal, work);
}

/** Tells the current operation, if any, what it waits for. Returns the function that ends the wait. */
export function reportWait(waitsFor: () => string): () => void {
  const signal = current.getStore();
  let isReported = false;
  const timer = signal && setInterval(() => {
    isReported = true;
    notify(signal, { waitsFor: waitsFor() });
  }, NOTABLE_MS);
  return () => {
    clearInterval(timer);
    if (isReported) notify(signal, { waitsFor: undefined });
    isReported = false;
  };
}

/** Tells the owner of the signal. */
export function notify(signal: AbortSignal | undefined, notice: Notice): void {
  signal?.dispatchEvent(new CustomEvent(EVENT, { detail: notice }));
}

/** Listens for as long as the signal exists. */
export function onNotice(signal: AbortSignal, listener: (notice: Notice) => void): void {
  signal.addEventListener(EVENT, (event) => listener((event as CustomEvent<Notice>).detail));
}

/** AbortSignal.any for an operation's signal and others. Notices still reach the operation. */
export function alsoAbortedBy(
  operation: AbortSignal | undefined,
  ...others: readonly AbortSignal[]
): AbortSignal {
  const signal = AbortSignal.any([...others, ...operation ? [operation] : []]);
  onNotice(signal, (notice) => notify(operation, notice));
  return signal;
}
