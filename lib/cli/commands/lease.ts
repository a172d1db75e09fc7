// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";

export const LEASE_COMMANDS: readonly Command[] = [
  {
    path: ["lease", "list"],
    summary: "List the leases of VMs and disks, and who holds them",
    description: "A guest with leases runs only while its host holds them. STATE is held while it renews " +
      "them, failing when it has stopped, and expired when it is dead: then any host can take them. A guest " +
      "that is off or paused holds none.",
    examples: [{ command: "virtx lease list", summary: "All leases, by VM" }],
    load: () => import("../run/storage/lease_list.ts"),
  },
  {
    path: ["lease", "break"],
    summary: "Free leases that their holder cannot release",
    description:
      "An expired lease needs no breaking. Use this if you have switched a host off, and cannot wait until " +
      "its leases expire. If its guest is still running, two writers corrupt the disk. The lease of a " +
      "host that renews it is never broken. The audit log records your confirmation.",
    arguments: [{
      name: "lease",
      summary: "Keys, or names of VMs for all their leases",
      kind: "vm",
      many: true,
    }],
    flags: [{
      name: "host-is-off",
      value: "<host>",
      kind: "host",
      summary:
        "Confirm that this host, which holds them, is off. Like host confirm-dead, it frees all its leases",
    }],
    examples: [
      {
        command: "virtx lease break web1 --host-is-off virt2",
        summary: "After you have cut the power of virt2",
      },
    ],
    load: () => import("../run/storage/lease_break.ts"),
  },
];
