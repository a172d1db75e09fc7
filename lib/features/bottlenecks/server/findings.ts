// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides from a guest's rates and limits what holds it back, and says so. Pure. */
import type { Bottleneck, GuestLimits } from "../../../model/api.gen.ts";
import { ceilSize } from "../../../model/sizes.ts";
import type { DiskRates, GuestRates } from "./meter.ts";

/** From this share of a limit on, the limit is what sets the pace. */
const AT_LIMIT = 0.9;
const CPU_WAIT_PERCENT = 10;
/** Even a hard disk under load answers faster. */
const SLOW_DISK_MS = 50;
/** Fewer requests than this per second make no average. */
const MIN_IOPS = 0.5;
const MAJOR_FAULTS_PER_S = 10;
const GUEST_SWAP_KIB_PER_S = 256;
/** Windows counts each page that it reads from a disk as swapped in, so memory must be scarce too. */
const SWAPPING_FROM_USE = 0.8;
const MEMORY_STALL_PERCENT = 20;

/** The guest's host at that time. */
export interface HostLoad {
  /** In percent of all its CPUs. */
  readonly cpu: number;
  /** The share of the time in which tasks waited for memory, in percent (psi.rst). */
  readonly memoryStall: number;
  /** The pool of a disk, if it is in one. */
  readonly poolOf: (path: string) => string | undefined;
}

/** Its own limits come first, then its host and its storage, then what only a larger VM would mend. */
export function findBottlenecks(
  rates: GuestRates,
  limits: GuestLimits,
  host: HostLoad,
): readonly Bottleneck[] {
  const disks = rates.disks.flatMap((disk) => {
    const own = limits.disks.find(({ target }) => target === disk.target);
    return own ? diskBottleneck(disk, own, host) ?? [] : [];
  });
  const cpu = cpuBottleneck(rates, limits, host);
  const all = [
    ...disks,
    ...netBottlenecks(rates, limits),
    ...cpu ? [cpu] : [],
    ...memoryBottlenecks(rates, limits, host),
  ];
  return all.toSorted((a, b) => BOTTLENECK_KINDS.indexOf(a.kind) - BOTTLENECK_KINDS.indexOf(b.kind));
}

export const BOTTLENECK_KINDS = [
  "iops_limit",
  "throughput_limit",
  "network_limit",
  "cpu_limit",
  "host_memory",
  "cpu_wait",
  "slow_disk",
  "guest_memory",
  "cpu_busy",
] as const;

/** A throttled vCPU also waits in the run queue, so a quota is checked before the host is blamed. */
function cpuBottleneck(
  { cpu, cpuWait = 0, vcpuUse }: GuestRates,
  limits: GuestLimits,
  host: HostLoad,
): Bottleneck | undefined {
  if (isAt(cpu, limits.cpu)) {
    return { kind: "cpu_limit", message: `It is at its CPU limit of ${limits.cpu} % of one CPU` };
  }
  if (cpuWait >= CPU_WAIT_PERCENT) {
    const pinned = limits.pinned ? `, and it is pinned to CPUs ${limits.pinned}` : "";
    const quota = limits.cpu ? `; its CPU limit of ${limits.cpu} % may delay bursts` : "";
    return {
      kind: "cpu_wait",
      message:
        `It waits for a host CPU ${cpuWait} % of the time: its host is ${host.cpu} % busy${pinned}${quota}`,
    };
  }
  const busy = vcpuUse.filter((percent) => isAt(percent, 100)).length;
  if (busy === 0) return undefined;
  const which = vcpuUse.length === 1 ? "its only vCPU" : `${busy} of its ${vcpuUse.length} vCPUs`;
  return { kind: "cpu_busy", message: `The guest keeps ${which} fully busy` };
}

