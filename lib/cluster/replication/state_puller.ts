// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../std/background.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import { errorMessage, isInvalid } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { OriginState } from "../../wire/origins.ts";
import type { Replicas } from "./replicas.ts";
import type { Peer } from "../members/ports.ts";
import type { PeerRequests } from "./peer_requests.ts";
import { jittered, type Random, type Timers } from "../../std/timers.ts";

/** The number of concurrent requests. There is at most one for each host's state. */
const CONCURRENCY = 4;
/** The delay after a request that brought nothing. It doubles with each further one. */
const RETRY_MS = 500;
/** After this many requests it is left to the periodic comparison. */
const ATTEMPTS = 5;
/**
 * All hosts notice a gap at the same moment. Their requests are spread over this time for each peer, up to
 * the maximum.
 */
const SPREAD_MS_PER_PEER = 5;
const SPREAD_MAX_MS = 1000;

/** Dependencies of {@link StatePuller}. */
export interface StatePullerOptions {
  readonly requests: PeerRequests;
  readonly replicas: Pick<Replicas, "missing" | "backoffMs">;
  /** The peers that can be asked. */
  readonly peers: () => readonly Peer[];
  /** Merges an answer. `askedAt` is the time of the request. */
  readonly merge: (states: readonly OriginState[], from: Peer, askedAt: number) => void;
  /** Called for an answer that cannot be understood. */
  readonly onNonsense?: (host: string, reason: string) => void;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * Requests what is missing of single hosts' states: from the host itself, or from another one if that fails.
 */
export class StatePuller implements Disposable {
  readonly #o: StatePullerOptions;
  /** The hosts with a planned or running request. Disposing the value cancels a planned one. */
  readonly #open = new Map<string, Disposable>();
  readonly #due: { readonly uuid: string; readonly attempts: number }[] = [];
  #running = 0;

  constructor(options: StatePullerOptions) {
    this.#o = options;
  }

  /** Plans a request for what is missing of a host's state, unless there is one. */
  pull(uuid: string): void {
    if (this.#open.has(uuid)) return;
    const spreadMs = Math.min(SPREAD_MAX_MS, this.#o.peers().length * SPREAD_MS_PER_PEER);
    this.#plan(uuid, 0, this.#o.replicas.backoffMs(uuid) + spreadMs * this.#o.random());
  }

  [Symbol.dispose](): void {
    for (const timer of this.#open.values()) timer[Symbol.dispose]();
    this.#open.clear();
    this.#due.length = 0;
  }

  #plan(uuid: string, attempts: number, ms: number): void {
    const timer = this.#o.timers.after(ms, () => {
      this.#due.push({ uuid, attempts });
      this.#work();
    });
    this.#open.set(uuid, timer);
  }

  #work(): void {
    while (this.#running < CONCURRENCY) {
      const next = this.#due.shift();
      if (!next) return;
      this.#running++;
      const done = this.#attempt(next.uuid, next.attempts).finally(() => {
        this.#running--;
        this.#work();
      });
      inBackground(done);
    }
  }

  async #attempt(uuid: string, attempts: number): Promise<void> {
    const { replicas, requests, merge, timers, random, log } = this.#o;
    const want = replicas.missing(uuid);
    const peer = this.#choose(uuid, attempts);
    if (want && peer) {
      try {
        const askedAt = timers.now();
        merge(await requests.states(peer, [want]), peer, askedAt);
      } catch (error) {
        if (isInvalid(error)) this.#o.onNonsense?.(peer.uuid, errorMessage(error));
        logFailure(log, "debug", "cannot request the state of a host", error, {
          host: uuid,
          from: peer.uuid,
        });
      }
    }
    this.#open.delete(uuid);
    if (requests.stopped || !replicas.missing(uuid) || attempts + 1 >= ATTEMPTS) return;
    const retryMs = jittered(RETRY_MS * 2 ** attempts, 0.5, random);
    this.#plan(uuid, attempts + 1, Math.max(replicas.backoffMs(uuid), retryMs));
  }

  /**
   * Chooses whom to ask: the host itself, but another one at every second attempt, or if the host cannot be
   * asked.
   */
  #choose(uuid: string, attempts: number): Peer | undefined {
    const peers = this.#o.peers();
    const origin = peers.find((peer) => peer.uuid === uuid);
    if (origin && attempts % 2 === 0) return origin;
    const others = peers.filter((peer) => peer !== origin);
    return others[Math.floor(this.#o.random() * others.length)] ?? origin;
  }
}
