// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings of an imported VM that only work on some hosts. It keeps those that this host can meet. */
import type { Equipment } from "../../host/equipment.ts";
import { needsIn } from "../../model/definition/needs.ts";
import { vcpus, type Vmdef } from "../../model/vm.ts";
import { cpuQuota } from "./cpu_limits.ts";
import type { SourceFacts } from "./source_facts.ts";

export interface HostResources {
  readonly equipment: Pick<Equipment, "lacks">;
  /** The named CPU models that it can run. */
  readonly cpuModels: ReadonlySet<string>;
  /** The clock of one CPU; 0 if it is unknown. */
  readonly mhz: number;
  /** Its free hugepages of the default size. */
  readonly hugepagesMiB: number;
}

export const DEFAULT_CPU_MODEL = "host-model";

/**
 * Leaves out what would keep the VM from starting: its former host had other CPUs, and may have allocated
 * hugepages on demand. Converts a limit in MHz by the clock of this host.
 */
export async function withHostSettings(
  found: Vmdef,
  { cpuLimitMHz }: SourceFacts,
  { equipment, cpuModels, mhz, hugepagesMiB }: HostResources,
): Promise<{ readonly def: Vmdef; readonly dropped: readonly string[] }> {
  const lacking = (await equipment.lacks(needsIn(found))).map(({ need }) => need);
  const lacks = (kind: string): boolean => lacking.some((need) => need.startsWith(`${kind}:`));
  const dropped: string[] = [];
  let def = found;

  if (lacks("cpus")) {
    const { cpu_pin, ...unpinned } = def;
    def = unpinned;
    dropped.push(`pinning to the CPUs ${cpu_pin}, which this host lacks`);
  }
  if (def.memory.hp && (def.hugepage_size ? lacks("pages") : hugepagesMiB < def.memory.total)) {
    const { hugepage_size: _, ...rest } = def;
    def = { ...rest, memory: { ...def.memory, hp: false } };
    dropped.push("hugepages, of which this host has too few");
  }
  const { model } = def.cpudef;
  if (model !== DEFAULT_CPU_MODEL && (!cpuModels.has(model) || lacks("feature"))) {
    const { cpu_features = [], ...rest } = def;
    const removed = cpu_features.filter((feature) => feature.startsWith("-"));
    def = {
      ...rest,
      ...removed.length > 0 && { cpu_features: removed },
      cpudef: { ...def.cpudef, model: DEFAULT_CPU_MODEL },
    };
    dropped.push(
      `CPU model ${model}, which this host cannot run with its flags; it gets ${DEFAULT_CPU_MODEL}`,
    );
  }
  if (cpuLimitMHz !== undefined) {
    const cpu_quota = cpuQuota(Math.min(cpuLimitMHz / mhz, vcpus(def.cpudef)));
    if (mhz > 0 && cpu_quota !== undefined) def = { ...def, cpu_quota };
    else {
      dropped.push(
        `CPU limit of ${cpuLimitMHz} MHz, since this host's clock is unknown`,
      );
    }
  }
  return { def, dropped };
}
