// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostDetails } from "../../client/hosts.ts";
import type { PoolItem } from "../../client/storage.ts";
import type { VmItem } from "../../client/vms.ts";
import { hostStateText, hostStateWord, runstateWord } from "../../client/words.ts";
import type { Hostresource, HostStatus } from "../../model/api.gen.ts";
import type { HaState } from "../../model/cluster/ha.ts";
import type { HostSettings } from "../../model/cluster/host_settings.ts";
import { vcpus } from "../../model/vm.ts";
import type { ExtraHostDetails } from "../core/extra_details.ts";
import { type DetailSection, INDENT, renderDetails } from "../output/details.ts";
import { age, amount, frequency, instantOrNull, percent, remainder } from "../output/human.ts";
import type { Printer } from "../output/printer.ts";
import { haLines } from "./ha_status.ts";
import { settingsLines } from "./capacity.ts";
import { statusStyle } from "./host_status.ts";
import { poolListView } from "./pool_list.ts";
import { conditionRecords, hostStateStyle, runstateStyle } from "./states.ts";
import { cpuText } from "./vm_details.ts";
import { memoryInUse } from "../../model/cluster/memory_budget.ts";

/** The details of a host and its VMs, for people. */
export async function hostText(
  host: HostDetails,
  vms: readonly VmItem[],
  o: {
    readonly now: number;
    readonly printer: Printer;
    readonly pools?: readonly PoolItem[];
    readonly ha?: HaState | undefined;
    readonly settings?: HostSettings;
    readonly status?: HostStatus | undefined;
    readonly extras?: readonly ExtraHostDetails[];
  },
): Promise<string> {
  const { def, resources } = host;
  const { printer, now, pools = [], settings = {}, extras = [] } = o;
  const uses: readonly Use[] = [
    { name: "Memory", resource: shownMemory(resources), text: amount },
    { name: "Hugepages", resource: resources.hp, text: amount },
    { name: "CPU", resource: resources.cpu, text: frequency },
  ].filter(({ resource }) => resource.total > 0);
  const parts: DetailSection[] = [
    {
      lines: [
        ["Name", def.name],
        ["UUID", host.uuid],
        ["State", stateText(host), hostStateStyle(host)],
        ...host.conditions.map(({ reason, since }) =>
          ["Degraded", `${reason}, for ${age(since, now)}`, "red"] as const
        ),
        ...o.ha ? haLines(o.ha, now) : [],
        ...settingsLines(settings, now),
        ...o.status?.evacuation ? [["Drain", o.status.summary, statusStyle(o.status)] as const] : [],
        ["Last seen", host.seen > 0 ? `${age(host.seen, now)} ago` : "-"],
        ...host.version !== "" ? [["Version", host.version] as const] : [],
        ...capabilityLines(host),
        ["CPUs", joined(cpuText(def.cpudef), def.cpuarch.vendor, def.cpuarch.arch)],
        ["System", `${def.osid} ${def.osv}`.trim()],
        ...extras.flatMap(({ lines }) => lines),
        ["Firmware", joined(def.sysinfo.version, def.sysinfo.date)],
        ...def.tscfreq > 0 ? [["TSC", frequency(def.tscfreq / 1e6)] as const] : [],
        ...host.storageavailable !== undefined
          ? [["Storage left", `${amount(host.storageavailable)}, shared by all hosts`] as const]
          : [],
        ...host.lockid > 0 ? [["Sanlock id", String(host.lockid)] as const] : [],
      ],
    },
  ];
  if (uses.length > 0) {
    parts.push({
      heading: `Resources, ${age(host.ts, now)} old`,
      table: await printer.table({ columns: USE_COLUMNS }, uses, INDENT),
    });
  }
  if (pools.length > 0) {
    const columns = poolListView({ hostName: () => def.name, now }).columns
      .filter(({ heading }) => POOL_COLUMNS.includes(heading))
      .map((column) => column.heading === "LATENCY" ? { ...column, wide: false, spare: 4 } : column);
    parts.push({ heading: "Pools", table: await printer.table({ columns }, pools, INDENT) });
  }
  parts.push(...extras.flatMap(({ sections }) => sections));
  if (vms.length > 0) {
    parts.push({
      heading: `VMs (${vms.length})`,
      table: await printer.table({ columns: VM_COLUMNS }, vms, INDENT),
    });
  }
  return renderDetails(parts, printer.terminal.colours);
}

