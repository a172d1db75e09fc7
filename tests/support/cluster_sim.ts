// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Cluster } from "../../lib/cluster/cluster.ts";
import { parse } from "../../lib/wire/check.ts";
import { parseStates, parseVector, WantsSchema } from "../../lib/wire/origins.ts";
import { Inventory } from "../../lib/cluster/inventory/inventory.ts";
import type { Peer, PeerPort } from "../../lib/cluster/members/ports.ts";
import { inBackground } from "../../lib/std/background.ts";
import { HostState, Runstate } from "../../lib/model/enums.ts";
import type { CurrentCredentials } from "../../lib/pki/current_credentials.ts";
import { Seal } from "../../lib/pki/seal.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { Health } from "../../lib/diagnostics/health.ts";
import { type Logger, silentLogger } from "../../lib/diagnostics/log.ts";
import type { VmInfo } from "../../lib/model/vm.ts";
import { KnownHosts } from "../../lib/vm/ownership/known_hosts.ts";
import { Job } from "../../lib/std/regularly.ts";
import { SimStorage } from "./cluster_storage.ts";
import { type SimAgent, type SimNetwork, SimSerf } from "./cluster_serf.ts";
import { seededRandom, VirtualTime } from "./virtual_time.ts";
import { hostEntry, numberedUuid, vmInfo } from "./vm_info.ts";

/** The clock time at which virtual time begins. */
const BEGINNING = Date.UTC(2026, 0, 1);
const HTTP_MS = 3;
const HTTP_TIMEOUT_MS = 3000;
/** The longest pause between two readings of the shared storage. */
const LOOK_MS = 10_000;

/** The size of the simulated cluster, and its faults. */
export interface SimOptions {
  readonly hosts: number;
  readonly vmsPerHost: number;
  readonly seed?: number;
  /** Whether exchanged data is converted to JSON and validated. Off if only speed matters. */
  readonly wire?: boolean;
  readonly log?: Logger;
  /** The credentials of each host. Without them, the cluster is not secured. */
  readonly credentials?: readonly CurrentCredentials[];
  /** Whether the hosts share a storage, from which they list the hosts that are away, and their VMs. */
  readonly hasStorage?: boolean;
}

/** Many hosts in one process: real Clusters and Inventories on simulated Serf agents, network and time. */
export class ClusterSim implements Disposable {
  readonly time = new VirtualTime();
  readonly hosts: SimHost[] = [];
  readonly serf: SimSerf;
  readonly random: () => number;
  readonly options: SimOptions;
  /** The numbers of requests over HTTP, and of VMs in the answers. */
  readonly http = { vectors: 0, states: 0, vms: 0, probes: 0 };
  /** The UUIDs of reachable hosts that run the prototype. */
  readonly prototypes = new Set<string>();
  readonly network: SimNetwork & { up: (from: number, to: number) => boolean };
  /** The share of requests that are answered, but whose answer is lost. */
  lostAnswers = 0;
  readonly storage = new SimStorage(
    this.time,
    () => new Map(this.hosts.map(({ uuid, vms }) => [uuid, [...vms.keys()]])),
  );

  constructor(options: SimOptions) {
    this.options = options;
    this.random = seededRandom(options.seed ?? 1);
    this.network = { up: () => true, loss: 0 };
    this.serf = new SimSerf({ time: this.time, random: this.random, network: this.network });
    for (let number = 0; number < options.hosts; number++) this.add();
  }

  /** Starts all hosts and waits until they know each other. */
  async start(): Promise<void> {
    for (const host of this.hosts) host.start();
    const ms = await this.time.until(() => this.agrees(), 60_000, 500);
    assert.notEqual(ms, undefined, "the cluster does not come together");
  }

  /** The time on a correct clock. */
  clock(): number {
    return BEGINNING + Math.round(this.time.now());
  }

  /** Adds a host without starting it. */
  add(): SimHost {
    const host = new SimHost(this, this.hosts.length);
    this.hosts.push(host);
    return host;
  }

  /** Restricts packets to each group. Hosts that are in none are isolated. */
  partition(...groups: readonly (readonly SimHost[])[]): void {
    const groupOf = new Map(groups.flatMap((group, at) => group.map((host) => [host.number, at] as const)));
    this.network.up = (from, to) =>
      from === to || (groupOf.has(from) && groupOf.get(from) === groupOf.get(to));
    this.serf.networkChanged();
  }

  /** Blocks all packets from one host to another, but not in the other direction. */
  blockOneWay(from: SimHost, to: SimHost): void {
    this.network.up = (a, b) => !(a === from.number && b === to.number);
    this.serf.networkChanged();
  }

  heal(): void {
    this.network.up = () => true;
    this.serf.networkChanged();
  }

