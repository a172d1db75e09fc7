// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command } from "../core/command.ts";
import { YES_FLAG } from "./common.ts";

const ENTRIES: Argument = {
  name: "entry",
  summary: "Ids, names of VMs, or prefixes of either",
  kind: "trash",
  many: true,
};

export const TRASH_COMMANDS: readonly Command[] = [
  {
    path: ["trash", "list"],
    summary: "List deleted VMs and disks that can be restored",
    description:
      "KIND says what put an entry there. UNTIL is the end of an entry's retention, by the storage's clock.",
    examples: [
      { command: "virtx trash list", summary: "Everything, the oldest first" },
      { command: "virtx trash list -o json", summary: "For scripts" },
    ],
    load: () => import("../run/storage/trash_list.ts"),
  },
  {
    path: ["trash", "restore"],
    derives: { verbs: ["get"], what: "trash entry", missing: "no_such_trash_entry" },
    safety: "harmless",
    summary: "Restore deleted VMs and disks, or undo a restore in place",
    description:
      "A deleted VM is defined again with its disks, UEFI variables and TPM state, unless a VM with its UUID " +
      "exists. Removed disks return to their paths. If a path is taken, nothing changes.\n\n" +
      "An entry that a restore in place has made undoes that restore, after a question: the VM, which must " +
      "be off, gets its earlier disks, UEFI variables and TPM state, and the present ones go to the trash. " +
      "Without a terminal that needs --yes.",
    arguments: [ENTRIES],
    flags: [
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "Define the VM on this host (default: the one that deleted it, which has its passwords)",
      },
      {
        name: "name",
        value: "<name>",
        summary: "Give a deleted VM this name and new paths; also a new UUID, if a VM has its own",
      },
      { name: "remove-net", value: "<mac>", repeat: true, summary: "Leave out this NIC of a deleted VM" },
      { name: "files-only", summary: "Do not undo a restore in place, only bring its old disk files back" },
      { name: "dry-run", summary: "Only check it, and name each disk that an undo would replace" },
      YES_FLAG,
    ],
    examples: [{ command: "virtx trash restore web2", summary: "The VM and its disks" }],
    load: () => import("../run/storage/trash_restore.ts"),
  },
  {
    path: ["trash", "empty"],
    destroys: "the deleted VMs and disks",
    synonyms: ["trash delete"],
    safety: "confirming",
    summary: "Permanently delete entries from the trash",
    description:
      "On a terminal you are asked to confirm. If the trash holds a different file than the one that " +
      "was to be deleted, that file stays, unless you use --force.",
    arguments: [{ ...ENTRIES, optional: true }],
    flags: [
      { name: "all", summary: "Everything in the trash" },
      { name: "pool", value: "<pool>", summary: "The entries that take space in this pool" },
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "The host, for a local pool",
      },
      {
        name: "force",
        summary:
          "Also delete different files than those that were to be deleted, and entries that cannot be read",
      },
      YES_FLAG,
    ],
    examples: [
      { command: "virtx trash empty web2 --yes", summary: "The deleted disks of web2, without asking" },
      { command: "virtx trash empty --pool /vms --yes", summary: "Free space in one pool" },
      { command: "virtx trash empty --all --yes", summary: "Everything" },
    ],
    load: () => import("../run/storage/trash_empty.ts"),
  },
];
