// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterCpu } from "../api.gen.ts";
import type { Vmdef } from "../vm.ts";

/** In a request, this CPU model stands for that of {@link ClusterCpu}. No VM stores it. */
export const CLUSTER_CPU = "cluster";

/** What a guest's kernel needs against attacks by speculative execution. Most named models lack these. */
const MITIGATIONS = [
  ...["spec-ctrl", "stibp", "ssbd", "md-clear", "flush-l1d", "bhi-ctrl", "rrsba-ctrl", "ipred-ctrl"],
  ...["ibpb", "ibrs", "amd-stibp", "amd-ssbd", "virt-ssbd", "amd-psfd", "sbpb", "ibpb-brtype"],
];

/**
 * Gives a definition the cluster's model, with the mitigations that all hosts have.
 * @param old has the features that the definition leaves out
 */
export function withClusterCpu(def: Vmdef, { model, removed, extra }: ClusterCpu, old?: Vmdef): Vmdef {
  const own = def.cpu_features ?? old?.cpu_features ?? [];
  const more = [
    ...removed.map((name) => `-${name}`),
    ...extra.filter((name) => MITIGATIONS.includes(name)).map((name) => `+${name}`),
  ].filter((feature) => own.every((chosen) => chosen.slice(1) !== feature.slice(1)));
  return {
    ...def,
    cpudef: { ...def.cpudef, model },
    ...more.length > 0 && { cpu_features: [...own, ...more] },
  };
}
