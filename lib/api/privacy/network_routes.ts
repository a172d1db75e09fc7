// SPDX-License-Identifier: GPL-2.0-or-later
/** The operations whose answers name networks, firewall groups or tags, and how a private scope sees them. */
import type { AnswerOf } from "../../client/routes.ts";
import type {
  Defaults,
  FirewallGroup,
  FirewallStatus,
  ManagedNetwork,
  StackMembers,
  VmFirewall,
} from "../../model/api.gen.ts";
import type { NetworkView } from "./network_view.ts";

export interface NetworkRule {
  /** What the name in the path stands for. */
  readonly names?: "network" | "group";
  readonly json?: (answer: never, view: NetworkView) => unknown;
}

/** By operation ID. These apply in addition to PRIVACY_RULES. */
export const NETWORK_RULES: Readonly<Record<string, NetworkRule>> = {
  NetworkList: {
    json: ({ items }: AnswerOf<"GET /networks">, view) => ({
      items: items.filter(({ name }) => view.has("network", name)).map((network) => view.network(network)),
    }),
  },
  NetworkGet: { names: "network", json: (network: ManagedNetwork, view) => view.network(network) },
  NetworkAddresses: { names: "network" },
  NetworkUsers: { names: "network" },
  FirewallList: {
    json: ({ items }: AnswerOf<"GET /firewalls">, view) => ({
      items: items.filter(({ name }) => view.has("group", name)).map((group) => view.group(group)),
    }),
  },
  FirewallGet: { names: "group", json: (group: FirewallGroup, view) => view.group(group) },
  FirewallUsers: { names: "group" },
  FirewallStatusGet: {
    names: "group",
    json: (status: FirewallStatus, view) => ({ ...status, rules: view.withRules(status.rules) }),
  },
  VmFirewallGet: {
    json: ({ nics, log }: VmFirewall, view) => ({
      nics: nics.map((nic) => ({ ...nic, rules: view.withRules(nic.rules) })),
      log: view.withRules(log),
    }),
  },
  HostNetworks: {
    json: ({ items }: AnswerOf<"GET /hosts/{uuid}/networks">, view) => ({
      items: items.filter((segment) => view.hasSegment(segment)),
      uplinks: [],
    }),
  },
  DefaultsGet: {
    json: (defaults: Defaults, view) => ({
      ...defaults,
      presets: defaults.presets.filter((preset) => view.hasPreset(preset)),
    }),
  },
  StackMemberList: {
    json: ({ items }: StackMembers, view) => ({
      items: items.filter(({ name }) => view.hasStackMember(name)),
    }),
  },
};