  /** Whether all running hosts show exactly the VMs that all running hosts have. */
  agrees(hosts: readonly SimHost[] = this.hosts.filter((host) => host.running)): boolean {
    return this.disagreement(hosts) === undefined;
  }

  /** Describes the first difference between what a host shows and what it should, if there is one. */
  disagreement(hosts: readonly SimHost[] = this.hosts.filter((host) => host.running)): string | undefined {
    for (const observer of hosts) {
      for (const subject of hosts) {
        const where = `${observer.name} of ${subject.name}`;
        const entry = observer.inventory.host(subject.uuid);
        if (entry?.cstate !== HostState.active) return `${where}: cstate ${entry?.cstate}`;
        if (entry.conditions) return `${where}: ${JSON.stringify(entry.conditions)}`;
        const claims = observer.inventory.claimsOf(subject.uuid);
        if (claims.size !== subject.vms.size) return `${where}: ${claims.size} VMs`;
        for (const vm of subject.vms.values()) {
          const claim = claims.get(vm.uuid);
          if (
            !claim || claim.runstate !== vm.runstate || claim.ts !== vm.ts || claim.name !== vm.name
          ) return `${where}: ${vm.name} is ${JSON.stringify(claim)}`;
        }
      }
    }
    return undefined;
  }

  /** Returns what a host shows of each VM as text, to compare hosts. */
  shownBy(host: SimHost): string {
    return Array.from(host.inventory.vms(), (vm) => JSON.stringify(vm)).sort().join("\n");
  }

  [Symbol.dispose](): void {
    for (const host of this.hosts) host.stop();
  }
}

/** A host of the simulation. `vms` contains its own VMs, its inventory those that it knows. */
export class SimHost {
  readonly number: number;
  readonly name: string;
  readonly uuid: string;
  readonly agent: SimAgent;
  readonly vms = new Map<string, VmInfo>();
  readonly #sim: ClusterSim;
  inventory = new Inventory();
  health = new Health();
  cluster: Cluster | undefined;
  /** Undefined without a shared storage. */
  knownHosts: KnownHosts | undefined;
  readonly credentials: CurrentCredentials | undefined;
  /** The error of its clock. */
  skewMs = 0;
  #epoch = 0;
  #vmNumber = 0;
  #sampling: Disposable | undefined;
  #looking: Disposable | undefined;

  constructor(sim: ClusterSim, number: number) {
    this.#sim = sim;
    this.number = number;
    this.name = `virt${number + 1}`;
    this.uuid = numberedUuid(1_000_000 + number);
    this.agent = sim.serf.join(this.name);
    this.credentials = sim.options.credentials?.[number];
    for (let vm = 0; vm < sim.options.vmsPerHost; vm++) this.#define(Runstate.running);
  }

  get running(): boolean {
    return this.cluster !== undefined;
  }

  /** Returns the time of its clock. */
  clock(): number {
    return this.#sim.clock() + this.skewMs;
  }

  /** Starts its daemon, which only has the data of libvirt. */
  start(): void {
    inBackground(this.startAs(this.uuid));
  }

  /** Starts its daemon with another UUID, in a cluster or alone. */
  startAs(self: string, { alone = false } = {}): Promise<void> {
    const { time, random, options } = this.#sim;
    this.inventory = new Inventory();
    this.health = new Health();
    this.#sample();
    this.inventory.replaceVmsOf(this.uuid, [...this.vms.values()]);
    this.#epoch = Math.max(this.clock(), this.#epoch + 1);
    this.cluster = new Cluster({
      serf: alone ? undefined : this.agent,
      peers: this.#peerPort(),
      inventory: this.inventory,
      self,
      seal: this.credentials && new Seal(this.credentials),
      apiPort: 8080,
      version: "1.2.3",
      epoch: this.#epoch,
      onEpoch: (epoch) => this.#epoch = epoch,
      clock: () => this.clock(),
      timers: time,
      random,
      log: options.log ?? silentLogger,
      health: this.health,
    });
    if (options.hasStorage) this.#readStorage(this.cluster);
    if (!alone) this.agent.reconnect();
    time.settle();
    return this.cluster.start();
  }

  /** Kills its daemon. */
  stop(): void {
    this.cluster?.[Symbol.dispose]();
    this.cluster = undefined;
    this.#sampling?.[Symbol.dispose]();
    this.#looking?.[Symbol.dispose]();
    this.knownHosts?.[Symbol.dispose]();
    this.knownHosts = undefined;
  }

  restart(): void {
    this.stop();
    this.start();
  }

  /** Deletes its stored epoch, as on a reinstalled host. */
  forgetEpoch(): void {
    this.#epoch = 0;
  }

