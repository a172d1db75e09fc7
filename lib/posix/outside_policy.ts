// SPDX-License-Identifier: GPL-2.0-or-later
/** When a call to a server outside the cluster is given up, and when it is repeated. */
import { VirtxError } from "../model/error.ts";
import { isConnectFailure, isLasting, reasonOf } from "./reason.ts";
import { coded, hasCode } from "../model/message_codes.ts";

/** Somebody may be waiting, and the address may simply be wrong. */
const PAUSES_MS: readonly number[] = [250, 1_000];
/** Once there is something to lose, it is worth outlasting the restart of a server or router. */
export const RESUME_PAUSES_MS: readonly number[] = [250, 1_000, 4_000, 10_000, 15_000, 30_000, 60_000];
/** Each takes a whole time limit. */
const SILENT_ATTEMPTS = 2;
const TRANSIENT_STATUSES: readonly number[] = [408, 429, 500, 502, 503, 504];

/** There was no connection, so the server has not received the request. */
export class ConnectFailure extends VirtxError {}

export interface RetryOptions {
  /** How long the server may send nothing. It also limits Retry-After. */
  readonly silenceMs: number;
  /** If false, a request is repeated only if the server cannot have acted on it. */
  readonly isIdempotent: boolean;
}

/** The retries that a call has left. The methods return the pause before the next, or undefined for none. */
export class Retries {
  readonly #options: RetryOptions;
  readonly #pausesMs: number[];
  #silences = 0;

  constructor(options: RetryOptions, pausesMs: readonly number[] = PAUSES_MS) {
    this.#options = options;
    this.#pausesMs = [...pausesMs];
  }

  /** @param failure from {@link Attempt.explain} */
  afterFailure(failure: VirtxError): number | undefined {
    if (!this.#options.isIdempotent && !(failure instanceof ConnectFailure)) return undefined;
    const isTransient = failure.kind === "timeout"
      ? ++this.#silences < SILENT_ATTEMPTS
      : failure.kind === "unreachable" && !hasCode(failure.detail, "lasting_failure");
    return isTransient ? this.#pausesMs.shift() : undefined;
  }

  afterAnswer({ status, headers }: Pick<Response, "status" | "headers">): number | undefined {
    const { isIdempotent, silenceMs } = this.#options;
    const isTransient = isIdempotent ? TRANSIENT_STATUSES.includes(status) : status === 503;
    const askedMs = retryAfterMs(headers);
    const pauseMs = isTransient && askedMs <= silenceMs ? this.#pausesMs.shift() : undefined;
    return pauseMs && Math.max(pauseMs, askedMs);
  }
}

/** RFC 9110 §10.2.3. A date is measured by the server's own clock. */
function retryAfterMs(headers: Headers): number {
  const value = headers.get("retry-after") ?? "";
  if (/^\d+$/.test(value)) return 1_000 * Number(value);
  return Date.parse(value) - Date.parse(headers.get("date") ?? "") || 0;
}

/** One request on its own connection. Only the time spent waiting for the server counts as silence. */
export class Attempt implements Disposable {
  /** Aborts when the server is silent, the caller gives up, or the attempt is disposed. */
  readonly signal: AbortSignal;
  readonly #ended = new AbortController();
  readonly #silenceMs: number;

  constructor(silenceMs: number, signal: AbortSignal | undefined) {
    this.#silenceMs = silenceMs;
    this.signal = signal ? AbortSignal.any([this.#ended.signal, signal]) : this.#ended.signal;
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  /** @param step must end when {@link signal} aborts */
  async waitFor<T>(step: Promise<T>): Promise<T> {
    const timer = setTimeout(
      () => this.#ended.abort(new VirtxError("timeout", `no answer within ${this.#silenceMs / 1_000} s`)),
      this.#silenceMs,
    );
    try {
      return await step;
    } finally {
      clearTimeout(timer);
    }
  }

  async *pieces({ body }: Response): AsyncGenerator<Uint8Array<ArrayBuffer>> {
    if (body === null) return;
    const reader = body.getReader();
    while (true) {
      const { done, value } = await this.waitFor(reader.read());
      this.signal.throwIfAborted(); // a body without a length seems complete when we hang up
      if (done) return;
      yield value;
    }
  }

  /** Why the attempt has failed, in words. */
  explain(error: unknown): VirtxError {
    const cause: unknown = this.signal.aborted ? this.signal.reason : error;
    if (cause instanceof VirtxError) return cause;
    // The runtime's reason repeats the URL, which may have a password or a token.
    const reason = reasonOf(cause).replace(/https?:\/\/[^\s)]+/g, "the server");
    const message = isLasting(cause) ? coded("lasting_failure", reason) : reason;
    return new (isConnectFailure(cause) ? ConnectFailure : VirtxError)("unreachable", message);
  }
}
