// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes the samples from what the daemon knows anyway. Nothing here asks libvirt or the storage. */
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Core } from "../../../daemon/feature.ts";
import { memoryInUse } from "../../../model/cluster/memory_budget.ts";
import { HostState, Runstate } from "../../../model/enums.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { poolId, type PoolView } from "../../../model/storage/pool.ts";
import { volumePoolPath } from "../../../model/storage/volume.ts";
import { type Usage, USAGE_FIGURES } from "../../../model/usage.ts";
import { CLUSTER_FIGURES, guestKey, hostKey, hostMemoryKey, poolKey, vmKey } from "../model/subjects.ts";

const MIB = 1 << 20;
/** After so many intervals without a measurement, its figures no longer stand for the present. */
const STALE_INTERVALS = 3;
const STALE_MIN_MS = 60_000;

/** A pool of this host. */
export interface KnownPool {
  readonly id: string;
  readonly path: string;
  readonly key: string;
  /** Whether each host has its own. */
  readonly isLocal: boolean;
  /** In the order of POOL_FIGURES. Undefined while it does not answer. */
  readonly values: readonly number[] | undefined;
}

/** The figures of this host and its guests, by key. */
export function usageSamples(
  { monitor: { usage }, inventory, hostUuid }: Pick<Core, "monitor" | "inventory" | "hostUuid">,
  intervalMs: number,
): Map<string, readonly number[]> {
  if (usage.timing.ageMs > Math.max(STALE_MIN_MS, STALE_INTERVALS * intervalMs)) return new Map();
  const valuesOf = (figures: Usage): readonly number[] => USAGE_FIGURES.map((figure) => figures[figure]);
  const { host, items } = usage.figures();
  const samples = new Map([
    [hostKey(hostUuid), valuesOf(host)],
    ...items.map((vm) => [vmKey(vm.uuid), valuesOf(vm)] as const),
  ]);
  for (const { uuid } of items) {
    const load = usage.counters(uuid)?.load;
    if (load) samples.set(guestKey(uuid), load);
  }
  const resources = inventory.host(hostUuid)?.resources;
  if (resources?.memorybudget) samples.set(hostMemoryKey(hostUuid), [memoryInUse(resources)]);
  return samples;
}

export function knownPools(
  { poolWatch, vms, hostUuid }: Pick<Core, "poolWatch" | "vms" | "hostUuid">,
): KnownPool[] {
  const known = (
    path: string,
    fault: PoolView["fault"],
    { capacity, free }: { readonly capacity?: number | undefined; readonly free?: number | undefined } = {},
    isLocal = false,
  ): KnownPool => {
    const id = poolId(path);
    const isMeasured = capacity !== undefined && free !== undefined &&
      (!fault || fault.health === "read_only");
    const values = isMeasured ? [Math.max(0, capacity - free), capacity] : undefined;
    return { id, path, key: poolKey(id, isLocal ? hostUuid : undefined), isLocal, values };
  };
  return [
    ...poolWatch.list().map(({ path, kind, fault, figures }) =>
      known(path, fault, figures, kind === "local" && path !== SHARED_ROOT)
    ),
    ...vms.volumePools.watch.known.map(({ spec, status: { fault, report } }) =>
      known(
        volumePoolPath(spec.name),
        fault,
        report && { capacity: report.bytes / MIB, free: report.freeBytes / MIB },
      )
    ),
    ...vms.networkPools.known.map(({ path, fault, figures }) => known(path, fault, figures)),
  ];
}

/** The sums of the active hosts, as gossip has them. */
export function clusterSample(inventory: Pick<Inventory, "hosts" | "vms">): readonly number[] {
  const sums = { cpu: 0, memory: 0, memorytotal: 0, running: 0, vms: 0, hosts: 0 };
  let totalMhz = 0;
  for (const { cstate, resources: { cpu, memory, hp } } of inventory.hosts()) {
    if (cstate !== HostState.active) continue;
    sums.hosts++;
    sums.cpu += cpu.used;
    sums.memory += memory.usedvms + hp.usedvms;
    sums.memorytotal += memory.total + hp.total;
    totalMhz += cpu.total;
  }
  for (const { runstate } of inventory.vms()) {
    sums.vms++;
    if (runstate === Runstate.running || runstate === Runstate.migrating) sums.running++;
  }
  sums.cpu = totalMhz > 0 ? 100 * sums.cpu / totalMhz : 0;
  return CLUSTER_FIGURES.map((figure) => sums[figure]);
}
