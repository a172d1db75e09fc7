// SPDX-License-Identifier: GPL-2.0-or-later
import { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Metrics } from "../diagnostics/metrics.ts";
import type { HostCondition } from "../model/api.gen.ts";
import { enumName, HostState } from "../model/enums.ts";
import type { HostFault } from "../model/cluster/host_condition.ts";
import type { ToldStorage } from "../model/storage/told_storage.ts";
import type { Seal } from "../pki/seal.ts";
import type { Clock } from "../std/clock.ts";
import type { Random, Timers } from "../std/timers.ts";
import type { OriginState, Vector, Want } from "../wire/origins.ts";
import type { VmEvent } from "../wire/records.ts";
import { Broadcaster } from "./gossip/broadcaster.ts";
import { Budget } from "./gossip/budget.ts";
import { Gossip } from "./gossip/gossip.ts";
import { PrototypeHosts } from "./gossip/prototype_hosts.ts";
import { Receiver } from "./gossip/receiver.ts";
import { Renewal } from "./gossip/renewal.ts";
import { SealedRecords } from "./gossip/sealed_records.ts";
import { PrototypeRebroadcast } from "./gossip/prototype_rebroadcast.ts";
import type { Inventory } from "./inventory/inventory.ts";
import {
  type HostMember,
  type MemberChange,
  Members,
  type Standing,
  toldStorages,
} from "./members/members.ts";
import { Membership } from "./members/membership.ts";
import type { Member, Peer, PeerPort, SerfPort } from "./members/ports.ts";
import { LocalOrigin } from "./replication/local_origin.ts";
import { PeerRequests } from "./replication/peer_requests.ts";
import { Replication } from "./replication/replication.ts";
import { UntoldHosts, untoldReason } from "./replication/untold_hosts.ts";
import { ClockComparison } from "./watch/clock_comparison.ts";
import { HostHealth } from "./watch/host_health.ts";
import { Notices } from "./watch/notices.ts";
import { PeerComplaints } from "./watch/peer_complaints.ts";
import { StorageComparison } from "./watch/storage_comparison.ts";

/**
 * How long a host that has started waits for the others to send their VMs. Then it continues without them.
 */
const CATCHING_UP_MS = 10_000;

/** Dependencies of {@link Cluster}. */
export interface ClusterOptions {
  /** Undefined if this host is alone. */
  readonly serf: SerfPort | undefined;
  readonly peers: PeerPort;
  /** Contains the VMs of this host, which its monitor keeps current. */
  readonly inventory: Inventory;
  /** The UUID of this host. */
  readonly self: string;
  /** The port of this host's API, for the other hosts. */
  readonly apiPort: number;
  /** Signs this host's records, and checks the others'. Undefined if this host is not secured. */
  readonly seal?: Seal | undefined;
  /** The port where this host serves others by mutual TLS. Undefined if it is not secured. */
  readonly hostPort?: number | undefined;
  /** The version of virtxd. */
  readonly version: string;
  /** Greater than the epoch of each earlier start, as far as that is known. */
  readonly epoch: number;
  /**
   * Called if other hosts remember a later epoch. This host takes the one after it, which has to be stored.
   */
  readonly onEpoch: (epoch: number) => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Logger;
  /** For faults in the communication with other hosts. */
  readonly health?: Health | undefined;
  readonly metrics?: Metrics | undefined;
}

/**
 * This host as a part of the cluster. It sends its changes to the others, and keeps the inventory current
 * with theirs. Serf knows which hosts are alive and broadcasts changes. What it loses is requested over HTTP.
 */
export class Cluster implements Disposable {
  readonly #o: ClusterOptions;
  readonly #members: Members;
  readonly #membership: Membership;
  readonly #gossip: Gossip;
  readonly #receiver: Receiver;
  readonly #prototypes: PrototypeHosts;
  readonly #rebroadcast: PrototypeRebroadcast;
  readonly #replication: Replication;
  readonly #untold: UntoldHosts;
  readonly #health: HostHealth;
  readonly #storages: StorageComparison;
  readonly #notices: Notices;
  readonly #complaints: PeerComplaints;
  readonly #held = new DisposableStack();
  /** The other active hosts that can be asked. */
  #peers: readonly Peer[] = [];
  /** Hosts that an administrator has removed, although Serf remembers them. */
  readonly #dismissed = new Set<string>();
  /** The faults of this host, except for a lost Serf. */
  #faults: readonly HostFault[] = [];

