// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { ALL_PROFILES_FLAG, HOST, withAllProfiles, YES_FLAG } from "./common.ts";
import { MAPPING_COMMANDS } from "./hardware.ts";

export const HOST_COMMANDS: readonly Command[] = [
  {
    path: ["host", "list"],
    everyday: true,
    summary: "List the hosts of the cluster",
    flags: [
      { name: "name", short: "n", value: "<text>", summary: "Only hosts with this in their name" },
      {
        name: "state",
        short: "s",
        value: "<state>",
        choices: ["active", "left", "failed"],
        numbers: true,
        summary: "Only hosts in this state",
      },
      { name: "arch", value: "<arch>", summary: "Only hosts of this architecture: x86_64, aarch64" },
      { name: "vendor", value: "<vendor>", summary: "Only hosts with a CPU of this vendor" },
      {
        name: "memory",
        short: "m",
        value: "<size>",
        summary: "Only hosts with this much free memory for VMs",
      },
      { name: "hp", value: "<size>", summary: "Only hosts with this much free memory in hugepages" },
      ALL_PROFILES_FLAG,
    ],
    examples: [
      { command: "virtx host list", summary: "All hosts, by name" },
      {
        command: "virtx host list --state active --memory 1GiB",
        summary: "Hosts with capacity for a VM of 1 GiB",
      },
    ],
    load: () => import("../run/host/host_list.ts").then(withAllProfiles),
  },
  {
    path: ["host", "get"],
    safety: "harmless",
    summary: "Show everything about a host",
    description: "Shows its hardware and state, the use of its memory and CPUs, and its VMs.",
    arguments: [HOST],
    examples: [
      { command: "virtx host get virt1", summary: "Everything about virt1" },
      { command: "virtx host get virt1 -o json", summary: "For scripts" },
    ],
    load: () => import("../run/host/host_get.ts"),
  },
  {
    path: ["host", "top"],
    safety: "harmless",
    summary: "Watch the resource use of hosts and VMs",
    description:
      "On a terminal, updates in place until Ctrl-C; to a pipe, prints once. With a host, shows its " +
      "VMs, the busiest first.",
    arguments: [{ ...HOST, optional: true, summary: "Only this host, with its VMs" }],
    flags: [
      { name: "interval", value: "<time>", summary: "The time between updates (default: 2s)" },
      { name: "once", summary: "Print it once, also on a terminal" },
      {
        name: "sort",
        value: "<key>",
        choices: ["cpu", "memory", "name"],
        summary: "Sort by cpu (the default), memory or name",
      },
    ],
    examples: [
      { command: "virtx host top --once", summary: "All hosts, once" },
      { command: "virtx host top virt1 --interval 5s", summary: "The VMs of virt1, every five seconds" },
    ],
    load: () => import("../run/host/host_top.ts"),
  },
  {
    path: ["host", "invite"],
    synonyms: ["host create"],
    summary: "Invite a host to a secure cluster",
    description:
      "Prints the join command for the new host. It is single-use and valid for 15 minutes. A CA holder " +
      "must be active.",
    examples: [
      { command: "virtx host invite", summary: "The command to type on the new host" },
      { command: "virtx host invite -o json", summary: "For scripts" },
    ],
    load: () => import("../run/host/host_invite.ts"),
  },
  {
    path: ["host", "remove"],
    safety: "confirming",
    summary: "Remove a host that will not come back",
    description:
      "An unreachable host stays in all lists with its VMs until you remove it, even if Serf has forgotten " +
      "it (gone). Before you remove an active host, stop virtxd there, and make the host leave Serf. If " +
      "it is compromised, use --force at once. Let other hosts take over its registered VMs with vm " +
      "register --host. Nothing is deleted on the shared storage. If the host comes back, it is listed " +
      "again; in a secure cluster it has to join again first. Hosts with openSUSE/virtx list it " +
      "until Serf forgets it.",
    arguments: [{
      ...HOST,
      summary: "Name or UUID, or a prefix of either; the full UUID if it was removed before",
    }],
    flags: [
      {
        name: "force",
        summary:
          "Even with registered VMs: they disappear from the lists, but their files and disks stay. In a " +
          "secure cluster even if it is active: within 5 s no other host accepts it any more",
      },
      YES_FLAG,
    ],
    examples: [
      { command: "virtx host remove virt3", summary: "Remove virt3, which has no registered VMs" },
      {
        command: "virtx host remove virt3 --force --yes",
        summary: "Even if it has some, and without asking",
      },
    ],
    load: () => import("../run/host/host_remove.ts"),
  },
  ...MAPPING_COMMANDS,
];
