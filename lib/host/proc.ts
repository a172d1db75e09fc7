// SPDX-License-Identifier: GPL-2.0-or-later
/** Parsers of the text files of the kernel and the distribution. Each gets the content of a file. */

/** CPU time of the whole host since boot, in clock ticks. */
export interface CpuTimes {
  /** Kernel, user and I/O wait time (accounting.md). */
  readonly busy: number;
  readonly all: number;
}

/** Memory in MiB, with hugepages of the default size counted separately. */
export interface MemoryFigures {
  /** Without the memory reserved for hugepages. */
  readonly total: number;
  readonly free: number;
  readonly hp: { readonly total: number; readonly free: number };
}

/** The default of accounting.md: a vcpu is expected to use 25 % of a CPU. */
const DEFAULT_LOAD_FACTOR = 25;

/** The first line of /proc/stat, see proc_stat(5). User time already includes guest time. */
export function parseCpuTimes(text: string): CpuTimes {
  const line = /^cpu +([0-9 ]+)$/m.exec(text)?.[1] ?? "";
  const [user = 0, nice = 0, system = 0, idle = 0, iowait = 0, irq = 0, softirq = 0, steal = 0] = line.split(
    " ",
  )
    .map(Number);
  const busy = user + nice + system + irq + softirq + iowait;
  return { busy, all: busy + idle + steal };
}

/** The numbers of /proc/meminfo by name; see proc_meminfo(5). */
export function meminfoFields(text: string): ReadonlyMap<string, number> {
  const fields = new Map<string, number>();
  for (const [, name = "", value] of text.matchAll(/^([^:]+): +([0-9]+)/gm)) fields.set(name, Number(value));
  return fields;
}

export function parseMeminfo(text: string): MemoryFigures {
  const fields = meminfoFields(text);
  const kib = (name: string) => fields.get(name) ?? 0;
  const mib = (amountKiB: number) => Math.trunc(amountKiB / 1024);
  const pageKiB = kib("Hugepagesize");
  const poolKiB = kib("HugePages_Total") * pageKiB;
  return {
    // Hugetlb covers the pages of all sizes. Kernels before 4.20 do not have it.
    total: mib(kib("MemTotal") - (fields.get("Hugetlb") ?? poolKiB)),
    free: mib(kib("MemFree")),
    hp: { total: mib(poolKiB), free: mib(kib("HugePages_Free") * pageKiB) },
  };
}

/** Converts cpufreq/cpuinfo_max_freq from kHz to MHz, or returns undefined if it contains no number. */
export function parseMaxFrequency(text: string): number | undefined {
  const mhz = Math.trunc(Number.parseInt(text, 10) / 1000);
  return mhz > 0 ? mhz : undefined;
}

/** ID and VERSION_ID of os-release(5), which is a list of shell assignments. */
export function parseOsRelease(text: string): { readonly osid: string; readonly osv: string } {
  const value = (name: string) => {
    const assigned = new RegExp(`^${name}=(.*)$`, "m").exec(text)?.[1]?.trim() ?? "";
    const quoted = /^(["'])(.*)\1$/.exec(assigned)?.[2];
    return quoted?.replace(/\\(.)/g, "$1") ?? assigned;
  };
  return { osid: value("ID"), osv: value("VERSION_ID") };
}

/**
 * The load factor of /etc/numa-preplace.conf, in percent: the value of its line `-o VALUE`. `#` begins a
 * comment. 25 if there is no such file, line or number.
 */
export function parseLoadFactor(text: string | undefined): number {
  for (const line of (text ?? "").split("\n")) {
    const value = Number(/^\s*-o\s+([0-9.]+)\s*$/.exec(line.replace(/#.*/, ""))?.[1]);
    if (Number.isFinite(value)) return value;
  }
  return DEFAULT_LOAD_FACTOR;
}
