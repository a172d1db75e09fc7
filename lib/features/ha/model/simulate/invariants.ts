// SPDX-License-Identifier: GPL-2.0-or-later
import { promisesForS } from "../../../../model/hold/promises.ts";
import { deadAfterS } from "../../../../model/lease.ts";
import type { EventKind } from "./scenario.ts";
import { ACTIVE, demandOf, EXECUTING, type SimHost, type SimVm, type World } from "./world.ts";

/** What must hold in every scenario. ha-proof.md tells why it does. */
const INVARIANTS = {
  H1: "a VM executes on at most one host",
  H2: "a VM is only claimed after its host has lost or released it",
  H3: "a VM that should run is restarted in time, and one that should be off stays off",
  H4: "a host without a fault of its own keeps its guests, unless an administrator evicts them",
  H5: "a guest executes only under its lease, or under the promises of all other hosts",
  H6: "each generation of a record follows from the one before it",
  H7: "everything comes to rest",
  H8: "two hosts never fence each other",
} as const;
export type Invariant = keyof typeof INVARIANTS;

export interface Violation {
  readonly invariant: Invariant;
  readonly atS: number;
  readonly text: string;
}

/** While only these last, VMs must be restarted. Other events delay that for as long as they last. */
const TOLERATED: ReadonlySet<EventKind> = new Set([
  "power-cut",
  "shutdown",
  "network-cut",
  "network-one-way",
  "serf-killed",
  "storage-cut",
  "maintenance",
  "virtxd-killed",
  "virtxd-hung",
  "libvirtd-killed",
  "clock-fast",
  "clock-slow",
]);
/** A host that works for so long after a guest has shut down or started must have noticed that. */
const NOTICE_S = 10;
/** The time for turns, claims and starts, and for a failed start or two. */
const WORK_S = 45;
/** The limits that high-availability.md promises. */
const BACK_OFF_MAX_S = 300, LOSSES_MAX = 10;

/** What the checker has seen of a VM. */
interface History {
  /** Since when it should have been restarted. */
  dueSinceS: number;
  /** For how long its host could have noticed that the guest is in this state. */
  noticedS: number;
  guest?: string | undefined;
  starts: number;
}

/** Checks the invariants against what is true. It knows nothing of what the decision core thinks. */
export class Checker {
  /** The first one of each invariant. */
  readonly violations: Violation[] = [];
  readonly #world: World;
  readonly #histories = new Map<SimVm, History>();
  #checked = -1;

  constructor(world: World) {
    this.#world = world;
    for (const vm of world.vms) {
      this.#histories.set(vm, { dueSinceS: Infinity, noticedS: 0, starts: 0 });
    }
  }

  violate(invariant: Invariant, subject: string, text: string): void {
    if (this.violations.some((known) => known.invariant === invariant)) return;
    this.violations.push({ invariant, atS: this.#world.nowS, text: `${subject} ${text}` });
    this.#world.tell("violation", subject, `${text} (${invariant}: ${INVARIANTS[invariant]})`);
  }

  /** Is called before a host replaces a record. */
  writes(host: SimHost, vm: SimVm, basedOn: number): void {
    if (basedOn !== vm.generation) {
      this.violate("H6", host.name, `has replaced a record of ${vm.name} unseen`);
    }
  }

  /** Is called before a claim is written. */
  claims(host: SimHost, vm: SimVm): void {
    const { phase, host: name, hostGeneration } = vm.record;
    const owner = this.#world.host(name), { sanlock } = owner;
    if (phase === "released" || phase === "claimed" || phase === "starting") return;
    const guest = vm.guests.get(owner);
    // A suspended host counts: its sanlock ends its guests as soon as it runs again, or else its watchdog.
    const isReset = this.#world.scenario.hasWatchdog && sanlock.isOverdue(owner.clock);
    const hasStopped = sanlock.place === "outside" ||
      (sanlock.hasExpired(owner.clock) && (owner.hasSanlock || isReset || owner.has("host-suspended")));
    const isHeld = owner.hold.versions.has(vm) && !owner.has("host-suspended");
    if ((hasStopped || sanlock.sector.generation > hostGeneration) && guest !== "unleased" && !isHeld) return;
    this.violate("H2", host.name, `has claimed ${vm.name}, although ${name} has not lost it`);
  }

  /** Is called when virtxd has started a guest. */
  restarts(host: SimHost, vm: SimVm): void {
    const history = this.#histories.get(vm);
    if (history !== undefined) history.starts++;
    if (vm.intent === "off") this.violate("H3", vm.name, `was started on ${host.name}, but should be off`);
  }

  /** Is called when a host or a guest is ended for the sake of leases or high availability. */
  harms(host: SimHost, what: string): void {
    if (!host.isAffected) this.violate("H4", host.name, `${what}, although it had no fault of its own`);
  }

  /** Gives all VMs their full time again, because something has happened. */
  disturb(): void {
    for (const history of this.#histories.values()) history.dueSinceS = Infinity;
    this.#checked = -1;
  }

  /** Checks the present second. */
  check(): void {
    const world = this.#world;
    const hasChanged = world.version !== this.#checked;
    this.#checked = world.version;
    for (const host of world.hosts) if (host.hold.versions.size > 0) this.#checkPromises(host);
    for (const [vm, history] of this.#histories) {
      if (vm.intent === "either") this.#awaitNotice(vm, history);
      if (hasChanged) {
        this.#checkCopies(vm);
        history.dueSinceS = this.#isDue(vm, history) ? Math.min(history.dueSinceS, world.nowS) : Infinity;
      }
      const downS = world.nowS - history.dueSinceS;
      if (downS > WORK_S && downS > this.#budgetS(vm, history)) {
        this.violate("H3", vm.name, `has been down for ${downS} s, although a host could take it`);
      }
    }
  }

  /** Whether a VM is down that must be restarted. */
  get isWaiting(): boolean {
    const isLate = this.violations.some(({ invariant }) => invariant === "H3");
    return !isLate && [...this.#histories.values()].some(({ dueSinceS }) => dueSinceS < Infinity);
  }

  /** Any member that is not quiet could take the guests that a host holds. */
  #checkPromises(host: SimHost): void {
    const rival = this.#world.hosts.find((other) =>
      other !== host && other.sanlock.place === "joined" && other.hold.quietForS <= 0
    );
    if (host.runs && rival) {
      this.violate("H5", host.name, `holds guests without the promise of ${rival.name}`);
    }
  }

  #checkCopies(vm: SimVm): void {
    const copies = vm.hostsWith(EXECUTING).filter(({ runs }) => runs);
    if (copies.length > 1) {
      this.violate(
        "H1",
        vm.name,
        `runs on ${copies.map(({ name }) => name).join(" and ")}`,
      );
    }
    for (const host of copies) {
      const isHolder = vm.holder?.host === host.name &&
        vm.holder.hostGeneration === host.sanlock.sector.generation;
      if (isHolder || host.hold.versions.has(vm) || vm.guests.get(host) === "unleased") continue;
      this.violate("H5", vm.name, `runs on ${host.name} without its lease`);
    }
  }

  #awaitNotice(vm: SimVm, history: History): void {
    const owner = this.#world.host(vm.record.host);
    const guest = vm.guests.get(owner);
    const canNotice = owner.works && owner.delayS === 0 && !owner.spec.isOld && vm.migration === undefined &&
      (guest === "shutdown" || guest === "running") && guest === history.guest &&
      owner.incarnation.hostGeneration === vm.record.hostGeneration &&
      (vm.record.phase === "running" || vm.record.desired === "stopped");
    history.noticedS = canNotice ? history.noticedS + 1 : 0;
    history.guest = guest;
    if (history.noticedS > NOTICE_S) [vm.intent, history.noticedS] = [guest === "running" ? "run" : "off", 0];
  }

