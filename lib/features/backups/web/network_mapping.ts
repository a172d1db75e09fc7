// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields of a restore that connect the VM's NICs to other networks. */
import { grantedFirewalls, type Segment } from "../../../model/access/network_grant.ts";
import { isKeptNet } from "../../../model/definition/kept.ts";
import { networkOf } from "../../../model/network.ts";
import type { Net, Vmdef } from "../../../model/vm.ts";
import { useJson } from "../../../page/live/answers.ts";
import { cluster } from "../../../page/live/store.ts";
import { flags } from "../../../page/parts/flags.ts";
import type { FieldSpec, Values } from "../../../page/parts/form_field.tsx";
import {
  networkOptions,
  networkTitle,
  networkWord,
  useNetworks,
} from "../../../page/parts/network_choices.ts";
import { networkName, reconnectedNet } from "../model/restore/networks.ts";

/** The value of a field that leaves its NICs out. The others are empty, or values of --net. */
const NONE = "none";
const DROPS_GROUPS = "dropsGroups";

interface NetworkMapping {
  readonly initial: Values;
  /** Only those of missing networks are shown at first. */
  fields(isIsolated: boolean): readonly FieldSpec<Values>[];
  /** The NICs, unless they stay as they are, and the same as flags. */
  plan(values: Values): { readonly nets?: readonly Net[]; readonly words: readonly string[] };
}

/** @param host whose bridges are offered */
export function useNetworkMapping({ nets, vlanid }: Vmdef, host: string | undefined): NetworkMapping {
  const scope = cluster.link.user?.scope;
  const networks = useNetworks(host);
  const options = networkOptions(networks ?? []);
  const own = nets.filter((net) => !isKeptNet(net));
  const missingGroups = useMissingGroups(own);
  /** Where only some VLANs are granted, each is an option. */
  const isVlanChosen = (segment: Segment): boolean => scope?.networks !== undefined && !networkOf(segment);
  const isOffered = (net: Net): boolean =>
    [net.vlan ?? vlanid, ...net.trunk ?? []].every((vlan) =>
      options.some(([word]) => word === networkWord(net) + (vlan && isVlanChosen(net) ? `,vlan=${vlan}` : ""))
    );
  const sources = Array.from(Map.groupBy(own, networkName), ([name, nics]) => ({
    key: `net ${name}`,
    name,
    nics,
    isMissing: networks !== undefined && !nics.every(isOffered),
  }));

  const connected = (
    net: Net,
    choice: string,
  ): { readonly net: Net; readonly settings: readonly string[] } => {
    const word = choice.replace(/,vlan=\d+$/, "");
    const target = networks?.find((one) => networkWord(one) === word);
    if (target === undefined) return { net, settings: [] };
    const moved = reconnectedNet(net, { name: target.name, nettype: target.nettype }, vlanid);
    if (!isVlanChosen(target)) return { net: moved, settings: [choice] };
    const vlan = Number(choice.slice(`${word},vlan=`.length));
    const { trunk, ...untrunked } = moved;
    return { net: { ...untrunked, vlan }, settings: [word, `vlan=${vlan}`, ...trunk ? ["trunk=none"] : []] };
  };

  return {
    initial: {
      // An administrator's VM must never end up on a network that nobody has chosen.
      ...Object.fromEntries(
        sources.map(({ key, isMissing }) => [key, scope && isMissing ? options[0]?.[0] ?? NONE : ""]),
      ),
      [DROPS_GROUPS]: false,
    },
    fields: (isIsolated) => [
      ...sources.map(({ key, name, nics: [first], isMissing }): FieldSpec<Values> => ({
        key,
        label: `Network for “${name}”`,
        isAdvanced: !isMissing,
        options: [["", `As before: ${first ? networkTitle(first) : name}`], ...options, [NONE, "None"]],
        ...isMissing && { hint: missingHint(scope !== undefined, isIsolated) },
      })),
      ...missingGroups.length > 0
        ? [{ key: DROPS_GROUPS, label: `Leave out the missing firewall groups: ${missingGroups.join(", ")}` }]
        : [],
    ],
    plan(values) {
      const result: Net[] = [];
      const changes: string[] = [];
      const removals: string[] = [];
      for (const original of nets) {
        const choice = isKeptNet(original) ? "" : String(values[`net ${networkName(original)}`] ?? "");
        if (choice === NONE) {
          removals.push(original.mac);
          continue;
        }
        const { net, settings } = connected(original, choice);
        const firewall = net.firewall?.filter((one) => !values[DROPS_GROUPS] || !missingGroups.includes(one));
        const hasLostGroups = firewall?.length !== net.firewall?.length;
        const all = [...settings, ...hasLostGroups ? [`firewall=${firewall?.join("+") || "none"}`] : []];
        result.push(hasLostGroups ? { ...net, firewall } : net);
        if (all.length > 0) changes.push([`mac=${net.mac}`, ...all].join());
      }
      const words = flags({ "remove-net": removals, net: changes });
      return words.length > 0 ? { nets: result, words } : { words };
    },
  };
}

function missingHint(isTeam: boolean, isIsolated: boolean): string {
  if (isTeam) return "Your team was not granted its former network.";
  return isIsolated
    ? "Its former network is missing here. Unless you choose another, the NIC is left out."
    : "Its former network is missing here. Choose another.";
}

/** The firewall groups of these NICs that the cluster lacks, or that the user may not join. */
function useMissingGroups(nets: readonly Net[]): readonly string[] {
  const wanted = [...new Set(nets.flatMap(({ firewall = [] }) => firewall))];
  const listed = useJson("GET /firewalls", wanted.length > 0 ? {} : undefined).value;
  const usable = grantedFirewalls(cluster.link.user?.scope) ?? listed?.items.map(({ name }) => name);
  return wanted.filter((group) => usable?.includes(group) === false);
}
