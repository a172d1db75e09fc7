// SPDX-License-Identifier: GPL-2.0-or-later
import { GuestHold, type HeldState, type HoldAction } from "../../../../model/hold/guest_hold.ts";
import { isRenewing, isWilling, quietUntilS } from "../../../../model/hold/promises.ts";
import type { Checker } from "./invariants.ts";
import { WATCHDOG_MARGIN_S } from "./sanlock.ts";
import type { SimHost, SimVm, World } from "./world.ts";

/** The real rules. Tests replace them with broken ones. */
export const HOLD_RULES = { GuestHold, isWilling, quietUntilS };
export type HoldRules = typeof HOLD_RULES;

/** sanlock's workers, as virtxd sets it up. */
const WORKERS = 512;

/** The service that holds the guests of one host, and that host's promises. It lasts until a reset. */
export class SimHold {
  /** The guests that were released, with the versions that their leases had. */
  readonly versions = new Map<SimVm, number>();
  joinedAtS = -Infinity;
  promisedAtS = -Infinity;
  /** Whether it wants sanlock to join. */
  isJoining = false;
  readonly #world: World;
  readonly #host: SimHost;
  #hold: GuestHold<SimVm>;
  #troubledAtS = -Infinity;
  /** wdmd's expiries: of this process, and of those that have died, which nobody can move. */
  #expiresAtS = Infinity;
  #orphanedExpiryS = Infinity;
  #answers: { readonly peer: string; readonly askedAtS: number; readonly atS: number }[] = [];

  /** @param hasJoined whether its host is in the lockspace. virtxd starts the service after a join */
  constructor(world: World, host: SimHost, public hasJoined: boolean) {
    this.#world = world;
    this.#host = host;
    this.#hold = new world.holdRules.GuestHold(world.scenario.timing);
  }

  get runs(): boolean {
    return this.hasJoined && this.#host.runs && !this.#host.spec.isOld && !this.#host.has("hold-hung");
  }

  get isHolding(): boolean {
    return this.#hold.guests.size > 0;
  }

  /** How many seconds its host is still quiet. */
  get quietForS(): number {
    const { holdRules, scenario } = this.#world;
    return this.#host.spec.isOld ? 0 : holdRules.quietUntilS(this, scenario.timing) - this.#host.clock;
  }

  get isOverdue(): boolean {
    const expiresAtS = Math.min(this.#expiresAtS, this.#orphanedExpiryS);
    return this.#host.clock >= expiresAtS + this.#world.scenario.timing.fireTimeoutS - WATCHDOG_MARGIN_S;
  }

  /** Replaces the process. The new one finds the guests of the old one in its file. */
  restart(): void {
    const { guests } = this.#hold;
    this.#orphanedExpiryS = Math.min(this.#orphanedExpiryS, this.#expiresAtS);
    this.#expiresAtS = Infinity;
    this.#troubledAtS = -Infinity;
    this.#answers = [];
    this.#hold = new this.#world.holdRules.GuestHold(this.#world.scenario.timing);
    this.#hold.giveUp(guests);
  }

  /** Lets one second pass. */
  tick(checker: Checker): void {
    this.isJoining = false;
    if (!this.runs) return;
    const world = this.#world;
    const { sanlock, clock, hasSanlock } = this.#host;
    const renewalAgeS = hasSanlock && sanlock.place === "joined" ? clock - sanlock.renewedAt : undefined;
    if (!isRenewing(renewalAgeS, world.scenario.timing)) this.#troubledAtS = clock;
    else if (this.#hold.expiresAtS === undefined && !this.isHolding) return;
    for (const { peer, askedAtS, atS } of this.#answers) {
      if (atS <= world.nowS) this.#hold.promised(peer, askedAtS);
    }
    this.#answers = this.#answers.filter(({ atS }) => atS > world.nowS);
    const count = this.#hold.guests.size;
    const actions = this.#hold.step(clock, {
      renewalAgeS,
      isOutside: hasSanlock && sanlock.place === "outside",
      peers: world.hosts.filter((host) => host !== this.#host).map(({ name }) => name),
      workers: WORKERS,
      candidates: () => world.vms.filter((vm) => this.#stateOf(vm) === "leased" && vm.transfer === undefined),
      stateOf: (vm) => this.#stateOf(vm),
    });
    if (count !== this.#hold.guests.size) world.version++;
    for (const action of actions) this.#carryOut(action, checker);
  }

  #stateOf(vm: SimVm): HeldState {
    const guest = vm.guests.get(this.#host);
    if (guest !== "running") return guest === "paused" ? "paused" : "exited";
    const version = this.versions.get(vm);
    if (version === undefined) return "leased";
    return this.#world.canLease(this.#host) && version !== vm.leaseVersion ? "lost" : "released";
  }

  #carryOut(action: HoldAction<SimVm>, checker: Checker): void {
    const world = this.#world;
    const host = this.#host;
    if (action.kind === "ask") return action.peers.forEach((peer) => this.#ask(world.host(peer)));
    if (action.kind === "arm") return void (this.#expiresAtS = action.expiresAtS ?? Infinity);
    if (action.kind === "join") return void (this.isJoining = true);
    const { guest: vm } = action;
    if (action.kind === "release") {
      this.versions.set(vm, vm.leaseVersion);
      world.tell("action", host.name, `holds ${vm.name}: all other hosts have promised to wait`);
    } else if (action.kind === "acquire") {
      if (!world.canLease(host)) return;
      world.lease(host, vm);
      world.tell("action", host.name, `has the lease of ${vm.name} again`);
    } else if (!host.has("guests-stuck")) {
      world.tell("action", host.name, `kills ${vm.name}: it cannot be held any longer`);
      checker.harms(host, `lost its guest of ${vm.name}`);
      world.setGuest(host, vm, "off");
    }
  }

  #ask(peer: SimHost): void {
    const world = this.#world;
    const { hold } = peer;
    if (!hold.runs || !world.hears(peer, this.#host)) return;
    if (!world.holdRules.isWilling(hold.#troubledAtS, peer.clock, world.scenario.timing)) return;
    hold.promisedAtS = peer.clock;
    if (!world.hears(this.#host, peer)) return;
    const lateS = Math.max(0, ...peer.events.map(({ kind, byS = 0 }) => kind === "promises-late" ? byS : 0));
    this.#answers.push({ peer: peer.name, askedAtS: this.#host.clock, atS: world.nowS + lateS });
  }
}
