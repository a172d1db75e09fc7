// SPDX-License-Identifier: GPL-2.0-or-later
import { firstRecord, type HaRecord, type Incarnation } from "../../../../model/cluster/ha_record.ts";
import { Placement } from "../../../../placement/placement.ts";
import type { PlacementVm } from "../../../../placement/facts.ts";
import type { Guest, Testimony } from "../decide/types.ts";
import { HOLD_RULES, type HoldRules, SimHold } from "./hold.ts";
import { Sanlock, type Sector } from "./sanlock.ts";
import type { EventKind, Scenario, ScenarioEvent, ScenarioHost, ScenarioVm } from "./scenario.ts";

/** A line of the timeline. */
export interface Entry {
  readonly atS: number;
  /** `event`: from the scenario. `fact`: what follows from it. `action`, `verdict`: of the decision core. */
  readonly kind: "event" | "fact" | "action" | "verdict" | "violation";
  /** A host or a VM. */
  readonly subject: string;
  readonly text: string;
}

/** The events that last and are in effect for a host or a VM. */
export class Conditions {
  readonly events: ScenarioEvent[] = [];

  has(kind: EventKind): boolean {
    for (const event of this.events) if (event.kind === kind) return true;
    return false;
  }
}

export class SimHost extends Conditions {
  readonly name: string;
  readonly sanlock: Sanlock;
  hold: SimHold<SimVm>;
  /** When it will have booted. Infinity while it has no power. */
  upAtS = 0;
  /** Its monotonic clock, in seconds. */
  clock = 0;
  /** What the clock of its virtxd is ahead of that. */
  jumpS = 0;
  isSanlockDead = false;
  testimony: Testimony | undefined;
  /** Whether anything has happened to it that may cost it its guests. */
  isAffected = false;
  /** What follows from its conditions; see {@link World.refresh}. */
  runs = true;
  hasVirtxd = true;
  hasLibvirt = true;
  hasSanlock = true;
  /** How many seconds the storage takes to answer it. Infinity if it does not. */
  delayS = 0;

  constructor(world: World, readonly spec: ScenarioHost, sanlock: Sanlock) {
    super();
    this.name = spec.name;
    this.sanlock = sanlock;
    this.hold = new SimHold(this, world.scenario.timing, world.holdRules);
    this.hold.hasJoined = true;
  }

  get incarnation(): Incarnation {
    return { host: this.name, hostGeneration: this.sanlock.sector.generation };
  }

  /** Whether it can take and release leases. */
  get isMember(): boolean {
    return this.hasSanlock && this.sanlock.place === "joined" && this.delayS < Infinity;
  }

  /** Whether its virtxd can carry out a request. */
  get works(): boolean {
    return this.isMember && this.hasVirtxd && this.hasLibvirt;
  }
}

export class SimVm extends Conditions {
  readonly name: string;
  generation = 1;
  /** The owner that its lease names. */
  holder: Incarnation | undefined;
  /** The last one, also after a release. */
  lastHolder: SimHost | undefined;
  /** Grows each time that its lease is taken. */
  leaseVersion = 1;
  /** What each libvirt has of it. A host without an entry has no definition. */
  readonly guests = new Map<SimHost, Guest>();
  startedAtS = 0;
  /** The job of libvirt. */
  transfer: { readonly from: SimHost; readonly to: SimHost; readonly endsAtS: number } | undefined;
  /** The record of a migration by virtxd. It outlasts the job, until the source has settled it. */
  migration: { readonly from: SimHost; readonly to: SimHost } | undefined;
  /** The hosts that an administrator has asked to give it up. */
  readonly evictedFrom = new Set<SimHost>();
  /** What its users want. `either`: its host may have died before it saw a shutdown, or a start by virsh. */
  intent: "run" | "off" | "either" = "run";

  constructor(readonly spec: ScenarioVm, public record: HaRecord) {
    super();
    this.name = spec.name;
  }

  /** The hosts on which it has a guest of one of these kinds. */
  hostsWith(kinds: readonly Guest[]): SimHost[] {
    const found = [];
    for (const [host, guest] of this.guests) if (kinds.includes(guest)) found.push(host);
    return found;
  }
}

