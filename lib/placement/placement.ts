// SPDX-License-Identifier: GPL-2.0-or-later
import { CORDON_REASON } from "../model/cluster/host_settings.ts";
import { needText } from "../model/definition/needs.ts";
import { NO_RULES } from "../model/placement_rules.ts";
import type { MigrationObstacle, MigrationVerdict } from "../model/vm.ts";
import { msg, safe, withFields } from "../model/message.ts";
import type { PlacementHost, PlacementVm, Resident } from "./facts.ts";
import { Groups, type Membership, obstacleOf, penaltyOf } from "./groups.ts";
import {
  addedMemory,
  cannotBeat,
  compareIds,
  compareVerdicts,
  loadWith,
  overload,
  score,
  type Usage,
  usageOf,
} from "./ranking.ts";
import { canBeDormant, hasMemoryFor, isOverridden, isTooLarge, memoryObstacle } from "./memory.ts";

/** A host, and what is taken of it after the moves so far. */
interface Slot {
  host: PlacementHost;
  readonly usage: Usage;
  /** The VMs here that count in groups. */
  readonly members: Set<Resident>;
}

const NO_DEMAND = { memoryMiB: 0, hugepages: false, vcpus: 0 };
const NOTHING: readonly string[] = [];
const CORDONED: MigrationObstacle = { code: "cordon", ...withFields("message", CORDON_REASON) };

/**
 * Chooses hosts for VMs. It does no I/O, and the same facts give the same answers on every host, in whatever
 * order they are given. {@link move} only changes this object, so that several VMs can be placed in turn.
 */
export class Placement {
  /** In the order of their UUIDs, which decides between equal hosts. */
  readonly #slots: readonly Slot[];
  readonly #byUuid: ReadonlyMap<string, Slot>;
  readonly #groups = new Groups();
  /** The residents and the VMs that were moved, each with its present host. */
  readonly #where = new Map<
    string,
    { readonly vm: Resident; readonly host: string; readonly isMoved: boolean }
  >();

