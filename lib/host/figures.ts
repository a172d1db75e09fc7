// SPDX-License-Identifier: GPL-2.0-or-later
import type { Hostresource } from "../model/api.gen.ts";
import type { Hostresources } from "../model/cluster/host.ts";
import { counterDelta } from "./counter.ts";
import type { CpuTimes, MemoryFigures } from "./proc.ts";

/** The constant part of a host's capacity. */
export interface HostCapacity {
  /** Logical CPUs: nodes × sockets × cores × threads. */
  readonly cpus: number;
  /** The maximum frequency of one CPU. */
  readonly mhz: number;
  /** How much of a CPU a vcpu is expected to use, in percent. */
  readonly loadFactor: number;
}

/** One measurement of the host. */
export interface HostSample {
  readonly cpu: CpuTimes;
  readonly memory: MemoryFigures;
}

/** The resources that one VM uses. */
export interface VmDemand {
  readonly vcpus: number;
  readonly memoryMiB: number;
  /** Resident memory of its QEMU process in MiB, without hugepages. */
  readonly residentMiB: number;
  /** Whether its memory consists of hugepages, which are all taken at the start. */
  readonly hugepages: boolean;
  readonly active: boolean;
  readonly mhzUsed: number;
}

/** Whether a VM can never start with this much memory of its kind. It then reserves none. */
export function isOversized({ active, memoryMiB }: VmDemand, totalMiB: number): boolean {
  return !active && memoryMiB > totalMiB;
}

/** The host's resources (accounting.md). Without a previous sample the CPU use is unknown, and 0. */
export function hostResources(
  capacity: HostCapacity,
  before: HostSample | undefined,
  now: HostSample,
  vms: Iterable<VmDemand>,
): Hostresources {
  let vcpus = 0;
  let mhzUsed = 0;
  const memory = { reserved: 0, used: 0 };
  const hugepages = { reserved: 0, used: 0 };
  for (const vm of vms) {
    vcpus += vm.vcpus;
    mhzUsed += vm.mhzUsed;
    memory.used += vm.residentMiB;
    const { total } = vm.hugepages ? now.memory.hp : now.memory;
    if (!isOversized(vm, total)) (vm.hugepages ? hugepages : memory).reserved += vm.memoryMiB;
    if (vm.hugepages && vm.active) hugepages.used += vm.memoryMiB;
  }
  const total = capacity.cpus * capacity.mhz;
  const used = before ? busyShare(before.cpu, now.cpu) * total : 0;
  const cpuReserved = vcpus * capacity.mhz * capacity.loadFactor / 100;
  const { hp } = now.memory;
  return {
    memory: resource(now.memory.total, now.memory.total - now.memory.free, memory.used, memory.reserved),
    hp: resource(hp.total, hp.total - hp.free, hugepages.used, hugepages.reserved),
    cpu: resource(total, used, mhzUsed, cpuReserved),
  };
}

/** The resources of a sample, with the memory that these VMs reserve instead of what was reserved then. */
export function withReservations({ memory, hp, cpu }: Hostresources, vms: Iterable<VmDemand>): Hostresources {
  const reserved = { memory: 0, hp: 0 };
  for (const vm of vms) {
    const { total } = vm.hugepages ? hp : memory;
    if (!isOversized(vm, total)) reserved[vm.hugepages ? "hp" : "memory"] += vm.memoryMiB;
  }
  const reserving = (before: Hostresource, reservedvms: number) => {
    return { ...before, reservedvms, availablevms: before.availablevms + before.reservedvms - reservedvms };
  };
  return { memory: reserving(memory, reserved.memory), hp: reserving(hp, reserved.hp), cpu };
}

/** The share of CPU time between two samples that was not idle, from 0 to 1. */
function busyShare(before: CpuTimes, now: CpuTimes): number {
  const all = counterDelta(before.all, now.all);
  return all > 0 ? Math.min(1, counterDelta(before.busy, now.busy) / all) : 0;
}

function resource(total: number, used: number, usedvms: number, reservedvms: number): Hostresource {
  // VMs and host are not measured at the same instant, and VMs share pages, so the difference may be slightly
  // negative.
  const usedos = Math.max(0, used - usedvms);
  return {
    total: Math.round(total),
    used: Math.round(used),
    free: Math.round(total - used),
    usedos: Math.round(usedos),
    reservedvms: Math.round(reservedvms),
    usedvms: Math.round(usedvms),
    availablevms: Math.round(total - reservedvms - usedos),
  };
}
