// SPDX-License-Identifier: GPL-2.0-or-later
import type { Rebalancing, RebalancingMove } from "../model/api.gen.ts";
import type { RebalancingLimits } from "../model/cluster/capacity.ts";
import { NO_RULES } from "../model/placement_rules.ts";
import { isRule, type PlacementHost, type PlacementVm } from "./facts.ts";
import { Placement } from "./placement.ts";
import { compareIds } from "./ranking.ts";

/** How many times a host may be judged. It counts steps, not time, so that all hosts agree. */
const STEPS = 3_000_000;
/** How many moves may follow each other before any of them pays. */
const CHAIN_MAX = 6;
/** Trying a move takes about as long as judging so many hosts. */
const MOVE_STEPS = 10;
/** The last move of a chain only tries the best hosts. */
const LAST_TARGETS = 3;
/** Loads have three decimals. */
const SMALLEST_GAIN = 0.001, ROUNDING = 1e-9;

interface Move {
  readonly vm: PlacementVm;
  readonly source: string;
  readonly target: string;
  /** The VM's penalty at its source. It must not be higher at the target. */
  readonly penalty: number;
}

/**
 * Plans migrations: first those that mend a broken rule, then those that lower the load of the fullest hosts.
 * Each move fits when its turn comes, and none is worse for the rules of its VM than staying.
 */
export function rebalance(
  hosts: readonly PlacementHost[],
  vms: readonly PlacementVm[],
  limits: RebalancingLimits,
): Rebalancing {
  const placement = new Placement(hosts, vms);
  const before = placement.highestLoad();
  const search = new Search(placement, vms, limits);
  search.mendRules();
  search.lowerLoads();
  return { moves: search.moves, before, after: placement.highestLoad() };
}

class Search {
  readonly moves: RebalancingMove[] = [];
  readonly #placement: Placement;
  readonly #limits: RebalancingLimits;
  /** The hosts that take part. The prototype gets no VMs that nobody has asked for. */
  readonly #hosts: ReadonlySet<string>;
  /** The VMs that can move, by their present host. */
  readonly #on: Map<string, PlacementVm[]>;
  #steps = STEPS;

  constructor(placement: Placement, vms: readonly PlacementVm[], limits: RebalancingLimits) {
    this.#placement = placement;
    this.#limits = limits;
    const usable = placement.hosts.filter(({ closed, isPrototype }) => !closed && !isPrototype);
    this.#hosts = new Set(usable.map(({ uuid }) => uuid));
    const movable = vms.filter(({ host, bound, isBusy }) =>
      bound === undefined && !isBusy && this.#hosts.has(host)
    );
    this.#on = Map.groupBy(movable.sort(cheapestFirst), ({ host }) => host);
  }

  mendRules(): void {
    for (const vm of [...this.#on.values()].flat().filter(({ rules }) => rules !== NO_RULES)) {
      if (this.moves.length >= this.#limits.moves) return;
      const source = this.#placement.hostOf(vm);
      const broken = this.#placement.verdict(vm, source)?.obstacles.filter(isRule) ?? [];
      if (broken.length === 0) continue;
      const present = broken.some(({ soft }) => !soft) ? Infinity : this.#penalty(vm);
      const better = this.#targets(vm).find(({ penalty }) => penalty < present);
      if (better === undefined) continue;
      this.#keep(
        [{ vm, source, target: better.host, penalty: present }],
        () => `where it is, ${broken[0]?.message}`,
      );
    }
  }

  /** Each step lowers the fullest host that it touches, so the search ends. */
  lowerLoads(): void {
    const stuck = new Set<string>();
    while (this.moves.length < this.#limits.moves && this.#steps > 0) {
      const [host] = [...this.#hosts].filter((host) => !stuck.has(host)).sort((a, b) =>
        this.#load(b) - this.#load(a)
      );
      if (host === undefined) return;
      const before = this.#load(host);
      const chain = this.#shortestChain(
        host,
        before - Math.max(this.#limits.gain, SMALLEST_GAIN),
        stuck.size === 0,
      );
      if (chain === undefined) {
        stuck.add(host);
        continue;
      }
      stuck.clear();
      const name = this.#placement.hosts.find(({ uuid }) => uuid === host)?.name;
      this.#keep(
        chain,
        () => `the load of ${name} falls from ${percent(before)} to ${percent(this.#load(host))}`,
      );
    }
  }