  /** @param residents the VMs that count in groups. Those without rules can be left out */
  constructor(hosts: Iterable<PlacementHost>, residents: Iterable<Resident> = []) {
    this.#slots = [...hosts].sort((a, b) => compareIds(a.uuid, b.uuid))
      .map((host) => ({ host, usage: usageOf(host.resources), members: new Set() }));
    this.#byUuid = new Map(this.#slots.map((slot) => [slot.host.uuid, slot]));
    for (const vm of residents) {
      if (this.#where.has(vm.uuid)) continue;
      this.#where.set(vm.uuid, { vm, host: vm.host, isMoved: false });
      this.#countInGroups(vm, this.#byUuid.get(vm.host), 1);
    }
  }

  /** All hosts, in the order of their UUIDs. */
  get hosts(): readonly PlacementHost[] {
    return this.#slots.map(({ host }) => host);
  }

  /**
   * The verdict on every host, the best one first, each with all its reasons. The VM's own host counts too.
   */
  rank(vm: PlacementVm): MigrationVerdict[] {
    return this.#without(vm, (groups) => this.#slots.map((slot) => this.#verdict(vm, groups, slot)))
      .sort(compareVerdicts);
  }

  /** The verdict on one host, or undefined if it is not known. */
  verdict(vm: PlacementVm, host: string): MigrationVerdict | undefined {
    const slot = this.#byUuid.get(host);
    return slot && this.#without(vm, (groups) => this.#verdict(vm, groups, slot));
  }

  /** The penalty in the verdict on a host, or Infinity if the VM does not fit there. */
  penalty(vm: PlacementVm, host: string): number {
    const slot = this.#byUuid.get(host);
    return slot ? this.#without(vm, (groups) => this.#judge(vm, groups, slot)) : Infinity;
  }

  /** The first host of {@link rank} if it fits. This is much faster, because it makes no messages. */
  best(vm: PlacementVm): string | undefined {
    return this.#without(vm, (groups) => {
      let best: Slot | undefined;
      let bestScore = Infinity;
      const addedMiB = addedMemory(vm);
      for (const slot of this.#slots) {
        if (cannotBeat(slot.usage, addedMiB, bestScore)) continue;
        const load = loadWith(slot.usage, vm);
        if (score(false, 0, load) >= bestScore) continue;
        const penalty = this.#judge(vm, groups, slot);
        if (penalty === Infinity) continue;
        const scored = score(slot.host.isPrototype === true, penalty, load);
        if (scored < bestScore) [best, bestScore] = [slot, scored];
      }
      return best?.host.uuid;
    });
  }

  /** The hosts of {@link rank} that fit, in the same order, without messages. */
  fitting(vm: PlacementVm): { readonly host: string; readonly penalty: number; readonly load: number }[] {
    return this.#without(vm, (groups) => {
      const found = [];
      for (const slot of this.#slots) {
        const penalty = this.#judge(vm, groups, slot);
        if (penalty === Infinity) continue;
        const load = loadWith(slot.usage, vm);
        const scored = score(slot.host.isPrototype === true, penalty, load);
        found.push({ host: slot.host.uuid, penalty, load, scored });
      }
      return found.sort((a, b) => a.scored - b.scored);
    });
  }

  /** The host that has the VM after the moves so far. Empty if none has. */
  hostOf(vm: Resident): string {
    return this.#where.get(vm.uuid)?.host ?? vm.host;
  }

  /** The load of a host after the moves so far, or 0 if it is not known. */
  load(host: string): number {
    const slot = this.#byUuid.get(host);
    return slot ? loadWith(slot.usage, NO_DEMAND) : 0;
  }

  /** The highest load among the hosts that take VMs. */
  highestLoad(): number {
    return this.#slots.reduce(
      (most, { host, usage }) => Math.max(most, host.closed ? 0 : loadWith(usage, NO_DEMAND)),
      0,
    );
  }

  /** Assumes from now on that the VM is on this host, whether it fits or not. An empty host means none. */
  move(vm: PlacementVm, host: string): void {
    this.#count(vm, -1);
    this.#where.set(vm.uuid, { vm, host, isMoved: true });
    this.#count(vm, 1);
  }

  /** Assumes that these hosts take no VMs, until the result is disposed. */
  close(hosts: readonly string[], closed: MigrationObstacle): Disposable {
    const reopening = new DisposableStack();
    for (const slot of hosts.flatMap((host) => this.#byUuid.get(host) ?? [])) {
      const { host } = slot;
      this.#replaceHost(slot, { ...host, closed });
      reopening.defer(() => this.#replaceHost(slot, host));
    }
    return reopening;
  }

  /** Runs `look` while the VM is on no host, so that it does not stand in its own way. */
  #without<T>(vm: PlacementVm, look: (groups: readonly Membership[]) => T): T {
    this.#count(vm, -1);
    const found = look(this.#groups.of(vm));
    this.#count(vm, 1);
    return found;
  }

  #count(vm: PlacementVm, sign: 1 | -1): void {
    const known = this.#where.get(vm.uuid);
    const slot = this.#byUuid.get(known?.host ?? vm.host);
    if (known) this.#countInGroups(known.vm, slot, sign);
    if (!slot) return;
    const { usage, host } = slot;
    const isDormant = (vm.isDormant || vm.isStarting && !known?.isMoved) && canBeDormant(vm, host.resources);
    if (!isTooLarge(vm, host.resources)) {
      usage[isDormant ? "dormant" : vm.hugepages ? "hugepages" : "memory"] += sign * vm.memoryMiB;
    }
    usage.cpu += sign * Math.round(vm.mhz ?? 0);
  }

  #countInGroups(vm: Resident, slot: Slot | undefined, sign: 1 | -1): void {
    if (vm.rules === NO_RULES) return;
    this.#groups.count(vm, slot?.host, sign);
    if (sign > 0) slot?.members.add(vm);
    else slot?.members.delete(vm);
  }

  #replaceHost(slot: Slot, host: PlacementHost): void {
    for (const vm of slot.members) this.#groups.count(vm, slot.host, -1);
    slot.host = host;
    for (const vm of slot.members) this.#groups.count(vm, slot.host, 1);
  }

  #verdict(vm: PlacementVm, groups: readonly Membership[], slot: Slot): MigrationVerdict {
    const { uuid: host, name, isPrototype } = slot.host;
    const obstacles: MigrationObstacle[] = [];
    const penalty = this.#judge(vm, groups, slot, obstacles);
    const load = loadWith(slot.usage, vm);
    if (penalty === Infinity) return { host, name, fits: false, obstacles, load };
    obstacles.push(...overload(load));
    if (isPrototype) {
      obstacles.push({
        code: "prototype",
        ...withFields("message", msg`it runs openSUSE/virtx`),
        soft: true,
      });
    }
    return { host, name, fits: true, obstacles, load, ...penalty > 0 && { penalty } };
  }

  /**
   * All rules, in one place. Returns Infinity if the host cannot take the VM, and otherwise the penalty for
   * the soft rules that it breaks.
   * @param told receives the reasons
   */
  #judge(vm: PlacementVm, groups: readonly Membership[], slot: Slot, told?: MigrationObstacle[]): number {
    const { host, usage } = slot;
    const isBound = vm.bound !== undefined && host.uuid !== vm.host;
    const cordon = host.isCordoned && host.uuid !== vm.host ? CORDONED : undefined;
    const refusal = host.closed ?? cordon ??
      (isBound ? { code: "device", message: vm.bound } : vm.refused?.get(host.uuid));
    if (refusal) {
      told?.push(refusal);
      return Infinity;
    }
    let penalty = 0;
    const availableMiB = vm.hugepages
      ? usage.hugepagesTotal - usage.hugepages
      : usage.memoryTotal - usage.memory;
    // Plans judge millions of hosts, and this spares most of them a look at their resources.
    const isAmple = vm.memoryMiB <= availableMiB && vm.memoryMiB <= usage.physicalMemory;
    if (!isAmple && !hasMemoryFor(vm, host.resources, availableMiB)) {
      penalty = isOverridden(vm) ? 1 : Infinity;
      if (!told && penalty === Infinity) return Infinity;
      const obstacle = told && memoryObstacle(vm, host.resources, availableMiB);
      if (obstacle) told.push(obstacle);
    }
    if (vm.arch !== undefined && vm.arch !== host.arch) {
      penalty = Infinity;
      told?.push({
        code: "arch",
        ...withFields("message", msg`it is ${safe(host.arch)}, not ${safe(vm.arch)}`),
      });
    }
    for (const network of vm.networks ?? NOTHING) {
      if (host.networks?.includes(network) ?? true) continue;
      penalty = Infinity;
      told?.push({ code: "network", ...withFields("message", msg`it has no ${safe(network)}`) });
    }
    for (const storage of vm.storage ?? NOTHING) {
      if (!host.lacksStorage?.includes(storage)) continue;
      penalty = Infinity;
      told?.push({ code: "storage", ...withFields("message", msg`it does not reach ${safe(storage)}`) });
    }
    // On its own host, its guest may be the one that has taken them.
    for (const need of host.uuid === vm.host ? NOTHING : vm.needs ?? NOTHING) {
      if (host.meets?.includes(need) ?? true) continue;
      penalty = Infinity;
      told?.push({
        code: "equipment",
        ...withFields("message", msg`it cannot provide ${safe(needText(need))}`),
      });
    }
    const lacking = host.uuid === vm.host ? undefined : vm.lacking?.get(host.uuid);
    if (lacking) {
      penalty += lacking.every(({ soft }) => soft) ? 1 : Infinity;
      told?.push(...lacking);
    }
    for (const tag of vm.rules.hostTags) {
      if (host.tags?.includes(tag)) continue;
      penalty = Infinity;
      told?.push({ code: "tag", ...withFields("message", msg`it lacks the tag "${tag}"`) });
    }
    if (host.cpus > 0 && vm.vcpus > host.cpus) {
      penalty += 1;
      told?.push({
        code: "cpus",
        ...withFields("message", msg`it has only ${host.cpus} CPUs for ${vm.vcpus} vCPUs`),
        soft: true,
      });
    }
    if (host.unchecked !== undefined) {
      penalty += 1;
      told?.push({ code: "unchecked", message: host.unchecked, soft: true });
    }
    for (const membership of groups) {
      const added = penaltyOf(membership, host, availableMiB - vm.memoryMiB);
      penalty += added;
      if (added > 0) told?.push(obstacleOf(membership, host, added));
    }
    return penalty;
  }
}
