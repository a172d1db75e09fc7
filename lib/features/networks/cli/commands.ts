// SPDX-License-Identifier: GPL-2.0-or-later
import { ACCEPT_UNPROTECTED_FLAG } from "../../../cli/commands/common.ts";
import type { Argument, Command, Flag } from "../../../cli/core/command.ts";

const NETWORK: Argument = { name: "name", summary: "The name of the network", kind: "word" };
const GROUP: Argument = { name: "name", summary: "The name of the group", kind: "word" };

const FORWARD: Argument = { name: "name", summary: "The name of the forward", kind: "word" };
const SET: Argument = { name: "name", summary: "The name of the set", kind: "word" };
const VM: Argument = { name: "vm", summary: "The VM's name or UUID", kind: "vm" };

const NIC: Flag = { name: "nic", value: "<mac>", summary: "Which NIC, if the VM has several on the network" };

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
  {
    name: "nat-address",
    value: "<address>",
    repeat: true,
    summary: "The source address for NAT, on the hosts that have it; or none",
  },
  { name: "reach", value: "<subnet>", repeat: true, summary: "A private range that NAT may reach; or none" },
  { name: "guard", summary: "Drop forged MACs, addresses, DHCP and router advertisements (default)" },
  { name: "no-guard", summary: "Allow them, for routers and floating addresses" },
  {
    name: "user",
    value: "<name>",
    repeat: true,
    summary: "A scoped token that may use it; * is a wildcard; or none",
  },
  { name: "firewall", value: "<group>", summary: "A firewall group for all of its NICs; or none" },
  {
    name: "routed",
    value: "<version>",
    repeat: true,
    summary: "Route an overlay's ipv4 or ipv6 subnet without NAT; or none",
  },
  {
    name: "forward-ports",
    value: "<ports>",
    repeat: true,
    summary: "Ports or ranges that operators may forward; or none",
  },
];

const RULES: readonly Flag[] = [
  {
    name: "in",
    value: "<rule>",
    repeat: true,
    summary: "An inbound rule: tcp:80,443, udp:53@10.0.0.0/8, any@group:web or drop:any@set:banned",
  },
  {
    name: "out",
    value: "<rule>",
    repeat: true,
    summary: "An outbound rule. One that allows blocks the rest",
  },
  { name: "tag", value: "<name=value>", repeat: true, summary: "Apply it to all VMs with this custom field" },
];

type Verb = "create" | "list" | "get" | "update" | "remove";
const network = (name: Verb | "check"): Command["load"] => async () => ({
  run: (await import("./network.ts"))[name],
});
const firewall = (name: Verb): Command["load"] => async () => ({
  run: (await import("./firewall.ts"))[name],
});

