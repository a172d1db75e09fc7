// SPDX-License-Identifier: GPL-2.0-or-later
import { cpuUsage } from "node:process";
import { type Labelled, labelsText, type Sample } from "../diagnostics/metrics.ts";
import { addVmMetrics, vmLabels } from "../host/vm_metrics.ts";
import type { Hostresource } from "../model/api.gen.ts";
import { enumName, HostState, Runstate } from "../model/enums.ts";
import type { MigrationInfo } from "../model/vm.ts";
import { Sockets } from "../posix/sockets.ts";
import { hasRestedSince, regularly } from "../std/regularly.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import { footingsOf } from "./own_faults.ts";
import { readiness } from "./readiness.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";
import { headroomOf } from "../model/cluster/memory_budget.ts";
import type { Hostresources } from "../model/cluster/host.ts";

/** The buckets of the durations of operations, in seconds. */
const DURATIONS_S = [1, 5, 15, 60, 300, 1_800];
const MIB = 1024 * 1024;
const TICK_MS = 1_000;

/** Adds what is known of this host, its VMs and its cluster. A request for them measures nothing. */
export function addHostMetrics(
  held: AsyncDisposableStack,
  context: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement,
): void {
  const { metrics, health, credentials, version } = context;
  metrics.gauge(
    "virtxd_build_info",
    "Always 1; the labels describe the executable",
    () => [{ labels: { version }, value: 1 }],
  );
  metrics.gauge(
    "virtxd_ready",
    "Whether virtxd can do all of its work, as /readyz reports",
    () => Number(readiness(parts, health).ready),
  );
  metrics.gauge("virtxd_faults", "Known faults, which /readyz names", () => {
    const { reasons, degraded } = readiness(parts, health);
    return reasons.length + degraded.length;
  });
  if (credentials) {
    metrics.gauge(
      "virtxd_certificate_expiry_timestamp_seconds",
      "When the certificate of this host expires, as Unix time",
      () => credentials.current.validUntil / 1000,
    );
  }
  addDependencies(context, parts);
  addOperations(held, context, parts);
  addResources(context, parts);
  addVms(context, parts);
  addPools(context, parts);
  addProcess(held, context);
  addStalls(held, context);
}

function addDependencies(
  { metrics, config }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage,
): void {
  const { cluster, inventory } = parts;
  const serf = { part: "serf", isAway: () => cluster.staleSince !== undefined };
  const footings = [...footingsOf(parts), ...(config.serfRpc === null ? [] : [serf])];
  metrics.gauge(
    "virtxd_dependency_up",
    "Whether a program or the storage that virtxd needs answers",
    () => footings.map(({ part, isAway }) => ({ labels: { dependency: part }, value: Number(!isAway()) })),
  );
  metrics.gauge(
    "virtxd_cluster_hosts",
    "Hosts of the cluster by state, as this host sees them",
    () => countStates(HostState, Array.from(inventory.hosts(), ({ cstate }) => cstate)),
  );
  // A series for each pair of 1,000 hosts would be a million.
  metrics.gauge(
    "virtxd_cluster_host_away",
    "Always 1, for each host that is not active as this host sees it",
    () =>
      Iterator.from(inventory.hosts()).filter(({ cstate }) => cstate !== HostState.active)
        .map(({ def, cstate }) => ({
          labels: { host: def.name, state: enumName(HostState, cstate) },
          value: 1,
        })),
  );
}

function addOperations(
  held: AsyncDisposableStack,
  { metrics, clock }: StartContext,
  { operations }: VmManagement,
): void {
  metrics.gauge(
    "virtxd_operations_running",
    "Operations running on this host",
    () => operations.list({ state: "running", limit: Infinity }).length,
  );
  const ended = metrics.counter(
    "virtxd_operations_ended_total",
    "Finished operations on this host, by outcome",
    "state",
    ["completed", "failed", "cancelled"],
  );
  metrics.gauge(
    "virtxd_operation_age_seconds",
    "Age of the oldest running operation of each kind",
    () => {
      const running = operations.list({ state: "running", limit: Infinity });
      const oldest = new Map(running.map(({ op, started }) => [op, started])); // it comes last
      return Array.from(
        oldest,
        ([operation, started]) => ({ labels: { operation }, value: (clock() - started) / 1000 }),
      );
    },
  );
  const durations = metrics.histogram(
    "virtxd_operation_duration_seconds",
    "How long operations took, by kind and outcome",
    ["operation", "state"],
    DURATIONS_S,
  );
  held.use(operations.watch((operation) => {
    const { op, state } = operation;
    if (state === "running") return;
    ended.add(state);
    durations.observe(Math.max(0, operation.ended - operation.started) / 1000, [op, state]);
  }));
}

