// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets low layers report to the operation that they work for. Its AbortSignal reaches them anyway, so notices
 * travel back as events on that signal.
 */

/** A side effect that the user has to know of, or what the work waits for (undefined: the wait is over). */
export type Notice = { readonly warning: string } | { readonly waitsFor: string | undefined };

const EVENT = "notice";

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
