// SPDX-License-Identifier: GPL-2.0-or-later
import { movedTo } from "../../../../model/cluster/ha_record.ts";
import type { Testimony } from "../decide/types.ts";
import { Fencing } from "./fencing.ts";
import { HoldService } from "./hold_service.ts";
import type { Checker } from "./invariants.ts";
import { ACTIVE, EXECUTING, type SimHost, type SimVm, type World } from "./world.ts";

/** How long a guest runs before it crashes or kills its host, if the scenario says that it does. */
const HARM_S = 10;

/** What hosts and guests do by themselves: sanlock, the watchdog, fence devices, libvirt's migrations. */
export class Machines {
  readonly #world: World;
  readonly #checker: Checker;
  readonly #holds: HoldService;
  readonly #fencing: Fencing | undefined;
  /** Renewals that sanlock has given up, and that still reach the storage. */
  #lateWrites: { readonly host: SimHost; readonly generation: number; readonly atS: number }[] = [];
  /** When the sector of each host last changed. */
  readonly #renewedAtS = new Map<SimHost, number>();

  constructor(world: World, checker: Checker) {
    this.#checker = checker;
    this.#world = world;
    this.#holds = new HoldService(world, checker);
    this.#fencing = world.scenario.hasFenceDevices ? new Fencing(world, checker, this) : undefined;
  }

  /** Lets one second pass. */
  tick(): void {
    const world = this.#world;
    for (const host of world.hosts) {
      if (host.upAtS === world.nowS && world.nowS > 0) {
        world.tell("fact", host.name, "has booted");
        world.refresh(host);
      }
      this.#holds.tick(host);
      if (host.hasSanlock) this.#sanlock(host);
      const isOverdue = host.sanlock.isOverdue(host.clock) || host.hold.isOverdue;
      if (world.scenario.hasWatchdog && isOverdue && !host.has("host-suspended")) {
        world.tell("fact", host.name, "is reset by its watchdog");
        this.#checker.harms(host, "was reset");
        world.reset(host);
      }
    }
    this.#fencing?.tick();
    if (this.#lateWrites.length > 0) this.#writeLate();
    for (const vm of world.vms) {
      if (vm.transfer !== undefined || vm.migration !== undefined) this.#migrate(vm);
      if (vm.events.length > 0) this.#misbehave(vm);
    }
  }

  /** For how many seconds the sector of a host has not changed. */
  silentS(host: SimHost): number {
    return this.#world.nowS - (this.#renewedAtS.get(host) ?? 0);
  }

  /** Frees the place of a host in the lockspace, as fencing does on a proof. */
  declareDead(host: SimHost, proof: Testimony["proof"]): void {
    host.testimony = { proof, hostGeneration: host.sanlock.sector.generation };
    host.sanlock.sector.isLeft = true;
    this.#world.version++;
  }

  #sanlock(host: SimHost): void {
    const world = this.#world;
    const { sanlock, clock } = host;
    const isQuick = host.delayS < world.scenario.timing.ioTimeoutS;
    if (sanlock.hasExpired(clock)) return this.#endGuests(host);
    if (sanlock.place === "outside") {
      if (!isQuick || !(host.hold.isHolding ? host.hold.isJoining : host.hasVirtxd)) return;
      sanlock.join(clock);
      this.#renewedAtS.set(host, world.nowS);
    } else if (sanlock.isRenewalDue(clock) && !sanlock.sector.isLeft) {
      const { generation } = sanlock.sector;
      if (isQuick) {
        if (sanlock.place === "joining") {
          world.tell("fact", host.name, `joins the lockspace`);
          Object.assign(host.hold, { hasJoined: true, joinedAtS: clock });
        }
        sanlock.renew(clock, world.sectors);
        this.#renewedAtS.set(host, world.nowS);
        for (const vm of world.vms) world.release(host, vm);
      } else if (host.delayS < Infinity) {
        this.#lateWrites.push({ host, generation, atS: world.nowS + host.delayS });
      }
    }
  }

  #endGuests(host: SimHost): void {
    const world = this.#world;
    host.sanlock.place = "outside";
    world.version++;
    const ended = world.vms.filter((vm) => vm.guests.get(host) === "running" && !host.hold.versions.has(vm));
    const names = ended.map(({ name }) => name).join(", ");
    world.tell("fact", host.name, `has lost its lease${names && `, so sanlock ends ${names}`}`);
    this.#checker.harms(host, "lost its lease");
    // QEMU ends on sanlock's signal as if its guest had shut down.
    for (const vm of ended) world.setGuest(host, vm, "shutdown");
  }

  #writeLate(): void {
    const { nowS } = this.#world;
    for (const { host, generation, atS } of this.#lateWrites) {
      const { sector } = host.sanlock;
      if (atS > nowS || sector.generation !== generation || sector.isLeft) continue;
      sector.stamp++;
      this.#renewedAtS.set(host, nowS);
    }
    this.#lateWrites = this.#lateWrites.filter(({ atS }) => atS > nowS);
  }

  #migrate(vm: SimVm): void {
    const world = this.#world;
    if (vm.transfer !== undefined) {
      const { from, to, endsAtS } = vm.transfer;
      const goesOn = vm.guests.get(from) === "running" && vm.guests.get(to) === "paused" && from.hasLibvirt &&
        to.hasLibvirt && world.hears(to, from) && world.hears(from, to);
      if (goesOn && world.nowS < endsAtS) return;
      vm.transfer = undefined;
      if (goesOn && world.canLease(from) && world.canLease(to)) {
        world.setGuest(from, vm, "migrated");
        world.run(to, vm);
        world.tell("fact", vm.name, `runs on ${to.name}`);
      } else {
        world.setGuest(to, vm, "off");
        world.tell("fact", vm.name, `has failed to migrate to ${to.name}`);
      }
    }
    if (vm.migration === undefined || !vm.migration.from.works) return;
    const { from, to } = vm.migration;
    vm.migration = undefined;
    world.version++;
    if (vm.record.host === from.name && ACTIVE.includes(vm.guests.get(to) ?? "off")) {
      world.write(vm, movedTo(vm.record, to.incarnation, "running"));
    }
  }

  #misbehave(vm: SimVm): void {
    const world = this.#world;
    const [host] = vm.hostsWith(EXECUTING);
    if (!host?.runs || world.nowS - vm.startedAtS < HARM_S) return;
    if (vm.has("kills-hosts")) {
      world.tell("fact", host.name, `is reset by ${vm.name}`);
      host.isAffected = true;
      world.reset(host);
    } else if (vm.has("keeps-crashing")) {
      world.tell("fact", vm.name, `crashes on ${host.name}`);
      world.setGuest(host, vm, "off");
    }
  }
}
