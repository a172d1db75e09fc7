// SPDX-License-Identifier: GPL-2.0-or-later
import type { OriginState, Vector, Want } from "../../wire/origins.ts";
import type { Peer, PeerPort } from "../members/ports.ts";
import type { Timers } from "../../std/timers.ts";

const ANSWER_TIMEOUT_MS = 10_000;

/** Requests to other hosts, with a timeout. Disposing this aborts them. */
export class PeerRequests implements Disposable {
  readonly #port: PeerPort;
  readonly #timers: Timers;
  readonly #stopped = new AbortController();

  constructor(o: { port: PeerPort; timers: Timers }) {
    this.#port = o.port;
    this.#timers = o.timers;
  }

  get stopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  vector(peer: Peer, known: string): Promise<Vector | undefined> {
    return this.#ask((signal) => this.#port.vector(peer, known, signal));
  }

  states(peer: Peer, wants: readonly Want[]): Promise<readonly OriginState[]> {
    return this.#ask((signal) => this.#port.states(peer, wants, signal));
  }

  /** Resolves if the peer answers within this time, with the time of its clock if it tells that. */
  probe(peer: Peer, timeoutMs: number): Promise<number | undefined> {
    return this.#ask((signal) => this.#port.probe(peer, signal), timeoutMs);
  }

  [Symbol.dispose](): void {
    this.#stopped.abort();
  }

  async #ask<T>(
    question: (signal: AbortSignal) => Promise<T>,
    timeoutMs = ANSWER_TIMEOUT_MS,
  ): Promise<T> {
    const late = new AbortController();
    using _timer = this.#timers.after(timeoutMs, () => late.abort());
    const answer = await question(AbortSignal.any([this.#stopped.signal, late.signal]));
    this.#stopped.signal.throwIfAborted();
    return answer;
  }
}
