// SPDX-License-Identifier: GPL-2.0-or-later
import { HA_CLASSES } from "../../../model/cluster/ha.ts";
import type { Command } from "../../../cli/core/command.ts";
import { HOST, SELECTOR_FLAG, VMS, YES_FLAG } from "../../../cli/commands/common.ts";

export const HA_COMMANDS: readonly Command[] = [
  {
    path: ["ha", "status"],
    summary: "Show which VMs are protected, which hosts are alive, and what happens next",
    description:
      "A host is isolated if only its network is gone: its guests keep running. It is suspect once it " +
      "stops renewing its leases, and dead when they have expired. Its VMs restart elsewhere once it " +
      "is dead or fenced.",
    examples: [{ command: "virtx ha status", summary: "As the server sees it" }],
    load: () => import("./ha_status.ts"),
  },
  {
    path: ["ha", "enable"],
    safety: "harmless",
    summary: "Enable failover: restart VMs after a crash or a host failure",
    description:
      "This needs leases (virtxd init --leases), a watchdog, and another host that reaches all the VM's " +
      "resources. Every missing requirement is reported. A running guest gets its lease at once. A VM " +
      "that is stopped on purpose stays off. Run it again to change a setting; the others are kept.",
    arguments: [VMS],
    flags: [
      SELECTOR_FLAG,
      {
        name: "class",
        value: "<class>",
        choices: HA_CLASSES,
        summary: "Restart it on any host (the default), or only on its own",
      },
      {
        name: "priority",
        value: "<number>",
        summary: "If capacity is short, a higher priority wins (default 0)",
      },
      { name: "order", value: "<number>", summary: "VMs with a lower number start first (default 0)" },
      {
        name: "max-restarts",
        value: "<number>",
        summary: "Maximum consecutive restarts after a crash (default 3)",
      },
      {
        name: "max-host-losses",
        value: "<number>",
        summary: "Stop failover after this many consecutive hosts have died under it (default 2)",
      },
      {
        name: "accept-no-watchdog",
        summary: "Accept hosts without a watchdog: if sanlock is killed there, the VM can run twice",
      },
      { name: "require-watchdog", summary: "Undo --accept-no-watchdog" },
    ],
    examples: [{ command: "virtx ha enable web1 --priority 10", summary: "Restart web1, before other VMs" }],
    load: () => import("./ha_enable.ts"),
  },
  {
    path: ["ha", "disable"],
    summary: "Disable failover and automatic restarts for VMs",
    description: "Running guests keep running. This also works while a VM's host is unreachable.",
    arguments: [VMS],
    flags: [SELECTOR_FLAG],
    examples: [{ command: "virtx ha disable web1", summary: "Leave web1 off if its host is lost" }],
    load: () => import("./ha_disable.ts"),
  },
  {
    path: ["ha", "evict"],
    safety: "confirming",
    summary: "Shut down an isolated host's guests, so that they fail over",
    description:
      "A host that has only lost its network keeps its guests, although nobody may reach them. This asks " +
      "it through the shared storage to give them up. It concerns VMs that have high availability and " +
      "fit on another host, and exits with 1 if one does not fit. ha status shows the progress.",
    arguments: [HOST],
    flags: [
      {
        name: "grace",
        value: "<time>",
        summary: "Power off guests that take longer to shut down (default 3m)",
      },
      YES_FLAG,
    ],
    examples: [{ command: "virtx ha evict virt2 --grace 1m", summary: "After its network has failed" }],
    load: () => import("./ha_evict.ts"),
  },
  {
    path: ["ha", "freeze"],
    summary: "Suspend failover and restarts in the whole cluster for a time",
    description:
      "The freeze expires automatically. Then VMs that were lost meanwhile are restarted. sanlock still " +
      "kills the guests of a host that loses the storage, and the watchdog still resets it.",
    flags: [
      { name: "for", value: "<time>", summary: "How long: 30m, 2h; at most 7 days (default 1h)" },
      { name: "reason", value: "<text>", summary: "What it is for, shown by ha status" },
    ],
    examples: [{
      command: "virtx ha freeze --for 30m --reason rewiring",
      summary: "While you work on a rack",
    }],
    load: () => import("./ha_freeze.ts"),
  },
  {
    path: ["ha", "thaw"],
    summary: "End a freeze now",
    examples: [{ command: "virtx ha thaw", summary: "Restart what was lost during the freeze" }],
    load: () => import("./ha_thaw.ts"),
  },
];

export const SIMULATE_COMMAND: Command = {
  path: ["simulate"],
  summary: "Show what high availability would do after faults",
  description:
    "It runs the code that decides on each host against a model of sanlock, in virtual time. It needs no " +
    "cluster, and changes nothing. A scenario in YAML has hosts, VMs and events, such as power-cut, " +
    "network-cut and storage-cut. The timeline marks these with >. A start takes 3 s in the model, and " +
    "the boot of the guest is not counted. Exits with 1 if a safety guarantee is violated, as without " +
    "a watchdog.",
  arguments: [{
    name: "file",
    summary: "The scenario, or - for standard input",
    kind: "file",
    optional: true,
  }],
  flags: [{ name: "example", summary: "Print a scenario that explains all fields and events" }],
  examples: [
    { command: "virtx simulate --example > faults.yaml", summary: "A scenario to edit" },
    { command: "virtx simulate faults.yaml", summary: "What happens when" },
    {
      command:
        "echo '{hosts: [a, b], vms: [{name: db, host: a}], events: [{at: 5s, what: power-cut, host: a}]}' | virtx simulate -",
      summary: "One of two hosts loses its power",
    },
  ],
  load: () => import("./simulate.ts"),
};