/** The kinds of guests that execute unless their host is frozen, and those that have a QEMU. */
export const EXECUTING: readonly Guest[] = ["running", "unleased"];
export const ACTIVE: readonly Guest[] = [...EXECUTING, "paused"];

/** The hosts, the guests and the storage: all that is true, whatever a host believes. */
export class World {
  nowS = 0;
  /** Grows with each change that a host might observe, except for those of Serf and the lockspace. */
  version = 0;
  frozenUntilS = 0;
  /** Whether an administrator has called a host dead that still had guests. */
  wasLiedTo = false;
  readonly hosts: readonly SimHost[];
  readonly vms: readonly SimVm[];
  readonly sectors: readonly Sector[];
  readonly timeline: Entry[] = [];

  constructor(readonly scenario: Scenario, readonly holdRules: HoldRules = HOLD_RULES) {
    const { timing } = scenario;
    // Hosts renew at different moments.
    const lastRenewal = (index: number) => -(index * (timing.ioTimeoutS + 1) % (2 * timing.ioTimeoutS));
    this.hosts = scenario.hosts.map((spec, at) =>
      new SimHost(this, spec, new Sanlock(timing, lastRenewal(at)))
    );
    this.sectors = this.hosts.map(({ sanlock }) => sanlock.sector);
    for (const { sanlock } of this.hosts) sanlock.know(this.sectors);
    this.vms = scenario.vms.map((spec) => {
      const host = this.host(spec.host);
      const vm = new SimVm(spec, firstRecord(host.incarnation, "running", spec.policy));
      vm.guests.set(host, spec.isLeased ? "running" : "unleased");
      if (spec.isLeased) this.lease(host, vm);
      return vm;
    });
  }

  /** @throws RangeError if the scenario has none of that name */
  host(name: string): SimHost {
    return named(this.hosts, name);
  }

  /** @throws RangeError if the scenario has none of that name */
  vm(name: string): SimVm {
    return named(this.vms, name);
  }

  tell(kind: Entry["kind"], subject: string, text: string): void {
    this.timeline.push({ atS: this.nowS, kind, subject, text });
  }

  /** Works out what a host can do, after its conditions have changed. */
  refresh(host: SimHost): void {
    host.runs = host.upAtS <= this.nowS && !host.has("host-frozen") && !host.has("host-suspended");
    host.hasVirtxd = host.runs && !host.has("virtxd-killed") && !host.has("virtxd-hung");
    host.hasLibvirt = host.runs && !host.has("libvirtd-killed");
    host.hasSanlock = host.runs && !host.isSanlockDead && !host.has("sanlock-hung");
    const delays = host.events.map(({ kind, byS = 0 }) => kind === "storage-slow" ? byS : 0);
    host.delayS = host.has("storage-cut") ? Infinity : Math.max(0, ...delays);
    this.version++;
  }

  /** Whether what `from` sends arrives at `to`. */
  hears(to: SimHost, from: SimHost): boolean {
    if (!from.runs) return false;
    if (to === from) return true;
    for (const { kind, hosts } of from.events) {
      if (kind === "serf-killed") return false;
      if ((kind === "network-cut" || kind === "network-one-way") && !hosts.includes(to.name)) return false;
    }
    for (const { kind, hosts } of to.events) {
      if (kind === "serf-killed" || (kind === "network-cut" && !hosts.includes(from.name))) return false;
    }
    return true;
  }

  /** Replaces the record of a VM. */
  write(vm: SimVm, record: HaRecord): void {
    vm.record = record;
    vm.generation++;
    this.version++;
  }

  setGuest(host: SimHost, vm: SimVm, guest: Guest): void {
    vm.guests.set(host, guest);
    host.hold.versions.delete(vm);
    this.version++;
    this.release(host, vm);
  }

  /** Gives a host the lease of a VM. */
  lease(host: SimHost, vm: SimVm): void {
    vm.holder = host.incarnation;
    vm.lastHolder = host;
    vm.leaseVersion++;
    host.hold.versions.delete(vm);
    this.version++;
  }

  /** Whether `host` gets the word of `other` that it holds no guests. An old host never holds any. */
  holdsNoGuests(other: SimHost, host: SimHost): boolean {
    return other.spec.isOld ||
      (other.hold.runs && !other.hold.isHolding && this.hears(host, other) && this.hears(other, host));
  }

