// SPDX-License-Identifier: GPL-2.0-or-later
import type { Incarnation } from "../../../../model/cluster/ha_record.ts";
import type { HaHostStatus, Proof } from "../status.ts";
import { mayHold } from "../../../../model/lease.ts";
import { msg } from "../../../../model/message.ts";
import type { Timers } from "./timers.ts";
import type { HostView, Observation } from "./types.ts";

/**
 * A dead lease counts when two steps have seen it, so far apart. The sanlock of a host that was frozen calls
 * all others dead, until it notices a moment later that its own lease has run out. Nothing has to be
 * confirmed if this host has watched the lockspace itself, and has seen the same.
 */
export const CONFIRM_MS = 1_000;

/** Completes "host virt2 is dead: …". */
export const PROOF_TEXTS: Readonly<Record<Proof, string>> = {
  lease: "lease expired",
  rejoined: "rejoined the lockspace",
  fence: "powered off, confirmed by its fence device",
  administrator: "powered off, confirmed by an administrator",
};

/** Judges the hosts of one observation. */
export class Hosts {
  /** The hosts that may be given a VM. */
  readonly takers: string[] = [];
  readonly #o: Observation;
  readonly #timers: Timers;
  readonly #byUuid = new Map<string, HostView>();
  /** The hosts whose leases have surely ended. */
  readonly #ended = new Set<string>();
  /** The hosts that have renewed their leases since this one joined the lockspace. */
  readonly #seen = new Set<string>();

  constructor(observation: Observation, timers: Timers) {
    this.#o = observation;
    this.#timers = timers;
    const { self, member } = observation;
    for (const view of observation.hosts) {
      // What sanlock says of others is only true while it renews its own lease.
      const own = member && view.uuid === self && { state: "live", generation: member.generation } as const;
      const host = { ...view, lease: own || (member && view.lease) };
      const { uuid, lease } = host;
      this.#byUuid.set(uuid, host);
      const seen = `seen ${uuid} ${member?.generation}`;
      if (lease?.state === "live" || timers.held(seen)) {
        timers.since(seen);
        this.#seen.add(uuid);
      }
      if (lease !== undefined && !mayHold(lease)) {
        const since = timers.since(`ended ${uuid} ${lease.generation}`);
        if (view.isSilent || !timers.isBefore(since + CONFIRM_MS)) this.#ended.add(uuid);
      }
      if (this.#refusal(host) === undefined) this.takers.push(uuid);
    }
  }

  name(uuid: string): string {
    return this.#byUuid.get(uuid)?.name ?? uuid;
  }

  /** What proves that no guest with leases of this incarnation executes any more. Serf proves nothing. */
  proofAgainst({ host, hostGeneration }: Incarnation): Proof | undefined {
    const { lease, testimony } = this.#byUuid.get(host) ?? {};
    if (testimony !== undefined && testimony.hostGeneration >= hostGeneration) return testimony.proof;
    if (lease === undefined || lease.generation < hostGeneration) return undefined;
    if (lease.generation > hostGeneration) return "rejoined";
    return this.#ended.has(host) ? "lease" : undefined;
  }

  /** The same for the latest incarnation of a host. */
  proofOf(host: string): Proof | undefined {
    return this.proofAgainst({ host, hostGeneration: this.#byUuid.get(host)?.lease?.generation ?? 0 });
  }

  /** Whether guests of an incarnation may execute without their leases, on this host's promise. */
  mayHoldGuests(incarnation: Incarnation): boolean {
    const proof = this.proofAgainst(incarnation);
    if (proof === "fence" || proof === "administrator") return false;
    return incarnation.host !== this.#o.self && !this.#byUuid.get(incarnation.host)?.holdsNoGuests;
  }

  /** Whether a host renews its lease. */
  isLive(host: string): boolean {
    return this.#byUuid.get(host)?.lease?.state === "live" && this.proofOf(host) === undefined;
  }

  isInMaintenance(host: string): boolean {
    return this.#byUuid.get(host)?.isInMaintenance ?? false;
  }

  isShuttingDown(host: string): boolean {
    return this.#byUuid.get(host)?.isShuttingDown ?? false;
  }

  /** Whether a host has been live at any time since this one joined the lockspace. */
  wasSeen(host: string): boolean {
    return this.#seen.has(host);
  }

  /** Whether the network separates this host from most of the hosts that live. */
  get isInMinority(): boolean {
    const live = [...this.#byUuid.values()].filter(({ uuid }) => this.isLive(uuid));
    return 2 * live.filter(({ serf }) => serf === "alive").length < live.length;
  }

  /** Why each host that is not among the {@link takers} gets no VM. */
  refusals(): Map<string, string> {
    const all = [...this.#byUuid.values()].map((host) => [host.uuid, this.#refusal(host)] as const);
    return new Map(all.flatMap(([uuid, why]) => why === undefined ? [] : [[uuid, why]]));
  }

  #refusal({ uuid, serf, unable, isInMaintenance }: HostView): string | undefined {
    if (isInMaintenance) return "it is in maintenance";
    if (this.isShuttingDown(uuid)) return "it is shutting down";
    if (!this.isLive(uuid)) return "it is not renewing its lease";
    return serf === "alive" ? unable : "it does not answer";
  }

  /** What people are told of a host. No decision depends on it. */
  verdict(uuid: string): Omit<HaHostStatus, "since"> {
    const { serf, lease, unable, isInMaintenance } = this.#byUuid.get(uuid) ?? {};
    const proof = this.proofOf(uuid);
    if (isInMaintenance && (proof !== undefined || (serf === "alive" && lease?.state !== "failing"))) {
      return { state: "maintenance", why: "no VMs are placed on it", ...proof && { proof } };
    }
    if (proof !== undefined) {
      const state = proof === "fence" ? "fenced" : serf === "left" ? "gone" : "dead";
      return { state, proof, why: PROOF_TEXTS[proof] };
    }
    if (lease?.state === "live") {
      if (serf === "alive") return { state: "active", why: unable ?? "online, lease valid" };
      const next = { what: "its VMs stay as long as it renews its lease" };
      return { state: "isolated", why: "unreachable, lease still valid", next };
    }
    if (lease !== undefined && lease.state !== "unknown") {
      const since = this.#timers.since(`failing ${uuid} ${lease.generation}`);
      const at = since + 1000 * this.#o.timing.fireTimeoutS + CONFIRM_MS;
      const why = serf === "alive"
        ? "online, but not renewing its lease; it may have lost the storage"
        : "unreachable, and not renewing its lease";
      return { state: "suspect", why, next: { what: "its lease expires", at } };
    }
    if (uuid === this.#o.self) {
      return { state: "suspect", why: "it is not in the lockspace, or cannot read the storage" };
    }
    if (serf === "alive") return { state: "active", why: unable ?? "online, lease unknown" };
    if (serf === "left") return { state: "gone", why: "it has left the cluster" };
    const next = { what: msg`its VMs wait for its lease to expire, or for [virtx host confirm-dead]` };
    return { state: "suspect", why: "unreachable, lease unknown", next };
  }
}