  /**
   * The fewest moves after which no host that they touch has more load than `goal`, in an order in which each
   * one fits. Only the fullest host of all is worth more than one move.
   */
  #shortestChain(host: string, goal: number, isFullest: boolean): readonly Move[] | undefined {
    const longest = Math.min(isFullest ? CHAIN_MAX : 1, this.#limits.moves - this.moves.length);
    let best: readonly Move[] | undefined;

    // A move may overfill its target, or break a rule there. Then the next move is one from that host.
    const extend = (chain: readonly Move[], left: number): void => {
      const touched = [...new Set([host, ...chain.map(({ target }) => target)])];
      const troubled = touched.filter((one) =>
        this.#load(one) > goal + ROUNDING || chain.some((move) => move.target === one && !this.#suits(move))
      );
      const [source] = troubled;
      if (source === undefined) {
        const ordered = this.#ordered(chain);
        if (ordered) {
          [best, goal] = [
            ordered,
            Math.max(...touched.map((one) => this.#load(one))) - SMALLEST_GAIN,
          ];
        }
        return;
      }
      if (troubled.length > left) return;
      for (const vm of this.#on.get(source) ?? []) {
        if (this.#steps < 0 || this.#placement.hostOf(vm) !== source) continue;
        if (vm.isDormant && vm.rules === NO_RULES) continue; // moving it would free nothing
        const penalty = chain.length === 0 ? this.#penalty(vm) : this.#penaltyBefore(vm, chain);
        const targets = left > 1
          ? this.#hosts
          : this.#targets(vm).slice(0, LAST_TARGETS).map(({ host }) => host);
        for (const target of targets) {
          if (target === source || (this.#steps -= MOVE_STEPS) < 0) continue;
          this.#placement.move(vm, target);
          extend([...chain, { vm, source, target, penalty }], left - 1);
          this.#placement.move(vm, source);
        }
      }
    };
    for (let length = 1; length <= longest && best === undefined; length++) extend([], length);
    return best;
  }

  /**
   * The moves, which have been made, in an order in which each one suits its VM. Undefined if none is found.
   */
  #ordered(chain: readonly Move[]): readonly Move[] | undefined {
    for (const { vm, source } of chain) this.#placement.move(vm, source);
    const rest = new Set(chain);
    const ordered: Move[] = [];
    while (rest.size > 0 && this.moves.length + ordered.length < this.#limits.moves) {
      const next = rest.values().find((move) => this.#suits(move)) ?? this.#detour(rest);
      if (next === undefined) break;
      ordered.push({ ...next, source: this.#placement.hostOf(next.vm) });
      this.#placement.move(next.vm, next.target);
      rest.delete(next);
    }
    for (const { vm, target } of rest) this.#placement.move(vm, target);
    return rest.size === 0 ? ordered : undefined;
  }

  /** If moves wait for each other, one of their VMs can wait on a third host. Each VM does that only once. */
  #detour(blocked: Iterable<Move>): Move | undefined {
    for (const move of blocked) {
      if (this.#placement.hostOf(move.vm) !== move.source) continue;
      const [third] = this.#targets(move.vm).filter(({ penalty }) => penalty <= move.penalty);
      if (third) return { ...move, target: third.host };
    }
    return undefined;
  }

  #suits({ vm, target, penalty }: Move): boolean {
    return this.#placement.penalty(vm, target) <= penalty;
  }

  /** The penalty of a VM before these moves were made. */
  #penaltyBefore(vm: PlacementVm, chain: readonly Move[]): number {
    if (vm.rules === NO_RULES) return this.#penalty(vm);
    for (const move of chain) this.#placement.move(move.vm, move.source);
    const penalty = this.#penalty(vm);
    for (const move of chain) this.#placement.move(move.vm, move.target);
    return penalty;
  }

  #keep(chain: readonly Move[], gain: () => string): void {
    for (const { vm, source, target } of chain) {
      this.#placement.move(vm, target);
      this.#on.set(source, this.#on.get(source)?.filter((other) => other !== vm) ?? []);
      this.#on.set(target, [...this.#on.get(target) ?? [], vm].sort(cheapestFirst));
    }
    for (const [position, { vm, source, target }] of chain.entries()) {
      const told = position === chain.length - 1 ? gain() : "it belongs to the next move";
      this.moves.push({
        vm: vm.uuid,
        name: vm.name,
        source,
        target,
        sent: cost(vm),
        live: !vm.isOff,
        gain: told,
      });
    }
  }

  #targets(vm: PlacementVm) {
    this.#steps -= this.#hosts.size;
    const source = this.#placement.hostOf(vm);
    return this.#placement.fitting(vm).filter(({ host }) => host !== source && this.#hosts.has(host));
  }

  /** The penalty for the soft rules of a VM where it is. */
  #penalty(vm: PlacementVm): number {
    const penalty = this.#placement.penalty(vm, this.#placement.hostOf(vm));
    return penalty === Infinity ? 0 : penalty;
  }

  #load(host: string): number {
    return this.#placement.load(host);
  }
}

function cost({ isOff, memoryMiB }: PlacementVm): number {
  return isOff ? 0 : memoryMiB;
}

function cheapestFirst(a: PlacementVm, b: PlacementVm): number {
  return cost(a) - cost(b) || compareIds(a.uuid, b.uuid);
}

function percent(load: number): string {
  return `${Math.round(100 * load)} %`;
}
