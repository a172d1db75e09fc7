// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaRecord } from "../../../../model/cluster/ha_record.ts";
import { deadAfterS, LEASE_HOST_STATES } from "../../../../model/lease.ts";
import type { step } from "../decide/step.ts";
import {
  type Action,
  type HostView,
  INITIAL_STATE,
  type Observation,
  type Placer,
  type State,
  type VmView,
} from "../decide/types.ts";
import type { Checker } from "./invariants.ts";
import { ACTIVE, demandOf, type SimHost, type SimVm, type World } from "./world.ts";

/** How long Serf takes to call a silent host failed, and hosts to notice a silent virtxd or libvirt. */
export const NOTICE_S = 6;
/** How long it takes to define a VM and start its QEMU. */
const START_S = 3;

/** An action under way. It waits while virtxd hangs or lacks the storage, so it can be very late. */
interface Job {
  readonly vm: SimVm;
  /** Undefined when the record is written, and the guest is about to start. */
  action: Action | undefined;
  atS: number;
}

/** What one host has heard of another one. */
interface Peer {
  readonly host: SimHost;
  heardAtS: number;
  ableAtS: number;
  /** Its last renewal in the lockspace, and since when virtxd has read that one without a break. */
  renewal?: { readonly stamp: number; readonly sinceS: number };
}

/** What was read from the storage, and when the answer arrives. */
interface Reading {
  readonly atS: number;
  readonly records: readonly { readonly vm: SimVm; readonly record: HaRecord; readonly generation: number }[];
}

/** How a simulation runs the decision core. */
export interface CoreOptions {
  readonly step: typeof step;
  /** Whether it is called each second, also if nothing has changed and it waits for nothing. */
  readonly stepsAlways: boolean;
}

/** The virtxd of one host: it observes, asks the real decision core, and carries out the actions. */
export class Virtxd {
  state: State = INITIAL_STATE;
  readonly #world: World;
  readonly #checker: Checker;
  readonly #host: SimHost;
  readonly #core: CoreOptions;
  readonly #peers: readonly Peer[];
  #jobs: Job[] = [];
  #reading: Reading | undefined;
  #joinedAt: number | undefined;
  #wasOutside = false;
  /** When it last read the lockspace. */
  #readAtS = -Infinity;
  /** A digest of the last observation. */
  #seen = NaN;

  constructor(world: World, host: SimHost, checker: Checker, core: CoreOptions) {
    this.#checker = checker;
    this.#world = world;
    this.#host = host;
    this.#core = core;
    this.#peers = world.hosts.map((host) => ({ host, heardAtS: 0, ableAtS: 0 }));
  }

