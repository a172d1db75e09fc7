// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostItem } from "../../client/hosts.ts";
import { hostStateText, hostStateWord, hostVersionText } from "../../client/words.ts";
import type { HostStatus } from "../../model/api.gen.ts";
import type { HostSettings } from "../../model/cluster/host_settings.ts";
import { vcpus } from "../../model/vm.ts";
import { age, instantOrNull, remainder } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { settingsRecord } from "./capacity.ts";
import { statusRecord } from "./host_status.ts";
import { conditionRecords, conditionsText, hostStateStyle } from "./states.ts";
import { listedMemory } from "../../model/cluster/memory_budget.ts";

/** Hosts as `host list` prints them. */
export function hostListView(
  now: number,
  settings: ReadonlyMap<string, HostSettings> = new Map(),
  statuses: ReadonlyMap<string, HostStatus> = new Map(),
): View<HostItem> {
  const stateText = (host: HostItem): string => {
    const { maintenance, cordon } = settings.get(host.uuid) ?? {};
    return hostStateText(host) + (maintenance ? ", maintenance" : "") + (cordon ? ", cordoned" : "");
  };
  const outcomeText = ({ uuid }: HostItem): string => {
    const status = statuses.get(uuid);
    return status?.evacuation
      ? ` (${status.evacuation.state === "unknown" ? "guests unknown" : status.summary})`
      : "";
  };
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 8 },
      {
        heading: "STATE",
        text: (host) => stateText(host) + outcomeText(host),
        style: hostStateStyle,
      },
      { heading: "CPUS", text: ({ cpudef }) => String(vcpus(cpudef) || "-"), right: true, spare: 2 },
      {
        heading: "MEMORY LEFT",
        text: (host) => host.gone ? "-" : remainder(listedMemory(host).headroom),
        right: true,
      },
      {
        heading: "HUGEPAGES LEFT",
        text: ({ hpavailable, hptotal }) => hpavailable === 0 && !hptotal ? "-" : remainder(hpavailable),
        right: true,
        spare: 3,
      },
      { heading: "ARCH", text: ({ cpuarch }) => cpuarch.arch, spare: 5 },
      { heading: "OS", text: ({ osid, osv }) => `${osid} ${osv}`.trim(), spare: 4, minWidth: 6 },
      { heading: "VERSION", text: hostVersionText, spare: 3 },
      { heading: "SEEN", text: ({ seen }) => age(seen, now), right: true, spare: 1 },
      { heading: "NOT IN ORDER", text: ({ conditions }) => conditionsText(conditions), wide: true },
      { heading: "TAGS", text: ({ uuid }) => settings.get(uuid)?.tags?.join(",") ?? "", wide: true },
      { heading: "FAILURE DOMAIN", text: ({ uuid }) => settings.get(uuid)?.failureDomain ?? "", wide: true },
      { heading: "CPU MODEL", text: ({ cpudef }) => cpudef.model, wide: true },
      { heading: "VENDOR", text: ({ cpuarch }) => cpuarch.vendor, wide: true },
      { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
      {
        heading: "STATUS",
        text: ({ uuid }) => statuses.get(uuid)?.summary ?? "",
        wide: true,
      },
    ],
    record: (host) => ({
      uuid: host.uuid,
      name: host.name,
      state: hostStateWord(host.cstate),
      gone: host.gone,
      conditions: conditionRecords(host.conditions),
      ...settingsRecord(settings.get(host.uuid)),
      ...statusRecord(statuses.get(host.uuid)),
      cpus: vcpus(host.cpudef),
      cpumodel: host.cpudef.model,
      arch: host.cpuarch.arch,
      vendor: host.cpuarch.vendor,
      memoryavailable: host.memoryavailable,
      memoryheadroom: listedMemory(host).headroom,
      hpavailable: host.hpavailable,
      osid: host.osid,
      osv: host.osv,
      version: hostVersionText(host),
      measured: instantOrNull(host.ts),
      seen: instantOrNull(host.seen),
    }),
  };
}
