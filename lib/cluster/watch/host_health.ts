// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import type { HostCondition } from "../../model/api.gen.ts";
import { HostState } from "../../model/enums.ts";
import type { HostFault } from "../../model/cluster/host_condition.ts";
import type { Clock } from "../../std/clock.ts";
import type { Random, Timers } from "../../std/timers.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { Members } from "../members/members.ts";
import type { Peer } from "../members/ports.ts";
import type { PeerRequests } from "../replication/peer_requests.ts";
import type { ClockComparison } from "./clock_comparison.ts";
import { Conditions } from "./conditions.ts";
import type { Notices } from "./notices.ts";
import { Watch, type WatchedHost } from "./watch.ts";

/** Dependencies of {@link HostHealth}. */
export interface HostHealthOptions {
  readonly inventory: Inventory;
  readonly self: string;
  /** Does not return hosts that an administrator has removed. */
  readonly members: Pick<Members, "host" | "hosts">;
  readonly requests: Pick<PeerRequests, "probe" | "stopped">;
  readonly notices: Notices;
  readonly clocks: ClockComparison;
  /** Called when this host has to send a different report. */
  readonly onReport: () => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * Which hosts are in order. This host probes some of the others, and sends the result with its own faults as
 * its report. The reports of all hosts together decide what is shown of each.
 */
export class HostHealth implements Disposable {
  readonly #o: HostHealthOptions;
  readonly #conditions: Conditions;
  readonly #watch: Watch;
  /** The hosts that this one did not answer, as of the last report. */
  #accusers = "";

  constructor(options: HostHealthOptions) {
    this.#o = options;
    this.#conditions = new Conditions({
      ...options,
      onChange: (uuid, before, after) => this.#changed(uuid, before, after),
    });
    this.#watch = new Watch({
      ...options,
      hosts: () => this.#watchable(),
      onChange: (unanswered) => this.#conditions.setUnanswered(unanswered),
    });
  }

  /** Starts to probe other hosts. */
  start(): void {
    this.#watch.start();
  }

  /** The report of this host. */
  get report(): HostReport {
    return this.#conditions.report;
  }

  /** The last report of a host, or undefined if it sends none. */
  reportOf(uuid: string): HostReport | undefined {
    return this.#conditions.reportOf(uuid);
  }

  /** What a host lacks, as far as is known. */
  conditionsOf(uuid: string): readonly HostCondition[] {
    return this.#conditions.shown.get(uuid) ?? [];
  }

  /** Whether another host says that this one does not answer. */
  get isAccused(): boolean {
    return this.#conditions.accusers.length > 0;
  }

  /** Whether virtxd on an active host does not answer. */
  isAway(uuid: string): boolean {
    return this.#conditions.isAway(uuid);
  }

  /** Returns those peers whose virtxd answers. */
  answering(peers: readonly Peer[]): readonly Peer[] {
    return this.#conditions.shown.size === 0 ? peers : peers.filter(({ uuid }) => !this.isAway(uuid));
  }

  /** Sets what this host lacks. */
  setFaults(faults: readonly HostFault[]): void {
    this.#conditions.setFaults(faults);
  }

  setProblems(digest: number): void {
    this.#conditions.setProblems(digest);
  }

  /** Processes the report of another host, or undefined if its record has none. */
  receive(uuid: string, report: HostReport | undefined): void {
    if (this.#o.members.host(uuid) === undefined) return;
    this.#conditions.take(uuid, report);
    this.#watch.heard(uuid);
    this.#answerAccusers();
  }

  /** Judges hosts again whose membership has changed. */
  review(changed: Iterable<string>): void {
    this.#conditions.review(changed);
    this.#watch.review();
  }

  /** Deletes what is known of a host. */
  forget(uuid: string): void {
    this.#conditions.forget(uuid);
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    this.#conditions[Symbol.dispose]();
  }

  /** The hosts that can be probed. Those that listen on no port cannot. */
  #watchable(): readonly WatchedHost[] {
    const hosts: WatchedHost[] = [];
    for (const member of this.#o.members.hosts()) {
      const { peer, cstate } = member;
      if (cstate !== HostState.active || peer.closed) continue;
      hosts.push({ uuid: peer.uuid, peer, watches: this.#conditions.watches(member) });
    }
    return hosts;
  }

  /**
   * Sends a report when other hosts say that this one does not answer, so that they probe it again at once.
   */
  #answerAccusers(): void {
    const { accusers } = this.#conditions;
    if (accusers.join() === this.#accusers) return;
    this.#accusers = accusers.join();
    this.#o.notices.accused(accusers);
    this.#o.onReport();
  }

  #changed(uuid: string, before: readonly HostCondition[], after: readonly HostCondition[]): void {
    const { self, inventory, members, notices } = this.#o;
    // When its virtxd is back, the known state of its VMs stays outdated until the host confirms it. The
    // prototype cannot.
    const peer = members.host(uuid)?.peer;
    if (peer && !peer.prototype && this.isAway(uuid)) inventory.markStale(uuid);
    notices.changed(uuid, before, after);
    notices.others([...this.#conditions.shown].filter(([other]) => other !== self));
    this.#watch.review();
  }
}
