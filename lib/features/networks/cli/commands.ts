// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command, Flag } from "../../../cli/core/command.ts";

const NETWORK: Argument = { name: "name", summary: "The name of the network", kind: "word" };
const GROUP: Argument = { name: "name", summary: "The name of the group", kind: "word" };

const SETTINGS: readonly Flag[] = [
  {
    name: "bridge",
    value: "<[host=]bridge>",
    repeat: true,
    summary: "Use this existing bridge; HOST=none leaves a host out",
  },
  {
    name: "uplink",
    value: "<[host=]device>",
    repeat: true,
    summary: "The device that carries the VLAN, likewise",
  },
  { name: "mtu", value: "<bytes>", summary: "Default: what all hosts can carry, up to 1500" },
  {
    name: "range",
    value: "<first-last>",
    summary: "Assign only these IPv4 addresses automatically; or none",
  },
  { name: "gateway", value: "<address>", repeat: true, summary: "The router of a bridge or VLAN; or none" },
  { name: "dns", value: "<address>", repeat: true, summary: "A DNS server; or none" },
  { name: "nat", summary: "Let an overlay reach the internet (default)" },
  { name: "no-nat", summary: "Isolate it" },
  { name: "reach", value: "<subnet>", repeat: true, summary: "A private range that NAT may reach; or none" },
  { name: "guard", summary: "Drop forged MACs, addresses, DHCP and router advertisements (default)" },
  { name: "no-guard", summary: "Allow them, for routers and floating addresses" },
  {
    name: "user",
    value: "<name>",
    repeat: true,
    summary: "A scoped token that may use it; * is a wildcard; or none",
  },
];

const RULES: readonly Flag[] = [
  {
    name: "in",
    value: "<rule>",
    repeat: true,
    summary: "Allow inbound traffic: tcp:80,443, udp:5000-5010@10.0.0.0/8, icmp or any",
  },
  { name: "out", value: "<rule>", repeat: true, summary: "Allow outbound traffic, and block the rest" },
  { name: "tag", value: "<name=value>", repeat: true, summary: "Apply it to all VMs with this custom field" },
];

type Verb = "create" | "list" | "get" | "update" | "remove";
const network = (name: Verb | "check"): Command["load"] => async () => ({
  run: (await import("./network.ts"))[name],
});
const firewall = (name: Verb): Command["load"] => async () => ({
  run: (await import("./firewall.ts"))[name],
});

export const NETWORK_COMMANDS: readonly Command[] = [
  {
    path: ["network", "create"],
    summary: "Create a network on all hosts",
    description:
      "Without --bridge or --vlan it is an overlay with DHCP, DNS and NAT. A VM joins with --net NAME.",
    arguments: [NETWORK],
    flags: [
      {
        name: "subnet",
        value: "<cidr>",
        summary: "Assign IPv4 addresses (default on an overlay: a free /24)",
      },
      {
        name: "subnet6",
        value: "<cidr>",
        summary: "An IPv6 /64, or none (default on an overlay: a private one)",
      },
      { name: "vlan", value: "<id>", summary: "Use this VLAN on --uplink" },
      ...SETTINGS,
    ],
    examples: [
      { command: "virtx network create lan", summary: "A private network across all hosts" },
      { command: "virtx network create office --bridge br0", summary: "An existing bridge" },
    ],
    load: network("create"),
  },
  {
    path: ["network", "list"],
    summary: "List the managed networks",
    examples: [{ command: "virtx network list", summary: "With their subnets" }],
    load: network("list"),
  },
  {
    path: ["network", "get"],
    summary: "Show a network and its assigned addresses",
    arguments: [NETWORK],
    examples: [{ command: "virtx network get lan", summary: "Which VM has which address" }],
    load: network("get"),
  },
  {
    path: ["network", "update"],
    summary: "Change a network",
    description:
      "Omitted flags keep their values. A list replaces the old one, except for the devices of hosts.",
    arguments: [NETWORK],
    flags: SETTINGS,
    examples: [{ command: "virtx network update lan --no-nat", summary: "Cut it off from the internet" }],
    load: network("update"),
  },
  {
    path: ["network", "check"],
    summary: "Send test frames between all hosts of a network",
    description:
      "Lists each failed path with its cause, and then exits with 1. No VM is placed on a host that " +
      "reaches no other, until it passes a later check.",
    arguments: [NETWORK],
    examples: [{ command: "virtx network check lan", summary: "Find a blocked port or a small MTU" }],
    load: network("check"),
  },
  {
    path: ["network", "delete"],
    summary: "Delete a network that no VM uses",
    arguments: [NETWORK],
    examples: [{ command: "virtx network delete lan", summary: "Remove it from all hosts" }],
    load: network("remove"),
  },
];

export const FIREWALL_COMMANDS: readonly Command[] = [
  {
    path: ["firewall", "create"],
    summary: "Create a firewall group",
    description:
      "A NIC with groups receives only what one of them allows, and replies. Attach a group with --tag, " +
      "or with --net NETWORK,firewall=GROUP on a VM.",
    arguments: [GROUP],
    flags: RULES,
    examples: [{
      command: "virtx firewall create web --in tcp:80,443 --tag role=web",
      summary: "For all web servers",
    }],
    load: firewall("create"),
  },
  {
    path: ["firewall", "list"],
    summary: "List the firewall groups",
    examples: [{ command: "virtx firewall list", summary: "With their tags" }],
    load: firewall("list"),
  },
  {
    path: ["firewall", "get"],
    summary: "Show the rules of a group",
    arguments: [GROUP],
    examples: [{ command: "virtx firewall get web", summary: "One rule per line" }],
    load: firewall("get"),
  },
  {
    path: ["firewall", "update"],
    summary: "Add or remove rules and tags",
    description: "Running VMs follow at once. Established connections stay open.",
    arguments: [GROUP],
    flags: [
      ...RULES,
      ...RULES.map((flag) => ({ ...flag, name: `remove-${flag.name}`, summary: `Undo --${flag.name}` })),
    ],
    examples: [{
      command: "virtx firewall update web --in tcp:22@10.0.0.0/8",
      summary: "Allow SSH from inside",
    }],
    load: firewall("update"),
  },
  {
    path: ["firewall", "delete"],
    summary: "Delete a group that no VM uses",
    arguments: [GROUP],
    examples: [{ command: "virtx firewall delete web", summary: "Refused while it protects a VM" }],
    load: firewall("remove"),
  },
];
