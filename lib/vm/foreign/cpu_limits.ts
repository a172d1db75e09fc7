// SPDX-License-Identifier: GPL-2.0-or-later
/** The CPU limits, weights and affinities of other products, in our units. */
import { canonicalCpus, cpusIn } from "../../model/cpu_list.ts";

const WEIGHT_MIN = 2;
const WEIGHT_MAX = 10_000;
/** That of a guest without `cpu_shares`, under version 2 of Linux's control groups. */
const DEFAULT_WEIGHT = 100;
const QUOTA_MAX = 409_600;
/** VMware's levels of CPU shares, per vCPU. */
const NORMAL_SHARES = 1_000;
const SHARE_LEVELS: ReadonlyMap<string, number> = new Map([["low", 500], ["high", 2_000]]);

/** Undefined if the text is no list of CPUs, such as "all". */
export function cpuPin(list: string): string | undefined {
  const plain = list.replaceAll(" ", "");
  return cpusIn(plain) && canonicalCpus(plain);
}

/** The nearest value of `cpu_shares`. */
export function cpuWeight(weight: number): number | undefined {
  return weight > 0 ? Math.min(WEIGHT_MAX, Math.max(WEIGHT_MIN, Math.round(weight))) : undefined;
}

/** The value of `cpu_quota` for a limit in whole CPUs. */
export function cpuQuota(cpus: number): number | undefined {
  const percent = Math.max(1, Math.round(100 * cpus));
  return cpus > 0 && percent <= QUOTA_MAX ? percent : undefined;
}

/**
 * The weight that ranks a VM among others as VMware did. Undefined for normal shares.
 * @param shares a level, or a number for the whole VM
 */
export function weightOfShares(shares: string, vcpus: number): number | undefined {
  const perCpu = SHARE_LEVELS.get(shares.toLowerCase()) ?? Number(shares) / vcpus;
  return perCpu === NORMAL_SHARES ? undefined : cpuWeight(DEFAULT_WEIGHT * perCpu / NORMAL_SHARES);
}
