// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { ByteBuffer } from "../std/bytes.ts";
import { delay } from "../std/delay.ts";
import { Attempt, Retries, type RetryOptions } from "./outside_policy.ts";

/** A server that drips bytes must not hold a caller for ever. The limit is this many times `silenceMs`. */
const SILENCES_PER_CALL = 6;

export interface OutsideCall extends RetryOptions {
  /** Opens a new connection, sends the request, and closes the connection when the signal aborts. */
  readonly send: (signal: AbortSignal) => Promise<Response>;
  /** The longest body. With 0, none is read. */
  readonly maxBytes: number;
  /** Whether the body of a 4xx is read too. */
  readonly readsRefusals?: boolean;
  readonly signal?: AbortSignal | undefined;
}

export interface OutsideAnswer extends Pick<Response, "ok" | "status" | "headers"> {
  /** Undefined if the body is too long. */
  readonly bytes: Uint8Array | undefined;
}

/**
 * Calls a server outside the cluster, by the rules of outside_policy.ts. Returns its last answer, whatever
 * the status.
 * @throws VirtxError unreachable, timeout, with only the reason; those of `send`; the signal's reason
 */
export async function callOutside(call: OutsideCall): Promise<OutsideAnswer> {
  const limitMs = SILENCES_PER_CALL * call.silenceMs;
  const limit = new AbortController();
  const timer = setTimeout(
    () => limit.abort(new VirtxError("timeout", `no complete answer within ${limitMs / 1_000} s`)),
    limitMs,
  );
  const signal = call.signal ? AbortSignal.any([call.signal, limit.signal]) : limit.signal;
  const retries = new Retries(call);
  try {
    signal.throwIfAborted();
    while (true) {
      const outcome = await callOnce(call, signal);
      const hasFailed = outcome instanceof VirtxError;
      const pauseMs = hasFailed ? retries.afterFailure(outcome) : retries.afterAnswer(outcome);
      if (pauseMs !== undefined) await delay(pauseMs, signal);
      else if (hasFailed) throw outcome;
      else return outcome;
    }
  } finally {
    clearTimeout(timer);
  }
}

async function callOnce(
  { send, silenceMs, maxBytes, readsRefusals }: OutsideCall,
  signal: AbortSignal,
): Promise<OutsideAnswer | VirtxError> {
  using attempt = new Attempt(silenceMs, signal);
  try {
    const response = await attempt.waitFor(send(attempt.signal));
    const { ok, status, headers } = response;
    const isWanted = maxBytes > 0 && (ok || readsRefusals && status >= 400 && status < 500);
    const body = new ByteBuffer();
    for await (const piece of isWanted ? attempt.pieces(response) : []) {
      if (body.length + piece.length > maxBytes) return { ok, status, headers, bytes: undefined };
      body.append(piece);
    }
    return { ok, status, headers, bytes: body.bytes };
  } catch (error) {
    signal.throwIfAborted();
    return attempt.explain(error);
  }
}
