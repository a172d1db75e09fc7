// SPDX-License-Identifier: GPL-2.0-or-later
import type { Vmdef } from "./vm.ts";

/** In a request, this CPU model stands for that of {@link ClusterCpu}. No VM stores it. */
export const CLUSTER_CPU = "cluster";

/** What all hosts can give a guest. */
export interface ClusterCpu {
  /** The best named model. Empty if there is none. */
  readonly model: string;
  /** Features of the model that some host lacks. Empty unless no model fits as a whole. */
  readonly removed: readonly string[];
  /** Features that all hosts have beyond the model. */
  readonly extra: readonly string[];
  /** The newest machine type of each chipset. */
  readonly machines: readonly string[];
  /** The hosts that count, each with its own model and newest machine types. */
  readonly hosts: readonly {
    readonly name: string;
    readonly model: string;
    readonly machines: readonly string[];
  }[];
  /** The names of the others: they run an earlier version, or have another architecture or accelerator. */
  readonly skipped: readonly string[];
}

/** Gives a definition the cluster's model. @param old has the features that the definition leaves out */
export function withClusterCpu(def: Vmdef, { model, removed }: ClusterCpu, old?: Vmdef): Vmdef {
  const own = def.cpu_features ?? old?.cpu_features ?? [];
  const more = removed.filter((name) => own.every((feature) => feature.slice(1) !== name));
  return {
    ...def,
    cpudef: { ...def.cpudef, model },
    ...more.length > 0 && { cpu_features: [...own, ...more.map((name) => `-${name}`)] },
  };
}
