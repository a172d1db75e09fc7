// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmDetails } from "../../client/vms.ts";
import { operationWord, runstateWord } from "../../client/words.ts";
import type { VmMetrics } from "../../model/api.gen.ts";
import {
  DiskBus,
  DiskDevice,
  DiskManagement,
  DiskProvisioning,
  enumName,
  Firmware,
  NetModel,
  NetType,
} from "../../model/enums.ts";
import { isKeptDisk, isKeptNet, kindOfNet } from "../../model/definition/kept.ts";
import type { Operation } from "../../model/operation.ts";
import { WATCHDOG_TEXTS } from "../../model/guest_watchdog.ts";
import { IO_ERROR_POLICY_TEXTS } from "../../model/io_error_policy.ts";
import {
  allDisks,
  type Cpudef,
  type Disk,
  type Net,
  vcpus,
  type Vmdef,
  waitingText,
} from "../../model/vm.ts";
import { hyphenated } from "../../model/words.ts";
import { cloudInitText } from "../definition/cloud_init.ts";
import { networkOf } from "../../model/network.ts";
import { cachingWords, netSettingWords } from "../definition/diff.ts";
import { hardwareWords } from "../definition/hardware.ts";
import { definitionTree } from "../definition/print.ts";
import { type DetailLine, type DetailSection, INDENT, renderDetails } from "../output/details.ts";
import { age, amount, elapsed, frequency, instant, instantOrNull, percent, rate } from "../output/human.ts";
import type { Printer } from "../output/printer.ts";
import type { Column } from "../output/table.ts";
import { formatSize } from "../output/units.ts";
import { runstateStyle } from "./states.ts";
import { identityColumns } from "./identity_columns.ts";
import { guestMetricLines } from "./vm_metrics.ts";

/** What follows the state, by its reason. */
const REASON_WORDS: ReadonlyMap<string, string> = new Map([
  ["io_error", " by an I/O error: check its storage"],
  [
    "not_defined",
    ": libvirt on its host does not have it; restore the registered definition below with virtx vm " +
    "register",
  ],
  ["host_away", ": its host is unreachable; showing the registered definition"],
]);

/** What becomes of a guest that an I/O error has paused, by its rule. */
const NEXT_WORDS: ReadonlyMap<string, string> = new Map([
  ["resume", "it is resumed when its storage is healthy; virtx vm pause prevents that"],
  ["kill", "it is powered off when its storage is healthy; virtx vm pause prevents that"],
  ["leave", "it stays paused until virtx vm resume"],
]);

const GUARD_WORDS: ReadonlyMap<string, string> = new Map([
  ["lease", "lease"],
  ["records", "no lease"],
  ["lost", "lease lost; stop the VM and start it again"],
]);