  constructor(options: ClusterOptions) {
    this.#o = options;
    const { serf, inventory, clock, timers, log, self, health = new Health(), metrics = new Metrics() } =
      options;
    inventory.setSource(self, "own");
    const members = this.#members = new Members(log);
    const alive = () => members.alive;
    const nameOf = (uuid: string | undefined) =>
      uuid === undefined ? undefined : members.host(uuid)?.peer.name;
    const isKnown = (uuid: string) => this.#isKnown(uuid);
    const complaints = this.#complaints = this.#held.use(new PeerComplaints({ health, log, timers }));
    const notices = this.#notices = new Notices({ health, log, nameOf: (uuid) => nameOf(uuid) ?? uuid });
    this.#storages = new StorageComparison(health, log);
    const requests = this.#held.use(new PeerRequests({ port: options.peers, timers }));

    const hostHealth = this.#health = this.#held.use(
      new HostHealth({
        ...options,
        members: {
          host: (uuid) => isKnown(uuid) ? members.host(uuid) : undefined,
          hosts: () => members.hosts(),
        },
        requests,
        notices,
        clocks: new ClockComparison({ health, metrics, log }),
        onReport: () => this.#gossip.reportChanged(),
      }),
    );
    const report = () => hostHealth.report;
    const isAway = (uuid: string) => hostHealth.isAway(uuid);

    const broadcaster = new Broadcaster({ serf, health, log });
    const broadcast = (name: string, payload: Uint8Array) => broadcaster.send(name, payload);
    const budget = new Budget({ timers, members: alive });
    const origin = this.#held.use(
      new LocalOrigin({ ...options, report, onPending: () => this.#gossip.vmChanged() }),
    );
    this.#gossip = this.#held.use(
      new Gossip({
        ...options,
        origin,
        budget,
        report,
        members: alive,
        broadcast,
        onUnsent: (reason) => broadcaster.reportFailure(reason),
      }),
    );
    this.#rebroadcast = this.#held.use(new PrototypeRebroadcast({ ...options, members: alive, broadcast }));
    this.#prototypes = this.#held.use(new PrototypeHosts({ inventory, timers, clock }));
    const renewal = new Renewal({
      ...options,
      origin,
      isContested: () => members.isContested(self),
      onEpoch: (epoch) => {
        options.onEpoch(epoch);
        this.#gossip.announce();
      },
      onImpossible: (epoch) => complaints.epoch(epoch),
    });
    const onLaterEpoch = (epoch: number) => renewal.exceed(epoch);

