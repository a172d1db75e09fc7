// SPDX-License-Identifier: GPL-2.0-or-later
/** Settings of ZFS that endanger or slow down the disks of VMs. */
import { ARC_STATS_FILE, arcStat } from "../host/kernel_memory.ts";
import type { Libc } from "../posix/libc.ts";
import type { Mount } from "../posix/mounts.ts";
import { runTool } from "../posix/run_tool.ts";
import type { Problem } from "../setup/problems.ts";
import { ZFS } from "../storage/pool_encryption.ts";

/** The cluster size of qcow2. ZFS rewrites a whole record for each write into it. */
const CLUSTER_BYTES = 65_536;
const MIB = 2 ** 20;

export interface ZfsFindings {
  readonly problems: readonly Problem[];
  readonly advice: readonly Problem[];
}

interface Rule {
  readonly property: string;
  readonly isBad: (value: string) => boolean;
  readonly better: string;
  readonly harm: string;
  readonly kind: keyof ZfsFindings;
}

const RULES: readonly Rule[] = [{
  property: "sync",
  isBad: (value) => value === "disabled",
  better: "standard",
  harm: "a power cut loses writes that guests have flushed, and backups that were reported as done",
  kind: "problems",
}, {
  // ZFS has this property since 2.3. Until then, it ignored O_DIRECT.
  property: "direct",
  isBad: (value) => value !== "disabled",
  better: "disabled",
  harm: "a guest that changes a page while it is being written gets an I/O error",
  kind: "advice",
}, {
  property: "recordsize",
  isBad: (value) => Number(value) > CLUSTER_BYTES,
  better: "64K",
  harm: "each small write of a guest rewrites more than a qcow2 cluster. Only new disks get the new size",
  kind: "advice",
}, {
  property: "compression",
  isBad: (value) => value === "off",
  better: "lz4",
  harm: "the zeros that guests write take up space",
  kind: "advice",
}, {
  property: "dedup",
  isBad: (value) => value !== "off",
  better: "off",
  harm: "its table takes memory that the guests need, and slows their writes",
  kind: "advice",
}];

/** @param mounts those of /vms and its pools */
export async function zfsFindings(
  kernel: Pick<Libc, "findKernelFile">,
  mounts: readonly Mount[],
  run: typeof runTool = runTool,
): Promise<ZfsFindings> {
  const datasets = new Set(mounts.filter(({ type }) => type === "zfs").map(({ source }) => source));
  if (datasets.size === 0) return { problems: [], advice: [] };
  const findings: Record<keyof ZfsFindings, Problem[]> = { problems: [], advice: [...cacheAdvice(kernel)] };
  // Naming a property that this version of ZFS lacks would be an error.
  const { code, stdout, stderr } = await run(ZFS, ["get", "-Hp", "all", ...datasets]);
  if (code !== 0) findings.problems.push({ what: `Cannot read the properties of ZFS datasets: ${stderr}` });
  for (const [dataset = "", property, value = ""] of stdout.split("\n").map((line) => line.split("\t"))) {
    const rule = RULES.find((one) => one.property === property && one.isBad(value));
    if (rule === undefined) continue;
    findings[rule.kind].push({
      what: `The ZFS dataset ${dataset} has ${property}=${value}: ${rule.harm}`,
      todo: `zfs set ${property}=${rule.better} ${/\s/.test(dataset) ? `'${dataset}'` : dataset}`,
    });
  }
  return findings;
}

/** The cache gives memory back, but can be too slow at it for a large guest that starts. */
function cacheAdvice(kernel: Pick<Libc, "findKernelFile">): readonly Problem[] {
  const stats = kernel.findKernelFile(ARC_STATS_FILE) ?? "";
  const limit = arcStat(stats, "c_max");
  const memory = arcStat(stats, "memory_all_bytes");
  if (!(limit > memory / 2)) return [];
  const better = Math.ceil(Math.max(memory / 8, 2 * arcStat(stats, "c_min")) / MIB) * MIB;
  return [{
    what: `The cache of ZFS may take ${Math.round(100 * limit / memory)} % of the memory, and may not give ` +
      "it back fast enough when a large guest starts",
    todo: `echo ${better} >/sys/module/zfs/parameters/zfs_arc_max; ` +
      `echo options zfs zfs_arc_max=${better} >>/etc/modprobe.d/zfs.conf`,
  }];
}
