// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../std/background.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import { errorMessage, isInvalid } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Counter, Metrics } from "../../diagnostics/metrics.ts";
import { Job } from "../../std/regularly.ts";
import type { StateSource } from "./state_source.ts";
import type { OriginState, Vector, Want } from "../../wire/origins.ts";
import type { Replicas, Witness } from "./replicas.ts";
import type { Peer } from "../members/ports.ts";
import type { PeerRequests } from "./peer_requests.ts";
import { compareStamps, type Stamp } from "../../wire/stamp.ts";
import { jittered, type Random, type Timers } from "../../std/timers.ts";

/** The time between two comparisons. */
const ROUND_MS = 5000;
/** How long to wait for further hosts after one has become active, so that they are handled together. */
const MEETING_MS = 300;
/**
 * The number of hosts to compare with when many become active together. After a partition, each of them knows
 * what its whole side knows.
 */
const MEETINGS = 3;
/** The number of VMs in one request, so that neither host is busy for long. */
const BATCH_VMS = 500;

/** Dependencies of {@link AntiEntropy}. */
export interface AntiEntropyOptions {
  readonly requests: PeerRequests;
  readonly source: StateSource;
  readonly replicas: Replicas;
  /** The peers that can be asked. */
  readonly peers: () => readonly Peer[];
  readonly isMember: (uuid: string) => boolean;
  /** Merges an answer. `askedAt` is the time of the request. */
  readonly merge: (states: readonly OriginState[], from: Peer, askedAt: number) => void;
  /** Requests a host's state from the host itself. */
  readonly pull: (uuid: string) => void;
  /** Called when a peer has the same copy of a host's state. `doubted`: the peer's copy may be outdated. */
  readonly onShared: (uuid: string, doubted: boolean) => void;
  /** Called when a peer remembers a later epoch of this host. */
  readonly onLaterEpoch: (epoch: number) => void;
  /** Called for an answer that cannot be understood. */
  readonly onNonsense?: (host: string, reason: string) => void;
  readonly timers: Timers;
  readonly random: Random;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/**
 * Finds what gossip has lost unnoticed. Every few seconds each host compares the versions of its copies with
 * those of a random peer, and with each host that becomes active. Thus a change reaches all hosts after about
 * log2(hosts) rounds, without any load on Serf.
 */
export class AntiEntropy implements Disposable {
  readonly #o: AntiEntropyOptions;
  readonly #comparisons: Counter<"same" | "different" | "failed">;
  #repairs = 0;
  readonly #met = new Map<string, Peer>();
  #meeting: Disposable | undefined;
  #round: Disposable | undefined;
  #lastComparison: number | undefined;

  constructor(options: AntiEntropyOptions) {
    this.#o = options;
    this.#comparisons = options.metrics.counter(
      "virtxd_cluster_comparisons_total",
      "How often this host has compared what it knows with another one, by what they found",
      "result",
      ["same", "different", "failed"],
    );
    options.metrics.total(
      "virtxd_cluster_repairs_total",
      "Host states fetched again because a comparison found missed updates",
      () => this.#repairs,
    );
  }

  /** The time of the last comparison on the clock of the timers, or undefined if there was none. */
  get lastComparison(): number | undefined {
    return this.#lastComparison;
  }

  /** Starts the periodic comparisons. */
  start(): void {
    const { timers, random, peers } = this.#o;
    const pauseMs = () => jittered(ROUND_MS, 0.2, random);
    this.#round = new Job(() => this.#compare(this.#someOf(peers())), { timers, pauseMs }).runIn(pauseMs());
  }

  /** Compares soon with a peer that has just become active. */
  meet(peer: Peer): void {
    const { timers, random } = this.#o;
    this.#met.set(peer.uuid, peer);
    this.#meeting ??= timers.after(jittered(MEETING_MS, 0.5, random), () => inBackground(this.#meetAll()));
  }

  [Symbol.dispose](): void {
    this.#round?.[Symbol.dispose]();
    this.#meeting?.[Symbol.dispose]();
  }

  async #meetAll(): Promise<void> {
    this.#meeting = undefined;
    for (let rest = MEETINGS; rest > 0; rest--) {
      const peer = this.#someOf([...this.#met.values()]);
      if (!peer) break;
      this.#met.delete(peer.uuid);
      await this.#compare(peer);
    }
    this.#met.clear();
  }

  async #compare(peer: Peer | undefined): Promise<void> {
    const { requests, source, timers, log } = this.#o;
    if (!peer || requests.stopped) return;
    try {
      const askedAt = timers.now();
      const theirs = await requests.vector(peer, source.vector().digest);
      if (theirs) await this.#catchUp(peer, theirs, askedAt);
      this.#lastComparison = timers.now();
      this.#comparisons.add(theirs ? "different" : "same");
    } catch (error) {
      this.#comparisons.add("failed");
      if (isInvalid(error)) this.#o.onNonsense?.(peer.uuid, errorMessage(error));
      logFailure(log, "debug", "cannot compare states with a host", error, { host: peer.uuid });
    }
  }

  /** Requests all states of which the peer has a newer copy. */
  async #catchUp(peer: Peer, { origins }: Vector, askedAt: number): Promise<void> {
    const { requests, replicas, merge, timers, onShared } = this.#o;
    const ask = async (wants: readonly Want[]) => {
      const at = timers.now();
      this.#repairs += wants.length;
      merge(await requests.states(peer, wants), peer, at);
    };
    let batch: Want[] = [];
    let vms = 0;
    for (const entry of origins) {
      const want = this.#wantOf(entry, entry.uuid === peer.uuid ? { askedAt } : undefined);
      if (!want) continue;
      if (batch.length > 0 && vms + entry.count > BATCH_VMS) {
        await ask(batch);
        batch = [];
        vms = 0;
      }
      // Only a few VMs will have changed.
      vms += want.since ? 1 : entry.count;
      batch.push(want);
    }
    if (batch.length > 0) await ask(batch);
    for (const { uuid, doubted = false } of origins) {
      if (replicas.missing(uuid)) this.#o.pull(uuid);
      else onShared(uuid, doubted);
    }
  }

  /** What to request of a host's state, given the peer's version of it. */
  #wantOf(entry: Stamp & { readonly uuid: string }, witness: Witness): Want | undefined {
    const { replicas, source, isMember, onLaterEpoch } = this.#o;
    if (entry.uuid === source.uuid) {
      if (compareStamps(entry, source.stamp) > 0) onLaterEpoch(entry.epoch);
      return undefined;
    }
    if (!isMember(entry.uuid) || !replicas.observe(entry.uuid, entry, witness)) return undefined;
    return replicas.backoffMs(entry.uuid) > 0 ? undefined : replicas.missing(entry.uuid);
  }

  #someOf(peers: readonly Peer[]): Peer | undefined {
    return peers[Math.floor(this.#o.random() * peers.length)];
  }
}