function addResources({ metrics }: StartContext, { inventory, hostUuid }: LocalHost): void {
  const add = (name: string, help: string, read: (of: Hostresources) => number) =>
    metrics.gauge(`virtxd_host_${name}`, help, () => {
      const resources = inventory.host(hostUuid)?.resources;
      return resources ? [{ value: read(resources) }] : [];
    });
  add("cpu_used_ratio", "CPU utilization of the host", ({ cpu }) => ratio(cpu.used, cpu));
  add(
    "cpu_reserved_ratio",
    "Expected CPU demand of the VMs, as a share of the host's CPUs; can exceed 1",
    ({ cpu }) => ratio(cpu.reservedvms, cpu),
  );
  add("memory_bytes", "Memory without hugepages", ({ memory }) => memory.total * MIB);
  add("memory_used_bytes", "Memory in use, caches included", ({ memory }) => memory.used * MIB);
  add("memory_reserved_bytes", "Memory of all VMs, running or not", ({ memory }) => memory.reservedvms * MIB);
  add(
    "memory_available_bytes",
    "Memory that is left if all VMs run and no cache shrinks; can be negative",
    ({ memory }) => memory.availablevms * MIB,
  );
  add(
    "memory_headroom_bytes",
    "Memory left for more guests, by which placement decides; can be negative",
    (resources) => headroomOf(resources) * MIB,
  );
  add("hugepages_reserved_bytes", "Hugepages of all VMs, running or not", ({ hp }) => hp.reservedvms * MIB);
  add("hugepages_bytes", "Memory for hugepages", ({ hp }) => hp.total * MIB);
  add("hugepages_used_bytes", "Hugepages in use", ({ hp }) => hp.used * MIB);
}

function ratio(part: number, { total }: Hostresource): number {
  return total > 0 ? part / total : 0;
}

function addVms({ metrics, config }: StartContext, { monitor, vms }: LocalHost & VmManagement): void {
  metrics.gauge(
    "virtxd_vms",
    "VMs of this host by state",
    () => countStates(Runstate, Array.from(monitor.domains(), ({ runstate }) => runstate)),
  );
  addVmMetrics(metrics, monitor, config.metricsLabels);
  metrics.gauge(
    "virtxd_sample_age_seconds",
    "Age of the metrics of the host and its VMs",
    () => monitor.usage.timing.ageMs / 1000,
  );
  metrics.gauge(
    "virtxd_sample_duration_seconds",
    "Duration of the last sampling of the host and its VMs",
    () => monitor.usage.timing.tookMs / 1000,
  );
  const migrations = function* (): Generator<Labelled<MigrationInfo["progress"]>> {
    for (const vm of monitor.domains()) {
      const progress = vms.migrations.isUnderWay(vm.uuid)
        ? vms.migrations.info(vm.uuid)?.progress
        : undefined;
      if (progress !== undefined) yield [labelsText(vmLabels(vm)), progress];
    }
  };
  metrics.table("virtxd_migration", migrations, [
    [
      "remaining_bytes",
      "What a migration from this host still has to send",
      ({ remaining }) => remaining * MIB,
    ],
    ["sent_bytes_per_second", "Transfer rate of a migration", ({ rate }) => rate * MIB],
    [
      "dirtied_bytes_per_second",
      "Memory dirty rate of a migrating guest",
      ({ dirtyrate }) => dirtyrate * MIB,
    ],
    [
      "downtime_seconds",
      "Expected downtime if the migration switched over now",
      ({ downtime }) => downtime / 1000,
    ],
    ["throttle_ratio", "CPU throttling of a migrating guest", ({ throttle }) => throttle / 100],
  ]);
}

function addPools({ metrics }: StartContext, { poolWatch, vms }: SharedStorage & VmManagement): void {
  const pools = () =>
    [...poolWatch.list(), ...vms.networkPools.known].map((pool) =>
      [labelsText({ path: pool.path }), pool] as const
    );
  metrics.table("virtxd_pool", pools, [
    ["up", "Whether this host can use a file or network pool", ({ fault }) => Number(fault === undefined)],
    [
      "capacity_bytes",
      "Size of a file or network pool",
      ({ figures }) => figures?.capacity && figures.capacity * MIB,
    ],
    [
      "free_bytes",
      "Free space of a file or network pool",
      ({ figures }) => figures?.free && figures.free * MIB,
    ],
    [
      "latency_seconds",
      "Latency of the last probe of a file or network pool",
      ({ figures }) => figures?.latency && figures.latency / 1000,
    ],
  ]);
}

/** The names are those that Prometheus' own libraries use. */
function addProcess(held: AsyncDisposableStack, { metrics }: StartContext): void {
  const sockets = held.use(Sockets.open());
  metrics.total("process_cpu_seconds_total", "CPU time of virtxd", () => {
    const { user, system } = cpuUsage();
    return (user + system) / 1e6;
  });
  metrics.gauge(
    "process_start_time_seconds",
    "When virtxd started, as Unix time",
    () => performance.timeOrigin / 1000,
  );
  metrics.gauge("process_resident_memory_bytes", "Memory of virtxd", () => Deno.memoryUsage().rss);
  metrics.gauge("process_open_fds", "Open file descriptors of virtxd", () => sockets.descriptors().length);
  metrics.gauge("process_max_fds", "File descriptor limit of virtxd", () => sockets.descriptorLimit);
}

/** Measures how late a timer is. One tick a second costs nothing, and misses no stall of a second. */
function addStalls(held: AsyncDisposableStack, { metrics }: StartContext): void {
  const stalls = metrics.histogram(
    "virtxd_main_thread_stall_seconds",
    "How long work had to wait for the main thread, sampled once a second",
    [],
    [0.005, 0.02, 0.1, 0.5, 2.5],
  );
  let due = performance.now() + TICK_MS;
  const tick = () => {
    const now = performance.now();
    // During a rest, the ticks are late on purpose.
    if (!hasRestedSince(due - TICK_MS)) stalls.observe(Math.max(0, now - due) / 1_000, []);
    due = now + TICK_MS;
  };
  held.use(regularly(TICK_MS, tick));
}

/** How often each state occurs, including those that do not. */
function countStates(states: Readonly<Record<string, number>>, found: readonly number[]): readonly Sample[] {
  return Object.entries(states).map(([state, value]) => ({
    labels: { state },
    value: found.filter((each) => each === value).length,
  }));
}
