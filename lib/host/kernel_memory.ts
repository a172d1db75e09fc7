// SPDX-License-Identifier: GPL-2.0-or-later
/** How much memory the kernel could give to guests. On a host that has run for long, little is ever free. */
import type { Libc } from "../posix/libc.ts";
import { meminfoFields } from "./proc.ts";

export const ARC_STATS_FILE = "/proc/spl/kstat/zfs/arcstats";
const KSM_SHARING_FILE = "/sys/kernel/mm/ksm/pages_sharing";
const MIB = 1024 * 1024;

export interface KernelMemory {
  /** What is free, or in caches that shrink on demand. */
  readonly availableMiB: number;
  /** What KSM saves. Each guest's resident memory includes the pages that it shares. */
  readonly mergedMiB: number;
  /** What is in swap space only. */
  readonly swappedMiB: number;
}

/** @param meminfo the content of /proc/meminfo */
export function readKernelMemory(
  libc: Pick<Libc, "findKernelFile" | "pageBytes">,
  meminfo: string,
): KernelMemory {
  const fields = meminfoFields(meminfo);
  const mib = (name: string): number => (fields.get(name) ?? 0) / 1024;
  const arcMiB = reclaimableArcBytes(libc.findKernelFile(ARC_STATS_FILE) ?? "") / MIB;
  const mergedPages = Number(/^\d{1,15}$/m.exec(libc.findKernelFile(KSM_SHARING_FILE) ?? "")?.[0] ?? 0);
  return {
    availableMiB: Math.trunc(mib(fields.has("MemAvailable") ? "MemAvailable" : "MemFree") + arcMiB),
    mergedMiB: Math.trunc(mergedPages * libc.pageBytes / MIB),
    swappedMiB: Math.max(0, Math.trunc(mib("SwapTotal") - mib("SwapFree") - mib("SwapCached"))),
  };
}

/** ZFS's cache is not part of MemAvailable, but shrinks to c_min under pressure. */
function reclaimableArcBytes(arcstats: string): number {
  return Math.max(0, arcStat(arcstats, "size") - arcStat(arcstats, "c_min")) || 0;
}

/** A counter in the text of {@link ARC_STATS_FILE}, or NaN if it is missing. */
export function arcStat(arcstats: string, name: string): number {
  return Number(new RegExp(`^${name} +\\d+ +(\\d{1,18})$`, "m").exec(arcstats)?.[1]);
}