/** The details of a VM, for people. */
export async function vmText(
  vm: VmDetails,
  o: {
    readonly hostName: (uuid: string) => string;
    readonly now: number;
    readonly printer: Printer;
    readonly addresses?: readonly string[] | undefined;
    readonly metrics?: VmMetrics | undefined;
    /** What the features add. */
    readonly extraLines: readonly DetailLine[];
  },
): Promise<string> {
  const { def, stats } = vm;
  const { printer, now } = o;
  const parts: DetailSection[] = [
    {
      lines: [
        ["Name", def.name],
        ["UUID", vm.uuid],
        ...vm.libvirtname === "" ? [] : [["In libvirt", vm.libvirtname] as const],
        [
          "State",
          runstateWord(vm.runstate) + (REASON_WORDS.get(vm.reason) ?? ""),
          vm.reason !== "" ? "red" : runstateStyle(vm.runstate),
        ],
        ...vm.managedsave ? [["Managed save", "yes; the next start resumes from it"] as const] : [],
        ...vm.why === "" ? [] : [["Why", `${vm.why}, for ${age(vm.since, now)}`, "red"] as const],
        ...vm.next === "" ? [] : [["Next", NEXT_WORDS.get(vm.next) ?? vm.next] as const],
        ...vm.lastend
          ? [["Last ended", `${instant(vm.lastend.at)}: ${vm.lastend.why}`, "yellow"] as const]
          : [],
        ...vm.lastend?.restarts
          ? [["Next", "it restarts when its storage is back; virtx vm stop prevents that"] as const]
          : [],
        ...(vm.waiting ?? []).map((work, at) =>
          [at === 0 ? "Waiting" : "", `${waitingText(work)}, for ${age(work.since, now)}`, "yellow"] as const
        ),
        ...vm.flaw === "" ? [] : [["Definition", `only a part of it: ${vm.flaw}`, "red"] as const],
        ["Host", o.hostName(vm.host)],
        ...o.addresses?.length ? [["Addresses", o.addresses.join(", ")] as const] : [],
        ...(def.description?.split("\n") ?? []).map((line, at) =>
          [at === 0 ? "Description" : "", line] as const
        ),
        ...def.os ? [["System", def.os] as const] : [],
        ...vm.guard === "" ? [] : [
          [
            "Locking",
            GUARD_WORDS.get(vm.guard) ?? vm.guard,
            vm.guard === "lost" ? "red" : undefined,
          ] as const,
        ],
        ...o.extraLines,
        ["CPUs", cpuText(def.cpudef)],
        ...vm.emulated
          ? [
            ["Emulated", "yes, which is slow; on a host with KVM, run virtx vm modernize", "yellow"] as const,
          ]
          : [],
        ["Memory", memoryText(def.memory)],
        [
          "Firmware",
          [enumName(Firmware, def.firmware), def.secure_boot && "Secure Boot", def.tpm && "TPM 2.0"].filter(
            Boolean,
          )
            .join(", "),
        ],
        ...def.network_boot ? [["Network boot", def.network_boot] as const] : [],
        ...def.cloud_init ? [["cloud-init", cloudInitText(def.cloud_init)] as const] : [],
        ...Object.entries(hardwareWords({ ...def, machine: vm.machine || def.machine })),
        ...def.vlanid === 0 ? [] : [["VLAN", String(def.vlanid)] as const],
        ...def.genid === "" ? [] : [["Generation id", def.genid] as const],
        ...def.on_io_error ? [["On I/O error", IO_ERROR_POLICY_TEXTS[def.on_io_error]] as const] : [],
        ...def.watchdog ? [["Watchdog", WATCHDOG_TEXTS[def.watchdog]] as const] : [],
        ...def.numa.placement ? [["NUMA", "placed by numad"] as const] : [],
        ...def.custom.map(({ name, value }) => [name, value] as const),
      ],
    },
    ...vm.pending?.length
      ? [{
        heading: "At its next start",
        lines: vm.pending.map(({ field, what }) => [field, what, "yellow"] as const),
      }]
      : [],
    {
      heading: "Disks",
      table: await printer.table(
        {
          columns: withSettings(
            [...DISK_COLUMNS, ...identityColumns(allDisks(def), "NAME")],
            allDisks(def),
            diskSettings,
          ),
        },
        allDisks(def),
        INDENT,
      ),
    },
  ];
  if (def.nets.length > 0) {
    parts.push({
      heading: "Networks",
      table: await printer.table(
        {
          columns: withSettings(
            [...netColumns(), ...identityColumns(def.nets, "NIC NAME")],
            def.nets,
            netSettings,
          ),
        },
        def.nets,
        INDENT,
      ),
    });
  }
  if (vm.ts > 0) { // otherwise there are no figures
    parts.push({
      heading: "Metrics",
      lines: [
        ["CPU", `${percent(stats.cpu_utilization, 100 * vcpus(def.cpudef))} (${frequency(stats.mhz_used)})`],
        ["Memory", `${amount(stats.memory_capacity)}; QEMU takes ${amount(stats.memory_used)}`],
        ["Disks", `${amount(stats.disk_physical)} on storage, of ${amount(stats.disk_capacity)}`],
        ["Network", `${rate(stats.net_rx_bw)} in, ${rate(stats.net_tx_bw)} out`],
        ...o.metrics ? guestMetricLines(o.metrics, now) : [],
      ],
    });
  }
  const operations = [...stats.oplog.items].sort((a, b) => b.ts - a.ts);
  if (operations.length > 0) {
    parts.push({
      heading: "Last operations",
      table: await printer.table({ columns: operationColumns(now) }, operations, INDENT),
    });
  }
  return renderDetails(parts, printer.terminal.colours);
}

/** The details of a VM, for programs, with words instead of codes. */
export function vmRecord(
  vm: VmDetails,
  hostName: (uuid: string) => string,
): Readonly<Record<string, unknown>> {
  const { oplog, ...stats } = vm.stats;
  return {
    uuid: vm.uuid,
    name: vm.def.name,
    libvirtname: vm.libvirtname || null,
    machine: vm.machine || null,
    state: runstateWord(vm.runstate),
    emulated: vm.emulated ?? false,
    managedsave: vm.managedsave ?? false,
    reason: vm.reason || null,
    why: vm.why || null,
    since: instantOrNull(vm.since),
    next: vm.next || null,
    lastend: vm.lastend ? { ...vm.lastend, at: instantOrNull(vm.lastend.at) } : null,
    waiting: (vm.waiting ?? []).map((work) => ({ ...work, since: instantOrNull(work.since) })),
    host: hostName(vm.host),
    hostuuid: vm.host,
    guard: vm.guard || null,
    def: definitionTree(vm.def),
    // Not in `def`, which scripts give to other VMs.
    devices: [
      ...allDisks(vm.def).map(({ id = null, label = null, path }) => ({ id, name: label, path })),
      ...vm.def.nets.map(({ id = null, label = null, mac }) => ({ id, name: label, mac })),
    ],
    pending: vm.pending ?? null,
    stats,
    operations: oplog.items.map(({ op, ts, te, status, msg }) => ({
      op,
      started: instantOrNull(ts),
      ended: instantOrNull(te),
      status,
      message: msg,
    })),
    updated: instantOrNull(vm.ts),
  };
}