  /** Whether a VM is down, and none of the exceptions applies that high-availability.md names. */
  #isDue(vm: SimVm, { starts }: History): boolean {
    const world = this.#world;
    const { record, spec: { policy } } = vm;
    if (vm.intent !== "run" || vm.hostsWith(ACTIVE).length > 0 || world.nowS < world.frozenUntilS) {
      return false;
    }
    const isCalm = vm.events.length === 0 &&
      world.hosts.every(({ events }) => events.every(({ kind }) => TOLERATED.has(kind)));
    const owner = world.host(record.host);
    // Only its own host can tell that a guest has crashed.
    const isBlind = owner.isMember && (owner.spec.isOld || !owner.works) && record.phase === "running" &&
      owner.incarnation.hostGeneration === record.hostGeneration;
    if (!isCalm || isBlind || record.lostHosts.length >= LOSSES_MAX - 1) return false;
    if (record.phase === "unguarded" && !owner.works && owner.testimony === undefined) return false;
    if (record.phase === "failed" && starts >= policy.maxRestarts) return false;
    const lost = new Set([...record.lostHosts, record.host].filter((name) => world.host(name).isAffected));
    const isConfined = lost.size >= policy.maxHostLosses;
    return world.placement((name) => world.host(name).upAtS <= world.nowS).fitting(demandOf(vm)).some(
      ({ host: name }) => {
        const host = world.host(name);
        return host.works && !host.spec.isOld && !host.has("maintenance") &&
          (!isConfined || record.lostHosts.includes(name));
      },
    );
  }

  /** How long a restart may take. Each wait counts only if the scenario has a reason for it. */
  #budgetS({ record }: SimVm, { starts }: History): number {
    const { scenario: { timing, settings, events }, hosts, vms } = this.#world;
    const proofS = 1.02 * deadAfterS(timing) + 4 * timing.ioTimeoutS;
    const hasRejoined = hosts.some(({ sanlock }) => sanlock.sector.generation > 1);
    const hasPromised = hosts.some(({ hold }) => hold.promisedAtS > -Infinity);
    const quietS = (hasPromised ? promisesForS(timing) : 0) + (hasPromised || hasRejoined ? proofS : 0);
    const hasOrder = vms.some(({ spec }) => spec.policy.order < record.policy.order);
    const startOrderMs = vms.reduce(
      (sum, { spec: { startRule } }) => sum + (startRule ? settings.orderMs + startRule.delayMs : 0),
      0,
    );
    const waitsMs = (hasRejoined ? settings.coldStartMs : 0) + (hasOrder ? settings.orderMs : 0) +
      settings.homeMs + startOrderMs +
      (record.phase !== "running" || starts > 0 ? settings.orderMs : 0);
    const troubles = record.crashes + record.lostHosts.length + record.rounds + record.avoid.length;
    const lateS = events.reduce((sum, { byS = 0 }) => sum + Math.abs(byS), 0);
    const queueS = 5 * vms.length / settings.parallelStarts;
    return Math.max(proofS, quietS) + waitsMs / 1000 + Math.min(BACK_OFF_MAX_S, 4 * 2 ** troubles) + lateS +
      queueS + WORK_S;
  }
}
