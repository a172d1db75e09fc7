// SPDX-License-Identifier: GPL-2.0-or-later
import { type Column, type Labelled, type Labels, labelsText, type Metrics } from "../diagnostics/metrics.ts";
import type { BlockStats, NetStats } from "../libvirt/bindings/stats.ts";
import type { GuestFileSystem } from "../model/api.gen.ts";
import { Runstate } from "../model/enums.ts";
import { shownTag } from "../model/secret_values.ts";
import type { HostMonitor, LocalDomain } from "./monitor.ts";
import type { GuestCounters } from "./usage.ts";

/** How many VMs have figures of their own. A guest with one disk and one interface has 34 time series. */
const VMS_MAX = 2_000;
/** Characters of a label that are told. Other tools may have given a VM a long name. */
const LABEL_MAX = 128;
const MIB = 1024 * 1024;

/** The states that a VM of this host can have. */
const STATES = Object.entries(Runstate).filter(([, state]) =>
  state !== Runstate.none && state !== Runstate.deleted
);

const DISKS: readonly Column<BlockStats>[] = [
  ["read_bytes_total", "Bytes read from a disk", ({ io }) => io?.readBytes],
  ["written_bytes_total", "Bytes written to a disk", ({ io }) => io?.writtenBytes],
  ["reads_completed_total", "Completed read requests", ({ io }) => io?.reads],
  ["writes_completed_total", "Completed write requests", ({ io }) => io?.writes],
  ["flushes_completed_total", "Completed flush requests", ({ io }) => io?.flushes],
  ["read_time_seconds_total", "Time spent on reads", ({ io }) => io && io.readNs / 1e9],
  ["write_time_seconds_total", "Time spent on writes", ({ io }) => io && io.writeNs / 1e9],
  ["flush_time_seconds_total", "Time spent on flushes", ({ io }) => io && io.flushNs / 1e9],
  ["capacity_bytes", "Virtual size of a disk", ({ capacity }) => capacity],
  ["allocation_bytes", "The highest offset that was written in its image", ({ allocation }) => allocation],
  ["physical_bytes", "Space that a disk takes on the storage", ({ physical }) => physical],
];

const INTERFACES = ([["receive", "rx"], ["transmit", "tx"]] as const).flatMap((
  [verb, way],
): Column<NetStats>[] => [
  [`${verb}_bytes_total`, `Bytes on a NIC (${verb})`, (net) => net[`${way}Bytes`]],
  [`${verb}_packets_total`, `Packets on a NIC (${verb})`, ({ packets }) => packets?.[way].all],
  [`${verb}_errs_total`, `Packet errors on a NIC (${verb})`, ({ packets }) => packets?.[way].errors],
  [`${verb}_drop_total`, `Dropped packets on a NIC (${verb})`, ({ packets }) => packets?.[way].dropped],
]);

/** The labels that name a VM. */
export function vmLabels({ uuid, summary }: LocalDomain): Labels {
  return { uuid, name: summary.name.slice(0, LABEL_MAX) };
}

/**
 * Adds the figures of each VM of this host, from its latest sample. Only guests have disks and interfaces.
 * @param custom the names of the custom fields that become labels of virtxd_vm_info
 */
export function addVmMetrics(
  metrics: Metrics,
  monitor: Pick<HostMonitor, "domains" | "cpuSeconds" | "usage">,
  custom: readonly string[],
): void {
  const vms = () => Iterator.from(monitor.domains()).take(VMS_MAX);
  /** Each scrape needs the labels of a VM four times. */
  const texts = new WeakMap<LocalDomain, string>();
  const labelsOf = (vm: LocalDomain) => texts.getOrInsertComputed(vm, () => labelsText(vmLabels(vm)));
  const devices = <Device extends BlockStats | NetStats>(of: (guest: GuestCounters) => readonly Device[]) =>
    function* (): Generator<Labelled<Device>> {
      for (const vm of vms()) {
        const guest = monitor.usage.counters(vm.uuid);
        for (const row of guest ? of(guest) : []) {
          if (row.name !== undefined) yield [`${labelsOf(vm)},${labelsText({ device: row.name })}`, row];
        }
      }
    };
  const customLabels = ({ summary }: LocalDomain) =>
    Object.fromEntries(custom.map((name) => {
      const tag = summary.custom.find((field) => field.name === name);
      return [`custom_${name.replaceAll(/\W/g, "_")}`, tag ? shownTag(tag).value.slice(0, LABEL_MAX) : ""];
    }));

  metrics.gauge(
    "virtxd_vm_info",
    "Always 1; the labels have the custom fields that the setting metrics-labels names",
    () => vms().map((vm) => ({ labels: { ...vmLabels(vm), ...customLabels(vm) }, value: 1 })),
  );
  metrics.stateSet(
    "virtxd_vm_state",
    "1 for the state of a VM, and 0 for all others",
    STATES,
    () => vms().map((vm) => [labelsOf(vm), vm.runstate]),
  );
  metrics.table("virtxd_vm", () => vms().map((vm): Labelled<LocalDomain> => [labelsOf(vm), vm]), [
    [
      "cpu_seconds_total",
      "CPU time since the VM was started here; 0 if it is off",
      ({ uuid }) => monitor.cpuSeconds(uuid),
    ],
    ["vcpus", "Virtual CPUs", ({ summary }) => summary.vcpus],
    ["memory_bytes", "Memory of the VM", ({ stats }) => stats.memory_capacity * MIB],
    [
      "memory_used_bytes",
      "Memory of the host that the VM uses, without hugepages",
      ({ stats }) => stats.memory_used * MIB,
    ],
    [
      "memory_guest_used_bytes",
      "Memory in use as reported by the guest's balloon driver",
      ({ uuid }) => {
        const kib = monitor.usage.counters(uuid)?.usedKiB;
        return kib && kib * 1024;
      },
    ],
  ]);
  metrics.table("virtxd_vm_disk", devices(({ disks }) => disks), DISKS);
  metrics.table("virtxd_vm_network", devices(({ nets }) => nets), INTERFACES);
}

/** Adds the start time of each guest, and the file systems that its agent last reported. */
export function addGuestMetrics(
  metrics: Metrics,
  monitor: Pick<HostMonitor, "domains">,
  guests: {
    upSince(vm: string): number | undefined;
    fileSystems(vm: string): readonly GuestFileSystem[] | undefined;
  },
): void {
  const vms = () => Iterator.from(monitor.domains()).take(VMS_MAX);
  const starts = (vm: LocalDomain): readonly Labelled<number>[] => {
    const time = guests.upSince(vm.uuid);
    return time === undefined ? [] : [[labelsText(vmLabels(vm)), time]];
  };
  const fileSystems = (vm: LocalDomain): readonly Labelled<GuestFileSystem>[] =>
    (guests.fileSystems(vm.uuid) ?? []).map((one) => [
      labelsText({ ...vmLabels(vm), mountpoint: one.mountpoint, fstype: one.type }),
      one,
    ]);
  metrics.table("virtxd_vm_start", () => vms().flatMap(starts), [
    ["time_seconds", "When the guest was started, on any host, as Unix time", (time) => time / 1000],
  ]);
  metrics.table("virtxd_vm_filesystem", () => vms().flatMap(fileSystems), [
    ["size_bytes", "Size of a guest's file system, by mountpoint and fstype", ({ total }) => total * MIB],
    ["used_bytes", "Used space of a guest's file system", ({ used }) => used * MIB],
  ]);
}
