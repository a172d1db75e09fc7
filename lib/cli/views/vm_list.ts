// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmItem } from "../../client/vms.ts";
import { hostStateWord, runstateWord } from "../../client/words.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import { isTag, tagsIn } from "../../model/vm.ts";
import { age, amount, instantOrNull } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import type { Column } from "../output/table.ts";
import { guardWord } from "./lease_list.ts";
import { runstateStyle } from "./states.ts";

const SIZE_COLUMNS: readonly Column<VmItem>[] = [
  { heading: "VCPUS", text: ({ vcpus }) => vcpus ? String(vcpus) : "-", right: true, spare: 2 },
  { heading: "MEMORY", text: ({ memory }) => memory ? amount(memory) : "-", right: true, spare: 2 },
];

/**
 * VMs as `vm list` prints them.
 * @param o.why why I/O errors have paused guests, by UUID. Undefined if nobody has asked. The table only has
 * it if there are such guests.
 */
export function vmListView(
  o: {
    readonly hostName: (uuid: string) => string;
    readonly now: number;
    /** The keys of all leases, if they are known. */
    readonly leases?: ReadonlySet<string> | undefined;
    /** Adds the vCPUs and the memory of the VMs. */
    readonly withSizes?: boolean;
    readonly why?: ReadonlyMap<string, string>;
    /** The addresses of guests by UUID, if they were asked for. */
    readonly addresses?: ReadonlyMap<string, readonly string[]> | undefined;
    /** Otherwise those that the hosts reported at once. One is shown for each VM. */
    readonly knownAddresses?: ReadonlyMap<string, readonly string[]> | undefined;
  },
): View<VmItem> {
  const { hostName, now, why, addresses, knownAddresses } = o;
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 8 },
      { heading: "STATE", text: stateText, style: ({ runstate }) => runstateStyle(runstate), minWidth: 8 },
      {
        heading: "HOST",
        text: ({ host, otherhosts }) => [host, ...otherhosts].map(hostName).join(" and "),
        style: ({ otherhosts }) => otherhosts.length > 0 ? "red" : undefined,
        minWidth: 6,
      },
      ...addresses
        ? [{
          heading: "ADDRESSES",
          text: ({ uuid }: VmItem) => addresses.get(uuid)?.join(" ") ?? "-",
          minWidth: 15,
        }]
        : [],
      { heading: "VLAN", text: ({ vlanid }) => vlanid === 0 ? "-" : String(vlanid), right: true, spare: 4 },
      { heading: "UPDATED", text: ({ ts }) => age(ts, now), right: true, spare: 3 },
      { heading: "SEEN", text: ({ seen }) => age(seen, now), right: true, wide: true },
      { heading: "GUARD", text: ({ uuid }) => guardWord(uuid, o.leases), wide: true },
      { heading: "CUSTOM", text: customText, wide: true },
      { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
      ...why !== undefined && why.size > 0
        ? [{ heading: "WHY", text: ({ uuid }: VmItem) => why.get(uuid) ?? "-", minWidth: 12, wraps: true }]
        : [],
      ...o.withSizes ? SIZE_COLUMNS : [],
      ...knownAddresses
        ? [{
          heading: "ADDRESS",
          text: ({ uuid }: VmItem) => mainAddress(knownAddresses.get(uuid)),
          spare: 1,
        }]
        : [],
    ],
    record: (vm) => ({
      uuid: vm.uuid,
      name: vm.name,
      state: runstateWord(vm.runstate),
      managedsave: vm.managedsave ?? false,
      laststate: runstateWord(vm.lastrunstate),
      ...(why && { why: why.get(vm.uuid) ?? null }),
      host: hostName(vm.host),
      hostuuid: vm.host,
      hoststate: hostStateWord(vm.cstate),
      otherhosts: vm.otherhosts.map(hostName),
      ...(addresses && { addresses: addresses.get(vm.uuid) ?? [] }),
      vlanid: vm.vlanid,
      custom: vm.custom ?? null,
      updated: instantOrNull(vm.ts),
      seen: instantOrNull(vm.seen),
      cpus: vm.vcpus || null,
      memory: vm.memory || null,
      ...vm.customs &&
        { tags: Object.fromEntries(vm.customs.filter(isTag).map(({ name, value }) => [name, value])) },
    }),
  };
}

/**
 * "running", "unknown (was running)" if its host is away, or "not defined" if its host only has its file in
 * the registry.
 */
function stateText({ runstate, lastrunstate, cstate, managedsave }: VmItem): string {
  if (runstate === Runstate.none && lastrunstate === Runstate.none && cstate === HostState.active) {
    return "not defined";
  }
  const word = runstateWord(runstate);
  if (managedsave && runstate === Runstate.poweroff) return `${word} (saved)`;
  return runstate === Runstate.none && lastrunstate !== Runstate.none
    ? `${word} (was ${runstateWord(lastrunstate)})`
    : word;
}

function mainAddress(addresses: readonly string[] = []): string {
  return addresses.find((address) => !address.includes(":")) ?? addresses[0] ?? "-";
}

/** The tags, without virtxd's own settings. */
function customText({ custom, customs }: VmItem): string {
  const tags = customs?.filter(isTag) ?? (custom ? [custom] : []);
  return tagsIn(tags).join(",") || "-";
}