  /** Whether it neither works nor waits for a time. */
  get isIdle(): boolean {
    const host = this.#host;
    return !host.hasVirtxd || host.delayS === Infinity ||
      (this.#jobs.length === 0 && this.state.wakeAt === Infinity);
  }

  isBusyWith(vm: SimVm): boolean {
    const { transfer } = vm;
    return transfer?.from === this.#host || transfer?.to === this.#host ||
      this.#jobs.some((job) => job.vm === vm);
  }

  /** Starts the guest of a VM whose record says so already. */
  boot(vm: SimVm): void {
    this.#jobs.push({ vm, action: undefined, atS: this.#world.nowS + START_S });
  }

  /** Lets one second pass. Returns whether the core was asked. */
  tick(): boolean {
    const world = this.#world, host = this.#host;
    if (host.spec.isOld) this.state = { ...INITIAL_STATE, wakeAt: Infinity };
    else if (!host.hasVirtxd) {
      if (host.upAtS > world.nowS || host.has("virtxd-killed")) this.#forget();
    } else {
      if (this.#jobs.length > 0 && host.delayS < Infinity) this.#work();
      return this.#decide();
    }
    return false;
  }

  #forget(): void {
    this.state = INITIAL_STATE;
    this.#jobs = [];
    this.#reading = this.#joinedAt = undefined;
    this.#wasOutside = false;
  }

  #decide(): boolean {
    const world = this.#world, host = this.#host;
    const now = Math.round(1000 * (host.clock + host.jumpS));
    if (host.sanlock.place !== "joined") this.#wasOutside = true;
    else if (this.#wasOutside) [this.#joinedAt, this.#wasOutside] = [now, false];
    const seen = this.#listen();
    const isNews = seen !== this.#seen || now >= this.state.wakeAt;
    if (this.#reading === undefined) {
      if (!isNews && !this.#core.stepsAlways) return false;
      const records = world.vms.map((vm) => ({ vm, record: vm.record, generation: vm.generation }));
      this.#reading = { records, atS: world.nowS + (host.isMember ? host.delayS : 0) };
      this.#seen = seen;
    }
    if (world.nowS < this.#reading.atS) return false;
    const { state, actions } = this.#core.step(this.state, this.#observe(this.#reading, now), now);
    [this.state, this.#reading] = [state, undefined];
    for (const action of actions) {
      this.#jobs.push({ vm: world.vm(action.vm), action, atS: world.nowS + 1 + host.delayS });
    }
    return true;
  }

  /** Listens to Serf, and returns a digest of all that an observation would have. */
  #listen(): number {
    const world = this.#world, me = this.#host, { nowS } = world;
    const isQuiet = me.hold.quietForS > 0;
    let digest = world.version * 4 + Number(isQuiet) * 2 + Number(me.isMember);
    const hasWatched = world.canLease(me) && this.#readAtS === nowS - 1;
    this.#readAtS = nowS;
    for (const peer of this.#peers) {
      const { host } = peer, { sector } = host.sanlock;
      const stamp = sector.generation * 1e6 + sector.stamp;
      if (!hasWatched || peer.renewal?.stamp !== stamp) peer.renewal = { stamp, sinceS: nowS };
      if (world.hears(me, host)) peer.heardAtS = nowS;
      if (host.hasVirtxd && host.hasLibvirt) peer.ableAtS = nowS;
      const lease = me.sanlock.generationOf(sector) * 5 +
        LEASE_HOST_STATES.indexOf(me.sanlock.stateOf(sector, me.clock));
      const silence = Number(nowS - peer.heardAtS < NOTICE_S) * 2 + Number(nowS - peer.ableAtS < NOTICE_S);
      const word = Number(isQuiet && world.holdsNoGuests(host, me));
      digest = (digest * 1009 + lease * 16 + word * 8 + Number(this.#isSilent(peer)) * 4 + silence) %
        4_294_967_291;
    }
    return digest;
  }

  #isSilent({ renewal }: Peer): boolean {
    const { nowS, scenario } = this.#world;
    return nowS - (renewal?.sinceS ?? nowS) >= deadAfterS(scenario.timing);
  }

  #observe({ records }: Reading, now: number): Observation {
    const world = this.#world, me = this.#host, { nowS } = world;
    const { quietForS } = me.hold;
    const hosts = this.#peers.map((peer): HostView => {
      const { host, heardAtS, ableAtS } = peer;
      const { sector } = host.sanlock;
      const generation = me.sanlock.generationOf(sector);
      const isAble = host === me ? me.hasLibvirt : nowS - ableAtS < NOTICE_S;
      return {
        uuid: host.name,
        name: host.name,
        serf: nowS - heardAtS < NOTICE_S ? "alive" : host.has("shutdown") ? "left" : "failed",
        lease: generation === 0 ? undefined : { generation, state: me.sanlock.stateOf(sector, me.clock) },
        isSilent: this.#isSilent(peer),
        unable: host.spec.isOld
          ? "its virtxd is too old"
          : isAble
          ? undefined
          : "its virtxd or libvirt is down",
        isInMaintenance: host.has("maintenance"),
        isShuttingDown: host === me && host.has("shutting-down"),
        testimony: host.testimony,
        holdsNoGuests: quietForS > 0 && host !== me && world.holdsNoGuests(host, me),
      };
    });
    const vms = records.map(({ vm, record, generation }): VmView => ({
      uuid: vm.name,
      name: vm.name,
      record,
      generation,
      guest: me.hasLibvirt && !me.hold.versions.has(vm) ? vm.guests.get(me) ?? "off" : "unknown",
      isBusy: this.isBusyWith(vm),
      holder: world.holderFor(me, vm),
      migratingTo: vm.migration?.to.name,
      startRule: vm.spec.startRule,
    }));
    const { timing, settings } = world.scenario;
    const member = me.isMember
      ? { generation: me.sanlock.sector.generation, joinedAt: this.#joinedAt }
      : undefined;
    const frozenUntil = nowS < world.frozenUntilS ? now + 1000 * (world.frozenUntilS - nowS) : undefined;
    const quietUntil = quietForS > 0 ? now + Math.ceil(1000 * quietForS) : undefined;
    const placer = () => this.#placer();
    return { self: me.name, member, hosts, vms, frozenUntil, quietUntil, timing, settings, placer };
  }

  #placer(): Placer {
    const world = this.#world;
    const placement = world.placement((name) => world.host(name).upAtS <= world.nowS);
    return {
      rank(vm, among) {
        const verdicts = placement.rank(demandOf(world.vm(vm))).filter(({ host }) => among.includes(host));
        const refused = verdicts.filter(({ fits }) => !fits);
        return {
          hosts: verdicts.filter(({ fits }) => fits).map(({ host }) => host),
          reasons: new Map(refused.map(({ host, obstacles }) => [host, obstacles[0]?.message ?? ""])),
        };
      },
      reserve: (vm, host) => placement.move(demandOf(world.vm(vm)), host),
    };
  }

  #work(): void {
    const world = this.#world;
    this.#jobs = this.#jobs.filter((job) => {
      if (job.atS > world.nowS) return true;
      const { vm, action } = job;
      world.version++;
      if (action === undefined) this.#start(vm);
      else if (action.generation === vm.generation) this.#carryOut(vm, action);
      else return false;
      if (action?.kind !== "start") return false;
      [job.action, job.atS] = [undefined, world.nowS + START_S + this.#host.delayS];
      return true;
    });
  }

  #carryOut(vm: SimVm, action: Action): void {
    const world = this.#world, host = this.#host;
    if (action.kind === "stop") {
      const guest = vm.guests.get(host);
      if (!host.hasLibvirt || (guest !== "paused" && guest !== "unleased")) return;
      world.tell("action", host.name, `ends its guest of ${vm.name}: ${action.why}`);
      this.#checker.harms(host, `lost its guest of ${vm.name}`);
      return world.setGuest(host, vm, "off");
    }
    if (action.kind === "shutdown") {
      const guest = vm.guests.get(host);
      if (!host.hasLibvirt || !ACTIVE.includes(guest ?? "off")) return;
      world.tell(
        "action",
        host.name,
        `${action.isForced ? "powers off" : "shuts down"} ${vm.name}: ${action.why}`,
      );
      if (!vm.evictedFrom.has(host)) this.#checker.harms(host, `lost its guest of ${vm.name}`);
      if (action.isForced || (guest !== "paused" && !vm.has("ignores-button"))) {
        world.setGuest(host, vm, "shutdown");
      }
      return;
    }
    if (action.kind === "record" && action.change === "claimed") this.#checker.claims(host, vm);
    if (action.kind === "start") world.tell("action", host.name, `starts ${vm.name}`);
    else if (action.change !== "tidied" && action.change !== "started") {
      world.tell("action", host.name, `${VERBS[action.change].replace("%", vm.name)}: ${action.why}`);
    }
    this.#checker.writes(host, vm, action.generation);
    world.write(vm, action.record);
  }

  #start(vm: SimVm): void {
    const world = this.#world, host = this.#host;
    if (vm.record.host !== host.name || ACTIVE.includes(vm.guests.get(host) ?? "off")) return;
    const isBroken = host.has("starts-fail") || vm.has("cannot-start");
    if (isBroken || world.mayBeHeld(host, vm) || !world.run(host, vm)) {
      return world.tell("fact", vm.name, `fails to start on ${host.name}`);
    }
    world.tell("fact", vm.name, `runs on ${host.name}`);
    this.#checker.restarts(host, vm);
    [vm.intent, vm.migration] = ["run", undefined];
    world.write(vm, { ...vm.record, ...host.incarnation, phase: "running" });
  }
}

const VERBS = {
  "claimed": "claims %",
  "released": "releases %",
  "adopted": "corrects the record of %",
  "shut-down": "leaves % off",
  "crashed": "will restart %",
  "gave-up": "gives % up",
  "evicting": "accepts the eviction of %",
  "withdrawn": "withdraws the eviction of %",
} as const;
