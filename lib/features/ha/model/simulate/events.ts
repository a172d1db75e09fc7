// SPDX-License-Identifier: GPL-2.0-or-later
import { GRACE_S } from "../../../../model/cluster/ha.ts";
import { movedTo, NO_TROUBLE } from "../../../../model/cluster/ha_record.ts";
import type { Machines } from "./machines.ts";
import { type EventKind, HOST_EVENTS, INSTANT_EVENTS, type ScenarioEvent, VM_EVENTS } from "./scenario.ts";
import type { Virtxd } from "./virtxd.ts";
import { ACTIVE, demandOf, EXECUTING, type SimHost, type SimVm, type World } from "./world.ts";

/** How long a live migration takes. */
const MIGRATION_S = 10;

/** The events after which a host may rightly lose its guests. */
const HARMFUL: ReadonlySet<EventKind> = new Set([
  "power-cut",
  "shutting-down",
  "shutdown",
  "storage-cut",
  "storage-slow",
  "host-frozen",
  "host-suspended",
  "sanlock-hung",
  "sanlock-killed",
]);

const TEXTS: Readonly<Partial<Record<EventKind, string>>> = { ...HOST_EVENTS, ...VM_EVENTS };

/** Lets the events of a scenario happen. */
export class Events {
  readonly #world: World;
  readonly #machines: Machines;
  readonly #daemons: ReadonlyMap<SimHost, Virtxd>;

  constructor(world: World, machines: Machines, daemons: ReadonlyMap<SimHost, Virtxd>) {
    this.#world = world;
    this.#machines = machines;
    this.#daemons = daemons;
  }

  begin(event: ScenarioEvent): void {
    const world = this.#world;
    const { kind, forS, byS } = event;
    const hosts = event.hosts.map((name) => world.host(name));
    const text = `${TEXTS[kind]}${byS === undefined ? "" : ` (${byS} s)`}`;
    world.version++;
    if (kind === "ha-freeze") {
      world.frozenUntilS = Math.max(world.frozenUntilS, world.nowS + (forS ?? Infinity));
      world.tell("event", "cluster", "has high availability frozen");
    } else if (event.vm === undefined) {
      for (const host of hosts) {
        world.tell("event", host.name, text);
        this.#toHost(event, host);
      }
    } else {
      const vm = world.vm(event.vm);
      const where = hosts[0] === undefined
        ? ""
        : ` ${kind.endsWith("migrate") ? "to" : "on"} ${hosts[0].name}`;
      world.tell("event", vm.name, text + where);
      if (!INSTANT_EVENTS.has(kind)) vm.events.push(event);
      else if (!this.#toVm(kind, vm, hosts[0])) {
        world.tell("fact", vm.name, "is not affected: that is not possible now");
      }
    }
  }

  end(event: ScenarioEvent): void {
    const world = this.#world;
    const hosts = event.vm === undefined ? event.hosts.map((name) => world.host(name)) : [];
    world.version++;
    for (const subject of event.vm === undefined ? hosts : [world.vm(event.vm)]) {
      subject.events.splice(subject.events.indexOf(event), 1);
      world.tell("event", subject.name, `(${event.kind} ends)`);
    }
    if (event.kind === "ha-freeze") world.tell("event", "cluster", "(ha-freeze ends)");
    for (const host of hosts) {
      if (host.upAtS === Infinity || event.kind === "shutting-down") world.reset(host);
      world.refresh(host);
      if (event.kind === "host-suspended") this.#warnOfTwoCopies(host);
    }
  }