  /** Whether virtxd leaves a lease alone because of its promises, even if that is free. */
  mayBeHeld(host: SimHost, { lastHolder }: SimVm): boolean {
    if (lastHolder === undefined || lastHolder === host || host.hold.quietForS <= 0) return false;
    const isOff = lastHolder.testimony?.hostGeneration === lastHolder.sanlock.sector.generation;
    return !isOff && !this.holdsNoGuests(lastHolder, host);
  }

  /** Releases the lease of a guest that no longer executes, or is held, if the host can. */
  release(host: SimHost, vm: SimVm): void {
    const { holder } = vm;
    if (holder?.host !== host.name || holder.hostGeneration !== host.sanlock.sector.generation) return;
    if (!host.isMember || (vm.guests.get(host) === "running" && !host.hold.versions.has(vm))) return;
    vm.holder = undefined;
    this.version++;
  }

  /** The holder of a VM's lease, unless the sanlock of `host` knows it to be dead or gone. */
  holderFor(host: SimHost, { holder }: SimVm): Incarnation | undefined {
    if (holder === undefined) return undefined;
    const { sector } = this.host(holder.host).sanlock;
    if (sector.isLeft || sector.generation > holder.hostGeneration) return undefined;
    const isDead = holder.host !== host.name && host.sanlock.generationOf(sector) === sector.generation &&
      host.sanlock.stateOf(sector, host.clock) === "dead";
    return isDead ? undefined : holder;
  }

  /** Lets a guest execute if it gets its lease, as libvirt does. */
  run(host: SimHost, vm: SimVm): boolean {
    if (!this.canLease(host) || !host.hasLibvirt || this.holderFor(host, vm) !== undefined) return false;
    this.lease(host, vm);
    vm.startedAtS = this.nowS;
    this.setGuest(host, vm, "running");
    return true;
  }

  /** Whether the sanlock of a host gets its answers in time. */
  canLease(host: SimHost): boolean {
    return host.isMember && host.delayS < this.scenario.timing.ioTimeoutS &&
      !host.sanlock.hasExpired(host.clock) && !host.sanlock.sector.isLeft;
  }

  /** Ends all that runs on a host. It boots again unless it has no power. */
  reset(host: SimHost): void {
    const isOff = host.has("power-cut") || host.has("shutdown");
    host.upAtS = isOff ? Infinity : this.nowS + this.scenario.bootS;
    host.sanlock.place = "outside";
    host.isSanlockDead = false;
    host.hold = new SimHold(host, this.scenario.timing, this.holdRules);
    for (const vm of this.vms) if (vm.guests.has(host)) vm.guests.set(host, "off");
    this.refresh(host);
  }

  /** The real placement, with each VM on the host that its record names. */
  placement(isOpen: (host: string) => boolean): Placement {
    const resource = (total: number, reservedvms: number) => {
      return {
        total,
        used: 0,
        free: total,
        usedos: 0,
        reservedvms,
        usedvms: 0,
        availablevms: total - reservedvms,
      };
    };
    const hosts = this.hosts.map(({ name, spec }) => {
      const reserved = this.vms.reduce(
        (sum, vm) => sum + (vm.record.host === name ? vm.spec.memoryMiB : 0),
        0,
      );
      const resources = {
        memory: resource(spec.memoryMiB, reserved),
        hp: resource(0, 0),
        cpu: resource(0, 0),
      };
      const closed = isOpen(name) ? undefined : { code: "inactive", message: "it takes no VMs" };
      return { uuid: name, name, arch: "x86_64", cpus: 0, resources, closed };
    });
    return new Placement(hosts, this.vms.map(demandOf));
  }
}

/** A VM as the placement sees it. */
export function demandOf({ name, record, spec: { rules, memoryMiB } }: SimVm): PlacementVm {
  return { uuid: name, name, host: record.host, rules, memoryMiB, hugepages: false, vcpus: 1 };
}

function named<T extends { readonly name: string }>(all: readonly T[], name: string): T {
  for (const one of all) if (one.name === name) return one;
  throw new RangeError(`the scenario has no "${name}"`);
}
