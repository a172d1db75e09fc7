// SPDX-License-Identifier: GPL-2.0-or-later
import type { MemoryBudget } from "../model/api.gen.ts";
import type { HostSettings } from "../model/cluster/host_settings.ts";
import { startRuleOf } from "../model/definition/start_order.ts";
import { INT32_MAX } from "../model/limits.ts";
import type { CustomField } from "../model/vm.ts";
import { isOversized, type VmDemand } from "./figures.ts";
import type { KernelMemory } from "./kernel_memory.ts";

/** The default reserve, as a share of the host's memory. */
const RESERVE_SHARE = 0.01;
/** How long memory is kept for a VM whose migration to this host was accepted. */
const ARRIVAL_MS = 30_000;

/** A VM of this host. */
export interface LedgerVm extends VmDemand {
  readonly uuid: string;
  readonly name: string;
  readonly custom: readonly CustomField[];
  readonly arriving: boolean;
}

/** What the ledger needs from later layers. It must answer from memory. */
export interface MemoryPolicy {
  settings(): Pick<HostSettings, "memoryReserve" | "memoryOvercommit">;
  /** Whether virtxd will start a VM that is off. Undefined leaves that to its autostart settings. */
  willStart(vm: string): boolean | undefined;
}

interface Hold {
  readonly vm: string;
  readonly memoryMiB: number;
}

/** Computes this host's memory budget (accounting.md), from the last sample and the VMs that it has now. */
export class MemoryLedger {
  policy: MemoryPolicy = { settings: () => ({}), willStart: () => undefined };
  /** The VMs that libvirt starts with the host. */
  libvirtAutostarts: ReadonlySet<string> = new Set();
  readonly #vms: () => Iterable<LedgerVm>;
  readonly #now: () => number;
  readonly #holds = new Set<Hold>();
  readonly #arrivals = new Map<string, Hold & { readonly until: number }>();
  #kernel: KernelMemory = { availableMiB: 0, mergedMiB: 0, swappedMiB: 0 };
  #totalMiB = 0;
  /** The resident memory of guests in the last sample. */
  #residentMiB = 0;
  /** What everything else used then, including the overhead of each QEMU. */
  #hostUseMiB: number | undefined;

  /** @param now a monotonic clock, in milliseconds */
  constructor(vms: () => Iterable<LedgerVm>, now: () => number = () => performance.now()) {
    this.#vms = vms;
    this.#now = now;
  }