function diskBottleneck(
  { iops: [reads, writes], bytes, latencyMs }: DiskRates,
  limits: GuestLimits["disks"][number],
  host: HostLoad,
): Bottleneck | undefined {
  const { path } = limits;
  const readKiB = bytes[0] / 1024;
  const writtenKiB = bytes[1] / 1024;
  const checks = [
    ["iops_limit", reads + writes, limits.iops, `${limits.iops} IOPS`],
    ["iops_limit", reads, limits.readiops, `${limits.readiops} read IOPS`],
    ["iops_limit", writes, limits.writeiops, `${limits.writeiops} write IOPS`],
    ["throughput_limit", readKiB + writtenKiB, limits.throughput, rateText(limits.throughput)],
    ["throughput_limit", readKiB, limits.read, `${rateText(limits.read)} for reads`],
    ["throughput_limit", writtenKiB, limits.written, `${rateText(limits.written)} for writes`],
  ] as const;
  const latency = `requests take ${Math.round(latencyMs)} ms`;
  for (const [kind, rate, limit, words] of checks) {
    if (isAt(rate, limit)) {
      return { kind, path, message: `Disk ${path} is at its limit of ${words}: ${latency}` };
    }
  }
  if (latencyMs < SLOW_DISK_MS || reads + writes < MIN_IOPS) return undefined;
  const pool = host.poolOf(path);
  const limit = checks.find(([, , limit]) => limit !== undefined)?.[3];
  // QEMU counts the time in its throttle queue, so a burst can explain the latency as well as the pool.
  const message = limit !== undefined
    ? `Disk ${path} is slow: ${latency}, because of its storage or of bursts above its limit of ${limit}`
    : `${pool ? `Pool ${pool}` : "Its storage"} is slow: ${latency} on disk ${path}`;
  return { kind: "slow_disk", path, message };
}

function netBottlenecks({ nets }: GuestRates, limits: GuestLimits): readonly Bottleneck[] {
  return limits.nets.flatMap((nic): Bottleneck[] => {
    const rates = nets.find(({ device }) => device === nic.device);
    const way = (["received", "sent"] as const).find((way) => isAt((rates?.[way] ?? 0) / 1024, nic[way]));
    if (way === undefined) return [];
    const limit = `${way === "sent" ? "outbound" : "inbound"} limit of ${rateText(nic[way])}`;
    return [{ kind: "network_limit", mac: nic.mac, message: `NIC ${nic.mac} is at its ${limit}` }];
  });
}

function* memoryBottlenecks(rates: GuestRates, limits: GuestLimits, host: HostLoad): Generator<Bottleneck> {
  if (rates.hostSwappedKiB > 0 && rates.majorFaults >= MAJOR_FAULTS_PER_S) {
    const swapped = `has swapped out ${ceilSize(Math.ceil(rates.hostSwappedKiB / 1024))} of its memory`;
    const faults = `reads it back ${Math.round(rates.majorFaults)} times a second`;
    yield { kind: "host_memory", message: `Its host ${swapped}, and ${faults}` };
  } else if (host.memoryStall >= MEMORY_STALL_PERCENT) {
    const stall = `tasks there wait for it ${Math.round(host.memoryStall)} % of the time`;
    yield { kind: "host_memory", message: `Its host is short of memory: ${stall}` };
  }
  const usedMiB = (rates.guestUsedKiB ?? 0) / 1024;
  const isNearlyFull = usedMiB >= SWAPPING_FROM_USE * limits.memory;
  if (isNearlyFull && rates.guestSwapInKiBPerS >= GUEST_SWAP_KIB_PER_S) {
    const swapping = `it reads ${rateText(rates.guestSwapInKiBPerS)} from its swap space`;
    yield { kind: "guest_memory", message: `The guest is short of memory: ${swapping}` };
  } else if (isAt(usedMiB, limits.memory)) {
    const use = `it uses ${Math.round(100 * usedMiB / limits.memory)} % of ${ceilSize(limits.memory)}`;
    yield { kind: "guest_memory", message: `The guest is short of memory: ${use} without its caches` };
  }
}

function isAt(rate: number, limit: number | undefined): boolean {
  return limit !== undefined && limit > 0 && rate >= AT_LIMIT * limit;
}

function rateText(kib: number = 0): string {
  return kib < 1024 ? `${Math.round(kib)} KiB/s` : `${Number((kib / 1024).toFixed(1))} MiB/s`;
}