  /** The model works in whole seconds, so it does not show this as a violation. */
  #warnOfTwoCopies(host: SimHost): void {
    for (const vm of this.#world.vms) {
      if (vm.guests.get(host) !== "running" || vm.hostsWith(EXECUTING).length < 2) continue;
      const text =
        `may execute on ${host.name}, too, for up to a second; only the storage can refuse its writes`;
      this.#world.tell("fact", vm.name, text);
    }
  }

  #toHost(event: ScenarioEvent, host: SimHost): void {
    const world = this.#world;
    const { kind, byS = 0 } = event;
    if (HARMFUL.has(kind)) host.isAffected = true;
    if (kind === "shutdown" && world.canLease(host)) host.sanlock.sector.isLeft = true;
    if (!INSTANT_EVENTS.has(kind)) host.events.push(event);
    if (kind === "power-cut" || kind === "shutdown") world.reset(host);
    else if (kind === "shutting-down") this.#shutGuestsDown(host);
    else if (kind === "clock-jump") host.jumpS += byS;
    else if (kind === "sanlock-killed") host.isSanlockDead = host.sanlock.place !== "outside";
    else if (kind === "hold-killed") host.hold.restart();
    else if (kind === "confirm-dead") this.#confirmDead(host);
    else if (kind === "evict") this.#evict(host);
    world.refresh(host);
  }

  #shutGuestsDown(host: SimHost): void {
    for (const vm of this.#world.vms) {
      const isRunning = host.runs && EXECUTING.includes(vm.guests.get(host) ?? "off");
      if (isRunning) this.#world.setGuest(host, vm, "shutdown");
    }
  }

  #confirmDead(host: SimHost): void {
    const world = this.#world;
    const isSilent = this.#machines.silentS(host) >= 3 * world.scenario.timing.ioTimeoutS;
    if (
      !isSilent || !world.hosts.some((other) => other !== host && other.works && !world.hears(other, host))
    ) {
      return world.tell(
        "fact",
        host.name,
        "is not declared dead: it answers or renews its lease, or no host can tell",
      );
    }
    const hasGuests = world.vms.some(({ guests }) => EXECUTING.includes(guests.get(host) ?? "off"));
    if (hasGuests || host.sanlock.place !== "outside") world.wasLiedTo = true;
    this.#machines.declareDead(host, "administrator");
  }

  /** The first host for which this one is isolated writes the requests, as server/evict.ts does. */
  #evict(host: SimHost): void {
    const world = this.#world;
    const asker = world.hosts.find((other) =>
      other.works && this.#daemons.get(other)?.state.hosts.get(host.name)?.state === "isolated"
    );
    if (asker === undefined || world.nowS < world.frozenUntilS) {
      return world.tell("fact", host.name, "is not asked: it is not isolated, or there is a freeze");
    }
    const isTaker = (other: SimHost) =>
      other !== host && other.works && world.hears(asker, other) && !other.spec.isOld &&
      !other.has("maintenance");
    const avoid = world.hosts.filter((other) => !isTaker(other)).map(({ name }) => name);
    const placement = world.placement((name) => !avoid.includes(name));
    for (const vm of world.vms) {
      const { record } = vm, { hostGeneration, phase, desired, eviction: earlier } = record;
      if (record.host !== host.name || phase !== "running" || desired !== "running" || earlier?.isBegun) {
        continue;
      }
      const target = placement.best(demandOf(vm));
      if (target === undefined) continue;
      placement.move(demandOf(vm), target);
      vm.evictedFrom.add(host);
      const eviction = { host: host.name, hostGeneration, by: "", at: world.nowS, graceMs: 1_000 * GRACE_S };
      world.write(vm, { ...record, eviction: { ...eviction, avoid, isBegun: false } });
    }
  }

  /** Returns false if the event cannot happen now. */
  #toVm(kind: EventKind, vm: SimVm, named: SimHost | undefined): boolean {
    const world = this.#world;
    const at = vm.hostsWith(EXECUTING).find(({ runs }) => runs);
    if (kind === "vm-start" || kind === "vm-stop") return this.#request(kind, vm);
    if (kind === "virsh-start" || kind === "virsh-resume") {
      const host = named ?? vm.hostsWith(["paused"])[0] ?? world.host(vm.record.host);
      const guest = vm.guests.get(host);
      if (guest === undefined || vm.transfer !== undefined) return false;
      const isPossible = kind === "virsh-resume" ? guest === "paused" : !ACTIVE.includes(guest);
      if (!isPossible || vm.hostsWith(["unleased"]).length > 0) return false;
      // virsh obeys no promise.
      if (world.hosts.some(({ hold }) => hold.versions.has(vm))) return false;
      // With a paused guest on another host, nobody could tell which of the two is wanted.
      if (vm.hostsWith(["paused"]).some((other) => other !== host) || !world.run(host, vm)) return false;
      vm.intent = vm.record.desired === "stopped" ? "either" : "run";
      return true;
    }
    if (at === undefined) return false;
    if (kind === "guest-crash" || kind === "guest-shutdown") {
      if (kind === "guest-shutdown") vm.intent = "either";
      world.setGuest(at, vm, kind === "guest-crash" ? "off" : "shutdown");
      return true;
    }
    if (vm.guests.get(at) !== "running" || vm.transfer !== undefined || !at.hasLibvirt) return false;
    if (kind === "vm-pause") {
      world.setGuest(at, vm, "paused");
      return true;
    }
    if (!named?.hasLibvirt || ACTIVE.includes(vm.guests.get(named) ?? "off")) return false;
    if (kind === "vm-migrate") {
      if (!at.works || !named.works || vm.record.host !== at.name) return false;
      vm.migration = { from: at, to: named };
    }
    vm.transfer = { from: at, to: named, endsAtS: world.nowS + MIGRATION_S };
    world.setGuest(named, vm, "paused");
    return true;
  }

  /** A request to the VM's host. If that has no power, another host changes only the record. */
  #request(kind: "vm-start" | "vm-stop", vm: SimVm): boolean {
    const world = this.#world;
    const { record } = vm;
    const owner = world.host(record.host);
    const host = owner.upAtS === Infinity ? world.hosts.find(({ works }) => works) : owner;
    const daemon = host && this.#daemons.get(host);
    if (!host?.works || host.spec.isOld || daemon === undefined || daemon.isBusyWith(vm)) return false;
    const active = vm.hostsWith(ACTIVE);
    if (active.some((other) => other !== host || host !== owner)) return false;
    if (kind === "vm-stop") {
      world.write(vm, { ...record, desired: "stopped" });
      if (active.length > 0) world.setGuest(host, vm, "shutdown");
      vm.intent = "off";
      return true;
    }
    if (active.length > 0) return false;
    const phase = record.phase === "failed" ? "released" : record.phase;
    const next = host === owner ? movedTo(record, host.incarnation, "starting") : { ...record, phase };
    world.write(vm, { ...next, ...NO_TROUBLE, desired: "running" });
    if (host === owner) daemon.boot(vm);
    vm.intent = "run";
    return true;
  }
}