  /** Takes a sample. The figures of the VMs must be from the same one. */
  measure(totalMiB: number, kernel: KernelMemory): void {
    let residentMiB = 0;
    let unmeasuredMiB = 0;
    for (const vm of this.#vms()) {
      residentMiB += guestResidentMiB(vm);
      if (vm.arriving && !vm.hugepages) unmeasuredMiB += vm.memoryMiB - guestResidentMiB(vm);
    }
    const othersMiB = Math.max(
      0,
      totalMiB - kernel.availableMiB - Math.max(0, residentMiB - kernel.mergedMiB),
    );
    // libvirt may have no figures for an arriving guest. Its growth must not count as the host's as well.
    const growthMiB = Math.max(0, othersMiB - (this.#hostUseMiB ?? othersMiB));
    this.#hostUseMiB = othersMiB - Math.min(growthMiB, unmeasuredMiB);
    this.#residentMiB = residentMiB;
    this.#totalMiB = totalMiB;
    this.#kernel = kernel;
  }

  /** @param except a VM that is about to be checked, and must not stand in its own way */
  budget(except?: string): MemoryBudget {
    const { memoryOvercommit: ratio = 1 } = this.policy.settings();
    const { availableMiB, mergedMiB, swappedMiB } = this.#kernel;
    const { measuredMiB, residentMiB, pendingMiB, dormantMiB } = this.#sums(except);
    const { reserve, forGuestsMiB } = this.#shares();
    // However high the ratio, a host is full once its guests really use its memory, or are swapped out.
    const usedMiB = Math.min(measuredMiB, Math.max(0, residentMiB - mergedMiB) + swappedMiB);
    const headroom = Math.min(ratio * forGuestsMiB - measuredMiB, ratio * (forGuestsMiB - usedMiB)) -
      pendingMiB;
    const freedMiB = Math.max(0, this.#residentMiB - residentMiB - mergedMiB);
    return {
      capacity: toInt32(ratio * this.#totalMiB),
      reserve,
      headroom: toInt32(headroom),
      dormant: toInt32(dormantMiB),
      available: Math.min(this.#totalMiB, availableMiB + freedMiB),
    };
  }

  /** The memory of the VMs that count, for each MiB that is there for guests. */
  presentRatio(): number {
    const { measuredMiB, pendingMiB } = this.#sums(undefined);
    return (measuredMiB + pendingMiB) / Math.max(1, this.#shares().forGuestsMiB);
  }

  /** Whether a VM is off, and nothing is going to start it. */
  isDormant(vm: LedgerVm): boolean {
    if (vm.active || vm.hugepages || this.#holds.values().some((hold) => hold.vm === vm.uuid)) return false;
    return !(this.policy.willStart(vm.uuid) ??
      (this.libvirtAutostarts.has(vm.uuid) || startRuleOf(vm.custom).autostart));
  }

  /**
   * Counts a VM even while it is off, until disposed, because it is about to start.
   * @param memoryMiB counts as long as the VM is not defined here
   */
  hold(vm: string, memoryMiB: number = 0): Disposable {
    const hold = { vm, memoryMiB };
    this.#holds.add(hold);
    return { [Symbol.dispose]: () => this.#holds.delete(hold) };
  }

  /** Counts a VM that is about to arrive, so that two hosts cannot both send one into the same room. */
  expect(vm: string, memoryMiB: number): void {
    this.#arrivals.set(vm, { vm, memoryMiB, until: this.#now() + ARRIVAL_MS });
  }

  /** Ends {@link expect}, because the VM has stopped or is gone. */
  release(vm: string): void {
    this.#arrivals.delete(vm);
  }

  #shares(): { readonly reserve: number; readonly forGuestsMiB: number } {
    const reserve = this.policy.settings().memoryReserve ?? Math.round(RESERVE_SHARE * this.#totalMiB);
    return { reserve, forGuestsMiB: this.#totalMiB - (this.#hostUseMiB ?? 0) - reserve };
  }

  /** `measured` is the memory of guests whose use is known, and `pending` that of the others that count. */
  #sums(
    except: string | undefined,
  ): Record<"measuredMiB" | "residentMiB" | "pendingMiB" | "dormantMiB", number> {
    for (const [vm, { until }] of this.#arrivals) if (until <= this.#now()) this.#arrivals.delete(vm);
    const absent = new Map(
      [...this.#holds, ...this.#arrivals.values()].map((hold) => [hold.vm, hold.memoryMiB]),
    );
    const sums = { measuredMiB: 0, residentMiB: 0, pendingMiB: 0, dormantMiB: 0 };
    for (const vm of this.#vms()) {
      const isAwaited = absent.delete(vm.uuid);
      if (vm.uuid === except || vm.hugepages || isOversized(vm, this.#totalMiB)) continue;
      sums.residentMiB += guestResidentMiB(vm);
      if (guestResidentMiB(vm) > 0 && !vm.arriving) sums.measuredMiB += vm.memoryMiB;
      else sums[!isAwaited && this.isDormant(vm) ? "dormantMiB" : "pendingMiB"] += vm.memoryMiB;
    }
    for (const [vm, memoryMiB] of absent) if (vm !== except) sums.pendingMiB += memoryMiB;
    return sums;
  }
}

/** What QEMU has beyond its guest's memory, or beside its hugepages, is overhead. */
function guestResidentMiB({ active, hugepages, residentMiB, memoryMiB }: VmDemand): number {
  return active && !hugepages ? Math.min(residentMiB, memoryMiB) : 0;
}

function toInt32(value: number): number {
  return Math.max(-INT32_MAX, Math.min(INT32_MAX, Math.floor(value)));
}