const forward = (name: Verb): Command["load"] => async () => ({ run: (await import("./forward.ts"))[name] });
const addressSet = (name: Verb): Command["load"] => async () => ({
  run: (await import("./address_set.ts"))[name],
});
const inspect = (name: "explain" | "log"): Command["load"] => async () => ({
  run: (await import("./inspect.ts"))[name],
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
    flags: [...SETTINGS, ACCEPT_UNPROTECTED_FLAG],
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
  {
    path: ["network", "adopt"],
    summary: "Move VMs from plain bridges to managed networks, where groups filter them",
    description:
      "Each NIC stays on its bridge's segment, with its MAC address. A network for that bridge is " +
      "created if there is none. A running VM moves at its next start.",
    arguments: [{ ...VM, many: true }],
    flags: [{
      name: "no-guard",
      summary: "Use a network without anti-spoofing, for routers and DHCP servers",
    }],
    examples: [{ command: "virtx network adopt web1", summary: "Let the groups of its tags apply" }],
    load: () => import("./adopt.ts"),
  },
  {
    path: ["network", "forward", "create"],
    summary: "Forward a port of the hosts to a VM on an overlay",
    description:
      "It works at every host, wherever the VM runs. The VM's firewall groups apply, and see the client's address.",
    arguments: [
      { ...NETWORK, name: "network" },
      {
        name: "port",
        summary: "The ports that clients connect to: tcp:443, tcp:80,443 or udp:5000-5010",
        kind: "word",
      },
      { name: "target", summary: "VM, or VM:PORT for another port or start of the range", kind: "vm" },
    ],
    flags: [
      {
        name: "listen",
        value: "<address>",
        summary: "Only at this address (default: all of the hosts'; 0.0.0.0: IPv4 only)",
      },
      { name: "name", value: "<name>", summary: "Default: the protocol and port, as in tcp-443" },
      NIC,
    ],
    examples: [
      { command: "virtx network forward create lan tcp:443 web1", summary: "Publish HTTPS" },
      { command: "virtx network forward create lan tcp:2222 web1:22", summary: "SSH on another port" },
    ],
    load: forward("create"),
  },
  {
    path: ["network", "forward", "list"],
    summary: "List the port forwards",
    examples: [{ command: "virtx network forward list", summary: "With their VMs" }],
    load: forward("list"),
  },
  {
    path: ["network", "forward", "get"],
    summary: "Show a port forward",
    arguments: [FORWARD],
    examples: [{ command: "virtx network forward get tcp-443", summary: "Where it leads" }],
    load: forward("get"),
  },
  {
    path: ["network", "forward", "update"],
    summary: "Point a port forward to another VM or port",
    arguments: [FORWARD, { name: "target", summary: "VM, or VM:PORT", kind: "vm" }],
    flags: [NIC],
    examples: [{ command: "virtx network forward update tcp-443 web1:8443", summary: "Use another port" }],
    load: forward("update"),
  },
  {
    path: ["network", "forward", "delete"],
    summary: "Delete a port forward",
    arguments: [FORWARD],
    examples: [{ command: "virtx network forward delete tcp-443", summary: "Close the port on all hosts" }],
    load: forward("remove"),
  },
];

export const FIREWALL_COMMANDS: readonly Command[] = [
  {
    path: ["firewall", "create"],
    summary: "Create a firewall group",
    description:
      "A NIC with groups receives only what one of them allows, and replies. Attach a group with --tag, " +
      "or with --net NETWORK,firewall=GROUP on a VM. A rule is [log:][drop:|reject:]PROTOCOL[:PORTS][@PEER], " +
      "where PEER is a subnet, network:NAME, group:NAME, set:NAME or tag:NAME=VALUE.",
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
    summary: "Show the rules of a group, their counters, and its VMs",
    arguments: [GROUP],
    examples: [{ command: "virtx firewall get web", summary: "One rule per line" }],
    load: firewall("get"),
  },
  {
    path: ["firewall", "update"],
    summary: "Add or remove rules and tags",
    description:
      "Running VMs follow at once. Established connections stay open until virtx firewall disconnect.",
    arguments: [GROUP],
    flags: [
      ...RULES,
      ...RULES.map((flag) => ({ ...flag, name: `remove-${flag.name}`, summary: `Undo --${flag.name}` })),
      ACCEPT_UNPROTECTED_FLAG,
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
  {
    path: ["firewall", "explain"],
    summary: "Tell whether a connection passes, and by which rule",
    description:
      "It goes by the rules that the VMs' hosts enforce, and exits with 1 unless every path is open.",
    arguments: [
      { name: "from", summary: "A VM or an IP address", kind: "vm" },
      { name: "to", summary: "A VM or an IP address", kind: "vm" },
      { name: "service", summary: "Such as tcp:443, udp:53 or icmp", kind: "word" },
    ],
    examples: [{ command: "virtx firewall explain 203.0.113.7 web1 tcp:443", summary: "From the internet" }],
    safety: "harmless",
    load: inspect("explain"),
  },
  {
    path: ["firewall", "disconnect"],
    summary: "End open connections that the rules no longer allow",
    description:
      "That includes those of deleted or changed port forwards. It exits with 1 if a host took no part.",
    flags: [{ name: "dry-run", summary: "Only list them" }],
    examples: [{ command: "virtx firewall disconnect", summary: "After you have removed a rule" }],
    load: () => import("./disconnect.ts"),
  },
  {
    path: ["firewall", "log"],
    summary: "Show the last packets that a VM's firewall blocked or logged",
    arguments: [VM],
    examples: [{ command: "virtx firewall log web1", summary: "Find a missing rule" }],
    safety: "harmless",
    load: inspect("log"),
  },
  {
    path: ["firewall", "address-set", "create"],
    summary: "Create a set of addresses, for rules with @set:NAME",
    arguments: [SET, {
      name: "address",
      summary: "An address or subnet",
      kind: "word",
      many: true,
      optional: true,
    }],
    examples: [{
      command: "virtx firewall address-set create office 192.0.2.0/24 2001:db8::/48",
      summary: "Both IP versions",
    }],
    load: addressSet("create"),
  },
  {
    path: ["firewall", "address-set", "list"],
    summary: "List the address sets",
    examples: [{ command: "virtx firewall address-set list", summary: "With their first addresses" }],
    load: addressSet("list"),
  },
  {
    path: ["firewall", "address-set", "get"],
    summary: "Show the addresses of a set",
    arguments: [SET],
    examples: [{ command: "virtx firewall address-set get office", summary: "One per line" }],
    load: addressSet("get"),
  },
  {
    path: ["firewall", "address-set", "update"],
    summary: "Add or remove addresses",
    arguments: [SET],
    flags: [
      { name: "address", value: "<subnet>", repeat: true, summary: "Add an address or subnet" },
      { name: "remove-address", value: "<subnet>", repeat: true, summary: "Undo --address" },
    ],
    examples: [{
      command: "virtx firewall address-set update office --address 198.51.100.7",
      summary: "All rules follow",
    }],
    load: addressSet("update"),
  },
  {
    path: ["firewall", "address-set", "delete"],
    summary: "Delete a set that no rule names",
    arguments: [SET],
    examples: [{
      command: "virtx firewall address-set delete office",
      summary: "Refused while a group uses it",
    }],
    load: addressSet("remove"),
  },
];
