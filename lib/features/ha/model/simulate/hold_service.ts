// SPDX-License-Identifier: GPL-2.0-or-later
import type { HeldState, HoldAction } from "../../../../model/hold/guest_hold.ts";
import { isRenewing } from "../../../../model/hold/promises.ts";
import type { Checker } from "./invariants.ts";
import type { SimHost, SimVm, World } from "./world.ts";

/** What the service virtxd-hold does on each host. */
export class HoldService {
  constructor(private readonly world: World, private readonly checker: Checker) {}

  /** Lets one second pass. */
  tick(host: SimHost): void {
    const { world } = this;
    const { hold, sanlock, clock, hasSanlock } = host;
    hold.isJoining = false;
    if (!hold.runs) return;
    const renewalAgeS = hasSanlock && sanlock.place === "joined" ? clock - sanlock.renewedAt : undefined;
    if (!isRenewing(renewalAgeS, world.scenario.timing)) hold.troubledAtS = clock;
    else if (hold.rules.expiresAtS === undefined && !hold.isHolding) return;
    for (const { peer, askedAtS, atS } of hold.answers) {
      if (atS <= world.nowS) hold.rules.promised(peer, askedAtS);
    }
    hold.answers = hold.answers.filter(({ atS }) => atS > world.nowS);
    const count = hold.rules.guests.size;
    const actions = hold.rules.step(clock, {
      renewalAgeS,
      isOutside: hasSanlock && sanlock.place === "outside",
      peers: world.hosts.filter((other) => other !== host).map(({ name }) => name),
      workers: Infinity,
      candidates: () => world.vms.filter((vm) => this.#stateOf(host, vm) === "leased" && !vm.transfer),
      stateOf: (vm) => this.#stateOf(host, vm),
    });
    if (count !== hold.rules.guests.size) world.version++;
    for (const action of actions) this.#carryOut(host, action);
  }

  #stateOf(host: SimHost, vm: SimVm): HeldState {
    const guest = vm.guests.get(host);
    if (guest !== "running") return guest === "paused" ? "paused" : "exited";
    const version = host.hold.versions.get(vm);
    if (version === undefined) return "leased";
    return this.world.canLease(host) && version !== vm.leaseVersion ? "lost" : "released";
  }

  #carryOut(host: SimHost, action: HoldAction<SimVm>): void {
    const { world } = this;
    const { hold } = host;
    if (action.kind === "ask") return action.peers.forEach((peer) => this.#ask(host, world.host(peer)));
    if (action.kind === "arm") return void (hold.expiresAtS = action.expiresAtS ?? Infinity);
    if (action.kind === "join") return void (hold.isJoining = true);
    const { guest: vm } = action;
    if (action.kind === "release") {
      hold.versions.set(vm, vm.leaseVersion);
      world.tell("action", host.name, `holds ${vm.name}: all other hosts have promised to wait`);
    } else if (action.kind === "acquire") {
      if (!world.canLease(host)) return;
      world.lease(host, vm);
      world.tell("action", host.name, `has the lease of ${vm.name} again`);
    } else if (!host.has("guests-stuck")) {
      world.tell("action", host.name, `kills ${vm.name}: it cannot be held any longer`);
      this.checker.harms(host, `lost its guest of ${vm.name}`);
      world.setGuest(host, vm, "off");
    }
  }

  #ask(host: SimHost, peer: SimHost): void {
    const { world } = this;
    if (!peer.hold.isWilling || !world.hears(peer, host)) return;
    peer.hold.promisedAtS = peer.clock;
    if (!world.hears(host, peer)) return;
    const lateS = Math.max(0, ...peer.events.map(({ kind, byS = 0 }) => kind === "promises-late" ? byS : 0));
    host.hold.answers.push({ peer: peer.name, askedAtS: host.clock, atS: world.nowS + lateS });
  }
}
