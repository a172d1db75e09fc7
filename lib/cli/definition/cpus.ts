// SPDX-License-Identifier: GPL-2.0-or-later
import { SOCKET_VCPUS_MAX, XAPIC_VCPUS_MAX } from "../../model/cluster/machine_type.ts";
import { VCPUS_MAX } from "../../model/limits.ts";
import type { Cpudef } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import type { Field, Table } from "./field.ts";
import type { Naming } from "./names.ts";

/** The default model. It has all features of the host, and VMs can still migrate to similar hosts. */
const DEFAULT_CPU_MODEL = "host-model";

/** The default is one CPU. */
export const DEFAULT_CPUS: Cpudef = { model: DEFAULT_CPU_MODEL, nodes: 1, sockets: 1, cores: 1, threads: 1 };

const KEYS = { model: [], nodes: [], sockets: [], cores: [], threads: [], online: [] } as const;

/**
 * One socket up to 255 vCPUs. Above that, the fewest equal sockets that every machine type supports.
 * @param threads per core. It must divide the total
 */
export function defaultTopology(total: number, model: string, threads = 1): Cpudef {
  const cores = total / threads;
  let sockets = 1;
  if (total > XAPIC_VCPUS_MAX && total <= VCPUS_MAX) {
    while (sockets < cores && (cores % sockets !== 0 || total / sockets > SOCKET_VCPUS_MAX)) sockets++;
  }
  return { ...DEFAULT_CPUS, model, sockets, cores: cores / sockets, threads };
}

/**
 * Reads CPUs: `4` is one socket with four cores, or a table of model and topology. `base` has the default
 * model.
 */
export function readCpus(
  field: Field,
  base: Cpudef = DEFAULT_CPUS,
): { cpudef: Cpudef; naming: Naming } {
  if (!field.isTable) {
    return { cpudef: defaultTopology(field.count() ?? 1, base.model), naming: field.naming };
  }
  const table = field.table(KEYS, "a number or a table");
  const cpudef = {
    model: table?.get("model")?.text() ?? base.model,
    nodes: count(table, "nodes"),
    sockets: count(table, "sockets"),
    cores: count(table, "cores"),
    threads: count(table, "threads"),
    ...given({ online: table?.get("online")?.count() || undefined }),
  };
  return { cpudef, naming: table?.naming ?? field.naming };
}

/** A count of the topology. Missing ones are 1, and so is 0, which the API has for missing ones. */
function count(table: Table<keyof typeof KEYS> | undefined, key: keyof typeof KEYS): number {
  return table?.get(key)?.count() || 1;
}
