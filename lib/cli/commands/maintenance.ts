// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { HOST, VM, YES_FLAG } from "./common.ts";

/** How the VMs leave a host. */
const DRAIN_FLAGS: readonly Flag[] = [
  {
    name: "shutdown",
    summary: "Shut down guests that cannot migrate live, and start them elsewhere if possible",
  },
  { name: "force", summary: "Power off a guest that may be shut down and does not stop within 3 minutes" },
  {
    name: "postcopy",
    summary: "Allow post-copy for guests that write too fast; a failure then loses the guest",
  },
  { name: "ignore-memory", summary: "Also use hosts that lack the memory, if no other fits" },
  { name: "copy-disks", summary: "Also move VMs with disks in local pools, by copying those" },
  {
    name: "deadline",
    value: "<time>",
    summary: "After this long, start nothing new and abort migrations (default: 30m)",
  },
  { name: "parallel", value: "<number>", summary: "Concurrent migrations (default: 2)" },
  { name: "per-target", value: "<number>", summary: "Concurrent migrations per target host (default: 1)" },
  { name: "bandwidth", value: "<size>", summary: "Bandwidth limit per migration, per second" },
  {
    name: "connections",
    value: "<number>",
    summary: "Parallel connections per migration; not with post-copy",
  },
];

const NO_WAIT: Flag = { name: "no-wait", summary: "Return once it has started" };

export const HOST_MAINTENANCE_COMMANDS: readonly Command[] = [
  {
    path: ["host", "set"],
    synonyms: ["host update"],
    summary: "Set the tags, failure domain, migration address or memory limits of a host",
    description:
      "A VM with the custom field virtx.host-tags only goes to hosts with all of those tags. The VMs " +
      "of a group in virtx.spread are spread over the failure domains. No VM is moved at once: see cluster rebalance.\n\n" +
      "A host refuses starts that do not fit within its memory reserve and overcommit ratio.",
    arguments: [HOST],
    flags: [
      { name: "tags", value: "<tag,…>", summary: 'Replace all its tags; "" for none' },
      {
        name: "failure-domain",
        value: "<name>",
        summary: 'The same for hosts that may fail together; "" for none',
      },
      {
        name: "migration-address",
        value: "<ip>",
        summary: 'Its address on the migration network; "" for none',
      },
      {
        name: "memory-reserve",
        value: "<size>",
        summary: 'Memory kept free beyond what the host uses; "" for the default, 1 %',
      },
      {
        name: "memory-overcommit",
        value: "<ratio>",
        summary: 'Ratio of guest memory to real memory, such as 1.5; "" for the default, 1',
      },
    ],
    examples: [{
      command: "virtx host set virt1 --tags ssd,gpu --failure-domain rack1",
      summary: "Two settings at once",
    }],
    load: () => import("../run/host/host_set.ts"),
  },
  {
    path: ["host", "drain"],
    summary: "Put a host into maintenance mode, and migrate its VMs off it",
    description:
      "The host takes and starts no VMs until host resume. Guests migrate live; if one writes too fast, it " +
      "may pause for up to 5 s, and is throttled. The host continues the drain even if this command or " +
      "virtxd ends. On a terminal it first shows what would happen, and asks. Exits with 1 if a guest is " +
      "still on the host, or if a VM did not start again.\n\n" +
      "The custom field virtx.drain of a VM allows more or less than the flags: postcopy; restart (shut " +
      "it down if another host can start it); shutdown (also if it then stays off until the resume); " +
      "keep-running (never).",
    arguments: [HOST],
    flags: [
      {
        name: "for",
        value: "<purpose>",
        choices: ["repair", "upgrade"],
        summary: "repair moves all VMs (the default); upgrade leaves those that are off",
      },
      ...DRAIN_FLAGS,
      { name: "reboot", summary: "Reboot the host if no guest is left, and resume it afterwards" },
      { name: "dry-run", summary: "Only show what would become of each VM" },
      { name: "status", summary: "Only show the last drain or resume, and follow it if it is in progress" },
      NO_WAIT,
      YES_FLAG,
    ],
    examples: [
      { command: "virtx host drain virt2 --dry-run", summary: "Which VMs could not move, and why?" },
      { command: "virtx host drain virt2 --for upgrade --shutdown --yes", summary: "Leave no guest there" },
      { command: "virtx host drain virt2 --status", summary: "What has become of each VM" },
    ],
    load: () => import("../run/host/host_drain.ts"),
  },
  {
    path: ["host", "resume"],
    summary: "Put a drained host back into service",
    description:
      "Ends a drain in progress, brings back the VMs that it has moved, and starts those that it has shut " +
      "down. A VM that has been moved again since, or cannot migrate live, stays where it is. Exits with " +
      "1 if a VM did not start.",
    arguments: [HOST],
    flags: [{ name: "stay", summary: "Leave the VMs on their new hosts" }, NO_WAIT],
    examples: [{ command: "virtx host resume virt2", summary: "As it was before the drain" }],
    load: () => import("../run/host/host_resume.ts"),
  },
  {
    path: ["host", "cordon"],
    synonyms: ["host close"],
    summary: "Close a host to new VMs, without moving any",
    description:
      "The host keeps and starts the VMs that it has, but no VM is created there or migrated to it. A " +
      "failover uses it only if no other host can take the VM. This lasts across reboots and drains, until " +
      "host uncordon.",
    arguments: [HOST],
    flags: [{ name: "reason", value: "<text>", summary: "A note for other administrators" }],
    examples: [{ command: "virtx host cordon virt2 --reason 'to be retired'", summary: "Let it run dry" }],
    load: () => import("../run/host/host_cordon.ts"),
  },
  {
    path: ["host", "uncordon"],
    synonyms: ["host open"],
    summary: "Open a cordoned host to new VMs again",
    arguments: [HOST],
    examples: [{ command: "virtx host uncordon virt2", summary: "No VM is moved to it at once" }],
    load: () => import("../run/host/host_uncordon.ts"),
  },
];

