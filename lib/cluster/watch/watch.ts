// SPDX-License-Identifier: GPL-2.0-or-later
import { Job } from "../../std/regularly.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Peer } from "../members/ports.ts";
import type { PeerRequests } from "../replication/peer_requests.ts";
import type { Clock } from "../../std/clock.ts";
import type { ClockComparison } from "./clock_comparison.ts";
import { type RingPlace, watchedBy } from "./ring.ts";
import { jittered, type Random, type Timers } from "../../std/timers.ts";

/** The time between two probes of a host. */
const PROBE_MS = 5_000;
/** The timeout of a probe. */
const PROBE_TIMEOUT_MS = 3_000;
/**
 * The delay after a failed probe. Only the second failure in a row counts, because virtxd may be restarting.
 */
const RETRY_MS = 2_000;
const FAILURES = 2;
/**
 * If a timeout fires this much too late, this host itself was blocked, and the result says nothing about the
 * other one.
 */
const HELD_UP_MS = 1_000;

/** A host that can be probed. */
export interface WatchedHost extends RingPlace {
  readonly peer: Peer;
}

/** Dependencies of a {@link Watch}. */
export interface WatchOptions {
  readonly self: string;
  /** The hosts that are active according to Serf. */
  readonly hosts: () => readonly WatchedHost[];
  readonly requests: Pick<PeerRequests, "probe" | "stopped">;
  /** Called when the set of hosts that do not answer has changed. */
  readonly onChange: (unanswered: readonly string[]) => void;
  /** Gets the times that the hosts answer with. */
  readonly clocks: Pick<ClockComparison, "compare" | "forget">;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Logger;
}

interface Target {
  readonly peer: Peer;
  failures: number;
  readonly next: Job;
  isAsked: boolean;
}

/** Probes some of the other hosts periodically, because Serf only knows that their agents are alive. */
export class Watch implements Disposable {
  readonly #o: WatchOptions;
  readonly #targets = new Map<string, Target>();
  #started = false;

  constructor(options: WatchOptions) {
    this.#o = options;
  }

  /** Starts to probe. */
  start(): void {
    this.#started = true;
    this.review();
  }

  /** Determines anew which hosts to probe, after members have changed. */
  review(): void {
    if (!this.#started) return;
    const hosts = new Map(this.#o.hosts().map((host) => [host.peer.uuid, host]));
    const watched = new Set(watchedBy(this.#o.self, hosts.values()));
    let isChanged = false;
    for (const [uuid, { peer, failures, next }] of this.#targets) {
      const now = watched.has(uuid) ? hosts.get(uuid)?.peer : undefined;
      if (now?.address === peer.address && now.port === peer.port) continue;
      next[Symbol.dispose]();
      this.#targets.delete(uuid);
      this.#o.clocks.forget(uuid);
      isChanged ||= failures >= FAILURES;
    }
    for (const uuid of watched) {
      const peer = hosts.get(uuid)?.peer;
      if (!peer || this.#targets.has(uuid)) continue;
      const target: Target = {
        peer,
        failures: 0,
        next: new Job(() => this.#probe(target), { timers: this.#o.timers }),
        isAsked: false,
      };
      this.#targets.set(uuid, target);
      target.next.runIn(PROBE_MS * this.#o.random());
    }
    if (isChanged) this.#tell();
  }

  /** Probes a host at once if it did not answer before and has now sent something. */
  heard(uuid: string): void {
    const target = this.#targets.get(uuid);
    if (target && target.failures > 0 && !target.isAsked) target.next.run();
  }

  [Symbol.dispose](): void {
    this.#started = false;
    for (const { next } of this.#targets.values()) next[Symbol.dispose]();
    this.#targets.clear();
  }

  async #probe(target: Target): Promise<void> {
    const { requests, clocks, clock, timers, random, log } = this.#o;
    const { peer } = target;
    const before = target.failures;
    const askedAt = timers.now();
    const asked = clock();
    let told: number | undefined;
    target.isAsked = true;
    try {
      told = await requests.probe(peer, PROBE_TIMEOUT_MS);
      target.failures = 0;
    } catch (error) {
      logFailure(log, "debug", "a host does not answer", error, { host: peer.uuid });
      const isHeldUp = timers.now() - askedAt > PROBE_TIMEOUT_MS + HELD_UP_MS;
      if (!isHeldUp) target.failures++;
    }
    target.isAsked = false;
    if (requests.stopped || this.#targets.get(peer.uuid) !== target) return;
    const isDoubtful = target.failures > 0 && target.failures < FAILURES;
    if (told !== undefined) clocks.compare(peer, { asked, told, answered: clock() });
    else if (!isDoubtful) clocks.forget(peer.uuid);
    target.next.runIn(jittered(isDoubtful ? RETRY_MS : PROBE_MS, 0.1, random));
    if ((before >= FAILURES) !== (target.failures >= FAILURES)) this.#tell();
  }

  #tell(): void {
    const unanswered: string[] = [];
    for (const [uuid, { failures }] of this.#targets) if (failures >= FAILURES) unanswered.push(uuid);
    this.#o.onChange(unanswered.sort());
  }
}
