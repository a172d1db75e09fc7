// SPDX-License-Identifier: GPL-2.0-or-later
/** Ends long work that only serves an answer when nobody waits for that any more. */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Exchange } from "./exchange.ts";

const CLIENT_CHECK_MS = 500;

/**
 * Runs work with a signal that aborts when the client has gone. Its reason is not logged as a defect. A route
 * with a body needs this instead of the request's own signal, which Deno only aborts if the body is small.
 */
export async function whileAwaited<T>(
  { request: { signal }, connection }: Exchange,
  work: (awaited: AbortSignal) => Promise<T>,
): Promise<T> {
  const awaited = new AbortController();
  const abort = (): void => awaited.abort(new VirtxError("cancelled", msg`its client has gone`));
  if (signal.aborted) abort();
  else signal.addEventListener("abort", abort, { once: true });
  const timer = setInterval(() => connection.held?.hasClientGone?.() && abort(), CLIENT_CHECK_MS);
  try {
    return await work(awaited.signal);
  } finally {
    clearInterval(timer);
  }
}
