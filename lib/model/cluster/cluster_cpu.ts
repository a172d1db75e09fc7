// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterCpu } from "../api.gen.ts";
import type { Vmdef } from "../vm.ts";

/** In a request, this CPU model stands for that of {@link ClusterCpu}. No VM stores it. */
export const CLUSTER_CPU = "cluster";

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