export const CLUSTER_MAINTENANCE_COMMANDS: readonly Command[] = [
  {
    path: ["cluster", "rebalance"],
    summary: "Show migrations that fix rule violations and balance the load",
    description:
      "Shows the cost and the gain of each move, and moves nothing without --apply. A host's load is the " +
      "greater of its shares of reserved memory and of used CPU. The setting rebalance-interval of virtxd does " +
      "this regularly.",
    flags: [
      { name: "apply", summary: "Have the server run the migrations, one at a time" },
      { name: "moves", value: "<number>", summary: "Maximum number of migrations (default: 10)" },
      {
        name: "gain",
        value: "<percent>",
        summary: "Minimum drop in a host's load that justifies a migration (default: 5)",
      },
      YES_FLAG,
    ],
    examples: [
      { command: "virtx cluster rebalance", summary: "What would be moved, and why" },
      { command: "virtx cluster rebalance --moves 3 --apply --yes", summary: "Move at most three VMs" },
    ],
    load: () => import("../run/cluster/cluster_rebalance.ts"),
  },
  {
    path: ["cluster", "reboot"],
    summary: "Do a rolling reboot of the hosts while their VMs keep running",
    description:
      "Each host is drained as for an upgrade, reboots, and gets its VMs back before the next one begins. " +
      "It stops at the first host that cannot be emptied or does not come back; that host stays in maintenance. The " +
      "host on which this command runs comes last. If it is interrupted or killed, the current host finishes " +
      "and no other begins. With --no-wait, the server carries it out without this command.",
    arguments: [{ ...HOST, many: true, optional: true, summary: "Only these hosts" }],
    flags: [
      ...DRAIN_FLAGS,
      { name: "status", summary: "Only show the last rolling reboot" },
      { name: "cancel", summary: "Reboot no further host, or dismiss a failure; the current host finishes" },
      NO_WAIT,
      YES_FLAG,
    ],
    examples: [{
      command: "virtx cluster reboot --shutdown",
      summary: "After a new kernel was installed everywhere",
    }],
    load: () => import("../run/cluster/cluster_reboot.ts"),
  },
];

export const PLACEMENT_COMMANDS: readonly Command[] = [
  {
    path: ["placement", "explain"],
    safety: "harmless",
    summary: "Rank the hosts for a VM, and explain why others are excluded",
    description:
      "Checks memory, CPUs, networks, storage, maintenance and the VM's rules. vm migrate --dry-run also " +
      "compares CPUs and devices.\n\n" +
      "Rules are custom fields (vm create --custom), each with names that are separated by commas. VMs " +
      "with the same name in virtx.affinity must share a host, and in virtx.anti-affinity must not; " +
      "virtx.soft-affinity and virtx.soft-anti-affinity are kept if possible. VMs with the same name in " +
      "virtx.spread are spread over the failure domains. virtx.host-tags names the tags that the host " +
      "must have; see host set.",
    arguments: [VM],
    examples: [{ command: "virtx placement explain web1", summary: "Each host with its reasons" }],
    load: () => import("../run/placement_explain.ts"),
  },
];

export const PLAN_COMMAND: Command = {
  path: ["plan"],
  safety: "harmless",
  summary: "Show what would not fit if hosts were lost, or VMs added",
  description:
    "Changes nothing. Without flags it tries the loss of each host (N+1). VMs that are off need no new " +
    "host, and reserve memory only for autostart, hugepages or a pending HA restart. " +
    "Exits with 1 if a VM would have no host.",
  flags: [
    {
      name: "lose",
      value: "<host|number>",
      kind: "host",
      repeat: true,
      summary: "This host, or this many hosts, whichever are worst",
    },
    { name: "add", value: "<vms>", repeat: true, summary: "New VMs: '20x(4cpu,16GiB)'" },
  ],
  examples: [
    { command: "virtx plan --lose virt2", summary: "Would the others take its VMs?" },
    {
      command: "virtx plan --lose 1 --add '2x(1cpu,128MiB)'",
      summary: "Is there capacity for two more, and still for a failure?",
    },
  ],
  load: () => import("../run/plan.ts"),
};
