// SPDX-License-Identifier: GPL-2.0-or-later
import { YES_FLAG } from "../../cli/commands/common.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

export const ADOPTION_CLI: CliFeature = {
  commands: [{
    path: ["storage", "adopt"],
    summary: "Make a directory with libvirt's disks a pool, in place",
    description:
      "The directory is also mounted below /vms/ds, now and at each boot. virtx vm import then adopts the " +
      "disks in it, without a copy or a restart.",
    arguments: [{ name: "directory", summary: "Its path on the host", kind: "word" }],
    flags: [
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "The host that has it (default: the only one)",
      },
      { name: "name", value: "<name>", summary: "The pool's name (default: the directory's)" },
      { name: "undo", summary: "Give its VMs their former disk paths, and unmount the pool" },
      { name: "dry-run", summary: "Only check it" },
      YES_FLAG,
    ],
    examples: [{
      command: "virtx storage adopt /var/lib/libvirt/images --host virt1 --dry-run",
      summary: "It would become the pool /vms/ds/images",
    }],
    load: () => import("./cli/storage_adopt.ts"),
  }],
};