/** "2 (1 socket × 2 cores), maximum". */
export function cpuText(cpu: Cpudef): string {
  const parts =
    ([["nodes", "node"], ["sockets", "socket"], ["cores", "core"], ["threads", "thread"]] as const)
      .filter(([field]) => cpu[field] > 1)
      .map(([field, word]) => `${cpu[field]} ${word}s`);
  const topology = parts.length > 0 ? ` (${parts.join(" × ")})` : "";
  return `${cpu.online ? `${cpu.online} of ` : ""}${vcpus(cpu)}${topology}, model ${cpu.model || "-"}`;
}

function memoryText({ total, hp, max }: Vmdef["memory"]): string {
  return `${formatSize(total)}${hp ? " of hugepages" : ""}${max ? `, hotplug up to ${formatSize(max)}` : ""}`;
}

/** Marks devices that virtxd can keep or remove, but not change. */
const KEPT = "kept as it is";

function diskText(disk: Disk): string {
  if (isKeptDisk(disk)) return `${disk.path} (${KEPT})`;
  return disk.path || "(empty)";
}

const DISK_COLUMNS = [
  { heading: "PATH", text: diskText, minWidth: 16 },
  { heading: "DEVICE", text: ({ device }: Disk) => enumName(DiskDevice, device), spare: 2 },
  { heading: "BUS", text: ({ bus }: Disk) => hyphenated(enumName(DiskBus, bus)), spare: 1 },
  { heading: "SIZE", text: ({ size }: Disk) => size === 0 ? "-" : formatSize(size), right: true },
  { heading: "PROVISIONED", text: ({ prov }: Disk) => enumName(DiskProvisioning, prov), spare: 4 },
  { heading: "STORAGE", text: ({ man }: Disk) => enumName(DiskManagement, man), spare: 3 },
];

/** The settings only have a column if a device has one. */
function withSettings<Device>(
  columns: readonly Column<Device>[],
  devices: readonly Device[],
  settings: (device: Device) => string,
): readonly Column<Device>[] {
  const column = { heading: "SETTINGS", text: (device: Device) => settings(device) || "-" };
  return devices.some(settings) ? [...columns, column] : columns;
}

function diskSettings({ iops, bandwidth, discard, serial, ...others }: Disk): string {
  const limits = [iops && `${iops} IOPS`, bandwidth && `${formatSize(bandwidth)}/s`];
  return [
    ...limits,
    ...Object.values(cachingWords(others)),
    discard && "discard",
    serial && `serial ${serial}`,
  ].filter(Boolean).join(", ");
}

function netSettings(net: Net): string {
  return Object.values(netSettingWords(net)).join(", ");
}

function netColumns() {
  const typeOf = (net: Net): string => networkOf(net) ? "managed" : enumName(NetType, net.nettype);
  return [
    {
      heading: "NAME",
      text: (net: Net) => isKeptNet(net) ? `${net.name} (${KEPT})` : networkOf(net) ?? net.name,
    },
    { heading: "TYPE", text: (net: Net) => isKeptNet(net) ? kindOfNet(net) : typeOf(net) },
    { heading: "MODEL", text: ({ model }: Net) => enumName(NetModel, model), spare: 1 },
    { heading: "MAC", text: ({ mac, link }: Net) => link === "down" ? `${mac} (link down)` : mac },
  ];
}

function operationColumns(now: number) {
  return [
    { heading: "OPERATION", text: ({ op }: Operation) => operationWord(op) },
    {
      heading: "STATUS",
      text: ({ status }: Operation) => status,
      style: ({ status }: Operation) =>
        status === "failed" ? "red" as const : status === "started" ? "yellow" as const : undefined,
    },
    { heading: "AGO", text: ({ ts }: Operation) => age(ts, now), right: true },
    {
      heading: "TOOK",
      text: ({ ts, te }: Operation) => te > 0 ? elapsed(te - ts) : "-",
      right: true,
      spare: 1,
    },
    { heading: "MESSAGE", text: ({ msg }: Operation) => msg, minWidth: 10, wraps: true },
  ];
}
