// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { RUNSTATE_SYNONYMS, RUNSTATES } from "../core/runstates.ts";
import { ALL_PROFILES_FLAG, SELECTOR_FLAG, VM, VMS, withAllProfiles } from "./common.ts";
import { VM_DEFINITION_COMMANDS } from "./vm_definition.ts";
import { VM_GUEST_COMMANDS } from "./vm_guest.ts";
import { VM_RUN_COMMANDS } from "./vm_run.ts";
import { VM_SECURE_BOOT_COMMANDS } from "./vm_secure_boot.ts";

/** Commands that show VMs. Those that change them are in vm_definition.ts and vm_run.ts. */
const VM_VIEW_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "list"],
    everyday: true,
    safety: "harmless",
    summary: "List the VMs of the cluster",
    description:
      "Works with any server, even while some hosts are unreachable. If the host of a VM is unreachable, " +
      'the state of the VM is "unknown", and its last known state is shown beside it.',
    flags: [
      { ...SELECTOR_FLAG }, // a copy, since a list needs no --dry-run
      ALL_PROFILES_FLAG,
      {
        name: "name",
        short: "n",
        value: "<text>",
        summary: "Only VMs with this in their name, or a pattern: 'web*'",
      },
      {
        name: "tag",
        value: "<name=value>",
        repeat: true,
        summary: "Only VMs with this tag; a name alone allows any value",
      },
      { name: "host", value: "<host>", kind: "host", summary: "Only VMs on this host" },
      {
        name: "state",
        short: "s",
        value: "<state>",
        choices: RUNSTATES,
        synonyms: RUNSTATE_SYNONYMS,
        numbers: true,
        summary: "Only VMs in this state",
      },
      { name: "vlanid", value: "<id>", summary: "Only VMs with this VLAN id; 0: VMs without one" },
      { name: "custom-name", value: "<name>", summary: "Only VMs that have this custom field" },
      { name: "custom-value", value: "<value>", summary: "Only VMs whose custom field has this value" },
      {
        name: "addresses",
        summary: "Also show the IP addresses of the guests, which are up to a minute old",
      },
      {
        name: "ip",
        kind: "address",
        value: "<address>",
        summary: "Only VMs with this IP address, or prefix: 10.0.7.",
      },
      {
        name: "sort",
        value: "<key>",
        choices: ["name", "host", "state", "vlanid", "ts", "memory", "cpus"].flatMap((
          key,
        ) => [key, `-${key}`]),
        synonyms: new Map(
          Object.entries({ runstate: "state", cpu: "cpus", vcpus: "cpus" })
            .flatMap(([other, key]) => [[other, key], [`-${other}`, `-${key}`]]),
        ),
        summary:
          "Sort by name, host, state, vlanid, ts (last change), memory or cpus; -name reverses the order",
      },
      { name: "limit", value: "<number>", summary: "The maximum number" },
    ],
    examples: [
      { command: "virtx vm list", summary: "All VMs, by name" },
      { command: "virtx vm list --state running --host virt1", summary: "The running VMs of a host" },
      { command: "virtx vm list -o json", summary: "For scripts" },
      { command: "virtx vm list -o 'template={name} is {state} on {host}'", summary: "In your own format" },
    ],
    load: () => import("../run/vm/vm_list.ts").then(withAllProfiles),
  },
  {
    path: ["vm", "inventory"],
    summary: "Print the VMs as an Ansible inventory",
    description:
      "Prints JSON with the groups host_HOST, state_STATE, and custom_NAME_VALUE for each custom field. " +
      "ansible_host is the first address of the guest, if one is known. Ansible needs a script that " +
      "calls this command. The package has one: /usr/share/virtxd/ansible/inventory.sh.",
    examples: [{ command: "virtx vm inventory", summary: "What Ansible gets" }],
    load: () => import("../run/vm/vm_inventory.ts"),
  },
  {
    path: ["vm", "get"],
    everyday: true,
    safety: "harmless",
    summary: "Show everything about a VM",
    description:
      "Shows its definition, state and metrics, and the last operation of each kind. -o json and -o yaml " +
      "print every field. vm export prints only the definition, in the form that vm create reads.",
    arguments: [VM],
    flags: [
      {
        name: "state",
        summary: "Only its state and host; works while the host is unreachable",
      },
      { name: "migration", summary: "Its current migration, or the last one" },
    ],
    examples: [
      { command: "virtx vm get web1", summary: "Everything about web1" },
      { command: "virtx vm get web1 -o yaml", summary: "The same as YAML" },
      { command: "virtx vm get web1 --state", summary: "Only its state" },
      { command: "virtx vm get web1 -o 'template={stats.memory_used} MiB'", summary: "One figure" },
    ],
    load: () => import("../run/vm/vm_get.ts"),
  },
  {
    path: ["vm", "ip"],
    safety: "harmless",
    summary: "Print the IP address of a guest",
    description:
      "Prints one address, IPv4 if it has one, and fails if none is known. It comes from the guest " +
      "agent, or else from the host's DHCP leases and neighbours.",
    arguments: [VM],
    flags: [{ name: "all", summary: "All its addresses, one per line" }],
    examples: [{ command: "virtx vm ip web1 || echo unknown", summary: "For a script" }],
    load: () => import("../run/vm/vm_ip.ts"),
  },
  {
    path: ["vm", "watch"],
    safety: "harmless",
    summary: "Follow the states of VMs",
    description:
      "On a terminal, updates the list in place until Ctrl-C. To a pipe, or with -o json, prints one " +
      "line per change.",
    arguments: [{ ...VM, many: true, optional: true, summary: "Only these VMs; without them, all" }],
    examples: [
      { command: "virtx vm watch", summary: "All VMs" },
      { command: "virtx vm watch web1 db1", summary: "Two of them" },
    ],
    load: () => import("../run/vm/vm_watch.ts"),
  },
  {
    path: ["vm", "top"],
    safety: "harmless",
    summary: "Watch the CPU, memory, disk and network usage of guests",
    description:
      "Shows all guests, the busiest first, or the last hour of one VM. 100 % is one whole CPU. Hosts measure " +
      "every 15 s by default, and keep the samples in memory until the VM moves. On a terminal, updates in " +
      "place until Ctrl-C; to a pipe, prints once.",
    arguments: [{ ...VM, optional: true, summary: "Only this VM, with its last hour" }],
    flags: [
      { name: "interval", value: "<time>", summary: "The time between updates (default: 5s)" },
      { name: "once", summary: "Print it once, also on a terminal" },
      {
        name: "sort",
        value: "<key>",
        choices: ["cpu", "memory", "disk", "iops", "latency", "network", "name"],
        summary: "Sort by cpu (the default), memory, disk, iops, latency, network or name",
      },
    ],
    examples: [
      { command: "virtx vm top --sort iops -o wide", summary: "Which guest keeps the storage busy?" },
      { command: "virtx vm top web1", summary: "The last hour of web1" },
    ],
    load: () => import("../run/vm/vm_top.ts"),
  },
  {
    path: ["vm", "wait"],
    safety: "harmless",
    summary: "Wait until VMs are in a state",
    description: "Exits with 75 if that takes longer than --timeout.",
    arguments: [VMS],
    flags: [
      { ...SELECTOR_FLAG }, // a copy, since waiting needs no --dry-run
      {
        name: "for",
        value: "<state>",
        choices: [...RUNSTATES, "deleted"],
        synonyms: RUNSTATE_SYNONYMS,
        summary: "The state to wait for (default: running)",
      },
    ],
    examples: [
      { command: "virtx vm wait web1 --for running --timeout 2m", summary: "Until it is running" },
    ],
    load: () => import("../run/vm/vm_wait.ts"),
  },
  {
    path: ["vm", "log"],
    synonyms: ["vm logs"],
    safety: "harmless",
    summary: "Show the operations on a VM",
    description: "Shows the operations of the last day from all hosts, the latest first.",
    arguments: [VM],
    flags: [{ name: "limit", value: "<number>", summary: "The maximum number" }],
    examples: [{ command: "virtx vm log web1", summary: "What was done with web1, and with which result" }],
    load: () => import("../run/vm/vm_log.ts"),
  },
];

/** The order of help: from the first commands that a user needs to the rarest ones. */
const ORDER: readonly string[] = [
  "list",
  "get",
  "ip",
  "create",
  "update",
  "edit",
  "tag",
  "clone",
  "template",
  "disks",
  "move-disk",
  "sparsify",
  "export",
  "import",
  "export-ova",
  "import-ova",
  "delete",
  "start",
  "stop",
  "restart",
  "kill",
  "reset",
  "pause",
  "resume",
  "migrate",
  "console",
  "screen",
  "screenshot",
  "send-key",
  "guest",
  "watch",
  "top",
  "wait",
  "log",
  "dump",
  "register",
  "modernize",
  "secure-boot",
  "rescan",
];

export const VM_COMMANDS: readonly Command[] = [
  ...VM_VIEW_COMMANDS,
  ...VM_DEFINITION_COMMANDS,
  ...VM_RUN_COMMANDS,
  ...VM_GUEST_COMMANDS,
  ...VM_SECURE_BOOT_COMMANDS,
].sort((a, b) => ORDER.indexOf(a.path[1] ?? "") - ORDER.indexOf(b.path[1] ?? ""));