  /** Adds or changes one of its VMs, as reported by its monitor. */
  put(vm: Partial<VmInfo> = {}): VmInfo {
    const before = vm.uuid === undefined ? this.#define(Runstate.poweroff) : this.vms.get(vm.uuid);
    const info = { ...(before ?? vmInfo({ host: this.uuid, memory: 128 })), ts: this.clock(), ...vm };
    this.vms.set(info.uuid, info);
    if (this.cluster) this.inventory.putVm(info);
    return info;
  }

  remove(uuid: string): void {
    this.vms.delete(uuid);
    if (this.cluster) this.inventory.removeVm(uuid, Infinity, this.uuid);
  }

  /** Changes a random VM. */
  changeSomething(): VmInfo {
    const vms = [...this.vms.values()];
    const vm = vms[Math.floor(this.#sim.random() * vms.length)];
    if (!vm) return this.put();
    const runstate = vm.runstate === Runstate.running ? Runstate.paused : Runstate.running;
    return this.put({ uuid: vm.uuid, runstate });
  }

  #define(runstate: Runstate): VmInfo {
    const number = this.#vmNumber++;
    const uuid = numberedUuid(this.number * 100_000 + number);
    const info = vmInfo({
      uuid,
      name: `${this.name}-vm${number}`,
      host: this.uuid,
      runstate,
      ts: BEGINNING,
      memory: 128,
      custom: number % 2 ? [] : [{ name: "owner", value: "somebody" }],
    });
    this.vms.set(uuid, info);
    return info;
  }

  /** The pauses are chosen here, because those of KnownHosts do not follow the seed. */
  #readStorage(cluster: Cluster): void {
    const { storage, time: timers, random, options: { log = silentLogger } } = this.#sim;
    const { inventory, uuid: self } = this;
    const hosts = this.knownHosts = new KnownHosts({
      ...storage.parts,
      cluster,
      inventory,
      self,
      timers,
      log,
    });
    this.#looking = new Job(() => hosts.look(), { timers, pauseMs: () => LOOK_MS * random() }).runIn(0);
  }

  /** Updates the host's figures periodically, like its monitor. */
  #sample(): void {
    const { time, random } = this.#sim;
    const { def, resources } = hostEntry();
    const available = 100_000 + Math.floor(random() * 2000);
    const memory = { ...resources.memory, total: 256_000, availablevms: available };
    this.inventory.putHost(hostEntry({
      uuid: this.uuid,
      def: { ...def, name: this.name },
      resources: { ...resources, memory },
      ts: this.clock(),
    }));
    this.#sampling = time.after(10_000, () => this.#sample());
  }

  #peerPort(): PeerPort {
    const { http, options, prototypes } = this.#sim;
    const wire = <T>(parse: (value: unknown) => T, value: T): T =>
      options.wire ? parse(JSON.parse(JSON.stringify(value))) : value;
    return {
      vector: (peer, known, signal) =>
        this.#ask(peer, signal, (cluster) => {
          http.vectors++;
          const vector = cluster.vector(known);
          return vector && wire(parseVector, vector);
        }),
      states: (peer, wants, signal) =>
        this.#ask(peer, signal, (cluster) => {
          const states = wire(
            parseStates,
            cluster.states(wire((value) => parse(WantsSchema, value, "the wants"), wants)),
          );
          http.states++;
          for (const { vms } of states) http.vms += vms.length;
          return states;
        }),
      probe: (peer, signal) => {
        http.probes++;
        if (prototypes.has(peer.uuid)) return Promise.resolve(undefined);
        return this.#ask(peer, signal, (_, host) => host.clock());
      },
    };
  }

  /**
   * Sends a request. It needs both directions, and fails as a whole if the network is so bad that TCP gives
   * up.
   */
  #ask<T>(peer: Peer, signal: AbortSignal, answer: (cluster: Cluster, host: SimHost) => T): Promise<T> {
    const { network, time, hosts, random, lostAnswers } = this.#sim;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const fail = () => {
      reject(new VirtxError("unreachable", `${peer.name} does not answer`));
      time.settle();
    };
    time.after(HTTP_MS * (0.5 + random()), () => {
      const host = hosts.find(({ uuid }) => uuid === peer.uuid);
      const up = host && network.up(this.number, host.number) && network.up(host.number, this.number);
      if (signal.aborted) return fail();
      if (!up || random() < network.loss ** 3) return void time.after(HTTP_TIMEOUT_MS, fail);
      if (!host.cluster) return fail();
      if (this.credentials && host.credentials) { // as in a handshake of mutual TLS
        this.credentials.meet(host.credentials.current);
        host.credentials.meet(this.credentials.current);
      }
      const answered = answer(host.cluster, host);
      const arrive = () => {
        if (signal.aborted || (lostAnswers > 0 && random() < lostAnswers)) return fail();
        resolve(answered);
        time.settle();
      };
      if (network.lagMs) time.after(network.lagMs * random(), arrive);
      else arrive();
    });
    return promise;
  }
}