    // The monitor has read this host before, and samples it again only later.
    if (inventory.host(self)) inventory.confirm(self, clock());
    this.#held.use(inventory.watch({
      host: (uuid) => {
        if (uuid === self) inventory.confirm(self, clock());
      },
    }));
    this.#replication = this.#held.use(
      new Replication({
        ...options,
        metrics,
        origin,
        requests,
        peers: () => hostHealth.answering(this.#peers),
        isKnown,
        isAway,
        reportOf: (uuid) => hostHealth.reportOf(uuid),
        onReport: (uuid, told) => hostHealth.receive(uuid, told),
        onLaterEpoch,
        onNonsense: (uuid, reason) => complaints.answer(nameOf(uuid), reason),
        onContradiction: (uuid) => complaints.contradiction(nameOf(uuid)),
      }),
    );
    const { replicas } = this.#replication;
    const prototypes = this.#prototypes;
    this.#untold = new UntoldHosts({ self, inventory, members, replicas, prototypes, isAway, timers });
    const { seal } = options;
    this.#receiver = new Receiver({
      clock,
      metrics,
      origin,
      sealed: seal && new SealedRecords({
        seal,
        ask: (uuid) => this.catchUp(uuid),
        onForged: (uuid) => complaints.forged(nameOf(uuid)),
        timers,
      }),
      member: (uuid) => members.host(uuid),
      isDismissed: (uuid) => this.#dismissed.has(uuid),
      budget,
      replicas,
      prototypes,
      onLaterEpoch,
      onNonsense: (uuid, reason) => complaints.record(nameOf(uuid), reason),
    });
    this.#membership = this.#held.use(
      new Membership({
        ...options,
        members,
        onMembers: (changes) => this.#takeChanges(changes),
        onRecord: (name, payload) => this.#receiver.receive(name, payload),
        onConnection: () => this.#connectionChanged(),
        onDefect: (kind, reason) => complaints.event(kind, reason),
      }),
    );
  }

  /**
   * Joins the cluster until disposed. This host broadcasts only while its {@link standing} is "host".
   * @throws {VirtxError} the errors of the agent
   */
  async start(): Promise<void> {
    await this.#membership.join();
    if (this.#o.serf === undefined) return;
    this.#speak();
    this.#replication.start();
    this.#health.start();
  }

  /** How the other hosts see this machine. */
  get standing(): Standing {
    return this.#membership.standing;
  }

  /** Announces how the other hosts are to see this machine, now or when it joins. */
  async stand(standing: Standing): Promise<void> {
    if (this.standing === standing) return;
    await this.#membership.stand(standing);
    this.#speak();
  }

  /**
   * Returns another live machine that announces this host's UUID, or undefined if Serf knows none.
   * @throws {VirtxError} kind unavailable, if the agent does not answer; never after this host has joined
   */
  async twin(): Promise<Member | undefined> {
    return await this.#membership.twin();
  }

  /** Whether the hosts of the cluster are known: this host has joined, or is alone. */
  get joined(): boolean {
    return this.#o.serf === undefined || this.#membership.joinedAt !== undefined;
  }

  /** The address and the state of a host. Undefined if Serf does not know it. */
  member(uuid: string): HostMember | undefined {
    return this.#members.host(uuid);
  }

  /** All hosts that Serf knows, including this one. */
  hosts(): Iterable<HostMember> {
    return this.#members.hosts();
  }

  /** Whether another host has sent all of its VMs, and has been a member ever since. */
  hasTold(uuid: string): boolean {
    return this.#replication.replicas.hasTold(uuid) || this.#prototypes.hasTold(uuid);
  }

  /**
   * Removes a host and its VMs on behalf of an administrator, until it is active again. Active hosts stay.
   */
  dismiss(uuid: string): void {
    if (uuid === this.#o.self || this.#members.host(uuid)?.cstate === HostState.active) return;
    this.#dismissed.add(uuid);
    this.#forget(uuid);
    this.#o.inventory.removeHost(uuid);
  }

  /**
   * The storages of the other hosts, active or not, as far as they announce them.
   * @throws VirtxError `unavailable` if the agent does not answer
   */
  async toldStorages(): Promise<readonly ToldStorage[]> {
    const { serf, self } = this.#o;
    return serf ? toldStorages(await serf.members(), self) : [];
  }

  /** Announces the storage of this host, now or when it joins. Undefined if it is not known. */
  async tellStorage(id: string | undefined): Promise<void> {
    if (this.#membership.storage === id) return;
    const told = this.#membership.tellStorage(id);
    this.#compareStorages();
    await told;
  }

  /** See {@link Membership.tellCredentials}. */
  async tellCredentials(told: Pick<Peer, "isSigner" | "expired">): Promise<void> {
    await this.#membership.tellCredentials(told);
  }

  /** Announces what this host lacks. Whether Serf is away is determined here. */
  tellFaults(faults: readonly HostFault[]): void {
    this.#faults = faults;
    this.#health.setFaults(this.staleSince === undefined ? faults : [...faults, "serf"]);
  }

  /** Announces the digest of this host's problems. */
  tellProblems(digest: number): void {
    this.#health.setProblems(digest);
  }

  /** The digest that a host has announced, if any. */
  problemsDigestOf(uuid: string): number | undefined {
    return this.#health.reportOf(uuid)?.problems;
  }

  /** What a host lacks, as far as is known. */
  conditionsOf(uuid: string): readonly HostCondition[] {
    return this.#health.conditionsOf(uuid);
  }

  /** Whether another host says that this one does not answer, as for a moment after a restart. */
  get isAccused(): boolean {
    return this.#health.isAccused;
  }

  /** When the connection to Serf was lost, in UTC milliseconds. Undefined while connected. */
  get staleSince(): number | undefined {
    return this.#membership.staleSince;
  }

  /**
   * Whether this host has joined and knows the VMs of all active hosts, or has waited long enough for them.
   */
  get caughtUp(): boolean {
    if (!this.#o.serf) return true;
    const { joinedAt } = this.#membership;
    if (joinedAt === undefined) return false;
    return this.#o.timers.now() - joinedAt > CATCHING_UP_MS || this.untold.length === 0;
  }

  /**
   * The names of the active hosts whose VMs are not known here: one of the two has just started, or was away.
   */
  get untold(): readonly string[] {
    return this.#untold.names;
  }

  /** Why this host cannot be sure that a VM does not exist. Undefined if it can. */
  get unsure(): string | undefined {
    if (!this.#o.serf) return undefined;
    if (!this.joined) return "virtxd on this host has not joined the cluster yet";
    if (this.staleSince !== undefined) {
      return "Serf is unreachable on this host, so the state of other hosts is uncertain";
    }
    return this.untold.length === 0 ? undefined : untoldReason(this.untold);
  }

  /**
   * The versions of all states that this host has. Undefined if their digest is `known`, that of the asking
   * peer.
   */
  vector(known: string): Vector | undefined {
    return this.#replication.vector(known);
  }

  /**
   * The requested states, without those that this host does not know. Its own includes the latest changes.
   */
  states(wants: readonly Want[]): readonly OriginState[] {
    if (wants.some(({ uuid }) => uuid === this.#o.self)) this.#gossip.flush();
    return this.#replication.states(wants);
  }

  /**
   * Requests the latest state of a host, so that its last changes are visible here at once. Never fails, and
   * takes 8 seconds at most. Changes that cannot be requested, such as those of the prototype, arrive by
   * gossip.
   */
  async catchUp(uuid: string): Promise<void> {
    const member = this.#members.host(uuid);
    if (uuid === this.#o.self || member?.cstate !== HostState.active || member.peer.prototype) return;
    await this.#replication.catchUp(member.peer);
  }

  /**
   * Processes an event on behalf of a prototype host that will only report it later. Ignored for other hosts.
   */
  receiveFor(event: VmEvent): void {
    if (!this.#members.host(event.host)?.peer.prototype) return;
    this.#prototypes.receive({ kind: "event", event, origin: undefined });
  }

  /** Stops communicating with other hosts. The agent stays a member. */
  [Symbol.dispose](): void {
    this.#held.dispose();
  }

  /** Starts or pauses broadcasts: this machine only broadcasts while it counts as a host. */
  #speak(): void {
    if (this.#membership.joinedAt === undefined) return;
    if (this.standing === "host") this.#gossip.start();
    else this.#gossip.pause();
  }

  #compareStorages(): void {
    const { inventory, self } = this.#o;
    const here = { host: inventory.host(self)?.def.name ?? self, id: this.#membership.storage };
    const others = [...this.#members.hosts()].filter(({ peer }) => peer.uuid !== self);
    this.#storages.compare(
      here,
      others.flatMap(({ peer: { name, storage }, cstate }) =>
        cstate === HostState.active && storage !== undefined ? [{ host: name, id: storage }] : []
      ),
    );
  }

  /** The connection to Serf was lost, or is restored. */
  #connectionChanged(): void {
    const isAway = this.staleSince !== undefined;
    this.#notices.serf(isAway);
    this.tellFaults(this.#faults);
    if (isAway) this.#gossip.pause();
    else this.#speak();
  }

  #isKnown(uuid: string): boolean {
    return this.#members.host(uuid) !== undefined && !this.#dismissed.has(uuid);
  }

  /** Deletes what a host has sent. */
  #forget(uuid: string): void {
    this.#replication.replicas.forget(uuid);
    this.#prototypes.forget(uuid);
    this.#health.forget(uuid);
  }

  #takeChanges(changes: readonly MemberChange[]): void {
    const { inventory, self, log } = this.#o;
    this.#untold.reset();
    this.#compareStorages();
    this.#notices.twins([...this.#members.twins()].filter(({ name }) => name !== this.#membership.ownName));
    this.#peers = [...this.#members.hosts()]
      .filter(({ peer, cstate }) => cstate === HostState.active && !peer.prototype && peer.uuid !== self)
      .map(({ peer }) => peer);
    for (const { uuid, before, after } of changes) {
      if (uuid === self) continue;
      const name = (after ?? before)?.peer.name;
      log.info("a host has changed", {
        host: uuid,
        name,
        before: stateName(before),
        after: stateName(after),
      });
      if (after?.cstate === HostState.active) this.#dismissed.delete(uuid);
      if (this.#dismissed.has(uuid)) continue;
      if (after) inventory.setSource(uuid, after.peer.prototype ? "prototype" : "host");
      else this.#forget(uuid); // its VMs stay, see KnownHosts
      inventory.setHostState(uuid, after?.cstate ?? HostState.failed);
      const known = inventory.host(uuid);
      if (known) inventory.putHost(known); // shows the new state in lists, and tells watchers
      if (!after) continue;
      const isBack = after.cstate === HostState.active && before?.cstate !== HostState.active;
      if (isBack && after.peer.prototype) {
        this.#prototypes.meet(uuid);
        inventory.clearStale(uuid); // it repeats everything, but never confirms
      } else if (isBack) this.#replication.meet(after.peer);
    }
    if (changes.length > 0) this.#health.review(changes.map(({ uuid }) => uuid));
    const prototypes = [...this.#members.hosts()].filter(({ peer, cstate }) =>
      peer.prototype && cstate === HostState.active && peer.uuid !== self
    );
    for (const { peer } of prototypes) this.#prototypes.sweep(peer.uuid);
    this.#rebroadcast.active = prototypes.length > 0;
  }

  /** Reports an answer of a host that this one cannot understand. */
  misunderstood(peer: Peer, reason: string): void {
    this.#complaints.answer(peer.name, reason);
  }
}

function stateName(member: HostMember | undefined): string | undefined {
  return member && enumName(HostState, member.cstate);
}
