// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Metrics } from "../../diagnostics/metrics.ts";
import type { Clock } from "../../std/clock.ts";
import type { Random, Timers } from "../../std/timers.ts";
import type { OriginState, Vector, Want } from "../../wire/origins.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { Peer } from "../members/ports.ts";
import { StateSource } from "./state_source.ts";
import { Replicas } from "./replicas.ts";
import type { LocalOrigin } from "./local_origin.ts";
import { StatePuller } from "./state_puller.ts";
import type { PeerRequests } from "./peer_requests.ts";
import { AntiEntropy } from "./anti_entropy.ts";

/**
 * The longest time that {@link Replication.catchUp} takes. It must be enough for a busy host: after it, a
 * client is told of its change although it may not be able to read it here.
 */
const CATCH_UP_MS = 8_000;

/** Dependencies of {@link Replication}. */
export interface ReplicationOptions {
  readonly inventory: Inventory;
  readonly origin: LocalOrigin;
  readonly requests: PeerRequests;
  /** The peers that can be asked. */
  readonly peers: () => readonly Peer[];
  /** Whether a host is a member that no administrator has removed. */
  readonly isKnown: (uuid: string) => boolean;
  /** Whether virtxd on a host does not answer. */
  readonly isAway: (uuid: string) => boolean;
  readonly reportOf: (uuid: string) => HostReport | undefined;
  readonly onReport: (uuid: string, report: HostReport | undefined) => void;
  /** Called when another host remembers a later epoch of this one. */
  readonly onLaterEpoch: (epoch: number) => void;
  /** Called for an answer, or a state of a host, that cannot be understood. */
  readonly onNonsense: (host: string, reason: string) => void;
  readonly onContradiction: (host: string) => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/**
 * Keeps this host's copy of the other hosts' VMs complete. Gossip brings most changes. What is missing is
 * requested from the host itself or from another one, and comparing with random peers finds what was lost
 * unnoticed.
 */
export class Replication implements Disposable {
  readonly #o: ReplicationOptions;
  readonly replicas: Replicas;
  readonly #source: StateSource;
  readonly #puller: StatePuller;
  readonly #antiEntropy: AntiEntropy;

  constructor(options: ReplicationOptions) {
    this.#o = options;
    const { origin } = options;
    const pull = (uuid: string) => this.#puller.pull(uuid);
    const merge = (states: readonly OriginState[], from: Peer, askedAt: number) =>
      this.#merge(states, from, askedAt);
    this.replicas = new Replicas({ ...options, onMissing: pull });
    this.#source = new StateSource(origin, this.replicas);
    this.#puller = new StatePuller({ ...options, replicas: this.replicas, merge });
    this.#antiEntropy = new AntiEntropy({
      ...options,
      source: this.#source,
      replicas: this.replicas,
      isMember: options.isKnown,
      merge,
      pull,
      onShared: (uuid, doubted) => this.#share(uuid, doubted),
      onLaterEpoch: options.onLaterEpoch,
    });
  }

  /** Starts to compare with random peers. */
  start(): void {
    this.#antiEntropy.start();
  }

  /** Compares with a peer that has just become active. */
  meet(peer: Peer): void {
    this.#antiEntropy.meet(peer);
  }

  /**
   * The versions of all hosts' states here, or undefined if their digest is `known`: the asking peer has the
   * same.
   */
  vector(known: string): Vector | undefined {
    const vector = this.#source.vector();
    return vector.digest === known ? undefined : vector;
  }

  /** The requested states, without those that are not known. */
  states(wants: readonly Want[]): readonly OriginState[] {
    return this.#source.states(wants);
  }

  /** Requests the latest state of a peer. Resolves when it is there, or after 8 seconds. Never fails. */
  async catchUp(peer: Peer): Promise<void> {
    const { promise: late, resolve } = Promise.withResolvers<void>();
    using _timer = this.#o.timers.after(CATCH_UP_MS, resolve);
    await Promise.race([this.#pullNow(peer), late]);
  }

  [Symbol.dispose](): void {
    this.#antiEntropy[Symbol.dispose]();
    this.#puller[Symbol.dispose]();
  }

  async #pullNow(peer: Peer): Promise<void> {
    const { requests, timers, log } = this.#o;
    try {
      const askedAt = timers.now();
      this.#merge(await requests.states(peer, [this.replicas.want(peer.uuid)]), peer, askedAt);
    } catch (error) {
      logFailure(log, "info", "cannot request the latest state of a host", error, { host: peer.uuid });
    }
  }

  #merge(states: readonly OriginState[], from: Peer, askedAt: number): void {
    const { inventory, clock, origin, isKnown } = this.#o;
    for (const state of states) {
      if (state.uuid === origin.uuid || !isKnown(state.uuid)) continue;
      const isOwn = state.uuid === from.uuid;
      this.replicas.merge(state, isOwn ? { askedAt } : undefined);
      if (isOwn) inventory.confirm(from.uuid, clock());
    }
  }

  /**
   * Called when a peer has the same copy of a host's state.
   * @param doubted whether the peer's copy may be outdated
   */
  #share(uuid: string, doubted: boolean): void {
    const { inventory, origin, isKnown, isAway } = this.#o;
    if (uuid === origin.uuid || !isKnown(uuid)) return;
    if (!doubted && !isAway(uuid)) inventory.clearStale(uuid);
    else if (inventory.seen(uuid) === undefined) inventory.markStale(uuid);
  }
}