/** The details of a host and its VMs, for programs. */
export function hostRecord(host: HostDetails, vms: readonly VmItem[]): Readonly<Record<string, unknown>> {
  return {
    uuid: host.uuid,
    name: host.def.name,
    state: hostStateWord(host.cstate),
    gone: host.gone,
    conditions: conditionRecords(host.conditions),
    cpus: vcpus(host.def.cpudef),
    def: host.def,
    resources: host.resources,
    version: host.version || null,
    capabilities: host.capabilities ?? null,
    storageavailable: host.storageavailable ?? null,
    lockid: host.lockid,
    measured: instantOrNull(host.ts),
    seen: instantOrNull(host.seen),
    vms: vms.map(({ uuid, name, runstate }) => ({ uuid, name, state: runstateWord(runstate) })),
  };
}

/** Three to a line, so that they fit into 80 columns. */
function capabilityLines({ capabilities = [] }: HostDetails): readonly (readonly [string, string])[] {
  const lines = Map.groupBy(capabilities, (_, at) => Math.floor(at / 3));
  return Array.from(lines, ([at, names]) => [at === 0 ? "Capabilities" : "", names.join(" ")]);
}

/** The memory as placement counts it: without caches, and without VMs that stay off. */
function shownMemory(resources: HostDetails["resources"]): Hostresource {
  const { memory, memorybudget } = resources;
  if (memorybudget === undefined) return memory;
  const used = memoryInUse(resources);
  return {
    ...memory,
    used,
    usedos: Math.max(0, used - memory.usedvms),
    reservedvms: Math.max(0, memory.reservedvms - memorybudget.dormant),
    availablevms: memorybudget.headroom,
  };
}

interface Use {
  readonly name: string;
  readonly resource: Hostresource;
  /** Formats a value with its unit. */
  readonly text: (value: number) => string;
}

const USE_COLUMNS = [
  { heading: "RESOURCE", text: ({ name }: Use) => name },
  { heading: "TOTAL", text: ({ resource, text }: Use) => text(resource.total), right: true },
  { heading: "USED", text: ({ resource, text }: Use) => text(resource.used), right: true },
  { heading: "USED %", text: ({ resource }: Use) => percent(resource.used, resource.total), right: true },
  { heading: "BY HOST", text: ({ resource, text }: Use) => text(resource.usedos), right: true, spare: 3 },
  { heading: "BY VMS", text: ({ resource, text }: Use) => text(resource.usedvms), right: true, spare: 2 },
  {
    heading: "PROMISED",
    text: ({ resource, text }: Use) => text(resource.reservedvms),
    right: true,
    spare: 1,
  },
  {
    heading: "LEFT",
    text: ({ resource, text }: Use) => remainder(resource.availablevms, text),
    right: true,
  },
];

const POOL_COLUMNS = ["PATH", "HEALTH", "KIND", "CAPACITY", "FREE", "VMS", "LATENCY"];

const VM_COLUMNS = [
  { heading: "NAME", text: ({ name }: VmItem) => name },
  {
    heading: "STATE",
    text: ({ runstate }: VmItem) => runstateWord(runstate),
    style: ({ runstate }: VmItem) => runstateStyle(runstate),
  },
];

function stateText(host: HostDetails): string {
  const { gone, def } = host;
  const text = hostStateText(host);
  return gone
    ? `${text}: Serf no longer knows it; virtx host remove ${def.name} if it will not come back`
    : text;
}

/** The texts that are not empty, separated by commas. */
function joined(...texts: readonly string[]): string {
  return texts.filter((text) => text !== "").join(", ");
}
