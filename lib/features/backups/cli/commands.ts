// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command } from "../../../cli/core/command.ts";
import { EXCLUDE_FLAG, SELECTOR_FLAG, VM, VMS, WAIT_FLAGS, YES_FLAG } from "../../../cli/commands/common.ts";
import { GUEST_FILE_FLAGS, GUEST_PATH } from "../../../cli/commands/guest_files.ts";
import { DUPLICATE_NAME } from "../../../cli/commands/vm_definition.ts";
import { HARDWARE_FLAGS } from "./hardware_flags.ts";

const OF_VM: Argument = { ...VM, summary: "Name or UUID, even of a deleted VM" };
const BACKUP: Argument = { name: "backup", summary: "The backup name, from backup list", kind: "word" };
const LATEST: Argument = { ...BACKUP, summary: "The backup name (default: the latest)", optional: true };

/** The command that makes a backup is `vm backup`. */
export const BACKUP_COMMANDS: readonly Command[] = [
  {
    path: ["backup", "list"],
    safety: "harmless",
    summary: "List the backups of one VM or of all",
    description: "virtx vm backup makes one. vm update --backup-every makes them regularly.",
    arguments: [{ ...OF_VM, optional: true }],
    flags: [SELECTOR_FLAG],
    examples: [{ command: "virtx backup list", summary: "All backups, the oldest first" }],
    load: () => import("./backup_list.ts"),
  },
  {
    path: ["backup", "restore"],
    destroys: "the disks that a restore in place replaces, unless the trash keeps them",
    everyday: true,
    safety: "confirming",
    summary: "Restore a backup as a new VM, or in place",
    description:
      "With --name, it becomes another VM with its own MAC addresses. A VM that was deleted comes back with " +
      "its UUID, addresses and backups. Otherwise the VM must be off, or needs --restart. It keeps its definition " +
      "and gets new disk files, and the old ones go to the trash. The question and --dry-run " +
      "show which disk replaces which.\n\n" +
      "Cost: all data is copied. Blocks: in place, the VM cannot start meanwhile, except with --live.",
    arguments: [OF_VM, LATEST],
    flags: [
      { name: "name", value: "<name>", summary: "The name of the new VM" },
      { name: "pool", value: "<pool>", kind: "storage", summary: "Put its disks in this file or Ceph pool" },
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "The host of the new VM (default: automatic)",
      },
      EXCLUDE_FLAG,
      {
        name: "disk",
        value: "<disk>",
        repeat: true,
        summary: "Restore only this disk: its name, path or file name in the backup",
      },
      { name: "salvage", summary: "Also restore damaged disks, and list the ranges that are lost" },
      {
        name: "pair",
        value: "<saved=present>",
        repeat: true,
        summary: "In place: the disk of the VM that a disk of the backup replaces, or none to add it",
      },
      {
        name: "net",
        value: "<net>",
        repeat: true,
        summary: "Connect a NIC elsewhere: bridge=br1, by position or with from=br0",
      },
      {
        name: "remove-net",
        value: "<net>",
        repeat: true,
        summary: "Leave out a NIC: MAC address, bridge or network",
      },
      {
        name: "isolated",
        summary: "Isolate it from all networks until vm reconnect. A new VM does not need its networks then",
      },
      ...HARDWARE_FLAGS,
      DUPLICATE_NAME,
      { name: "start", summary: "Start the new VM" },
      { name: "restart", summary: "In place: power the VM off if it runs, and start it afterwards" },
      { name: "live", summary: "Start the VM at once, and copy its disks in the background" },
      { name: "bandwidth", value: "<size>", summary: "With --live: the limit per second for that copy" },
      { name: "dry-run", summary: "Validate the request without changing anything" },
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{
      command: "virtx backup restore web2 --name web8",
      summary: "The latest one, as a second VM",
    }],
    load: () => import("./backup_restore.ts"),
  },
  {
    path: ["backup", "download"],
    safety: "harmless",
    summary: "Download a backup to this machine",
    description:
      "The new directory gets the definition as vm.yaml and domain.xml, a sparse raw image of each disk, " +
      "the UEFI variables and, for administrators, the TPM state. Only the parts with data are sent. " +
      "A damaged file is left out, and the exit code is then 1.",
    arguments: [OF_VM, { name: "directory", summary: "It must not exist", kind: "file" }, LATEST],
    flags: [{ name: "salvage", summary: "Also read damaged disks, and list the ranges that are lost" }],
    examples: [{ command: "virtx backup download web2 web2-backup", summary: "The latest one" }],
    load: () => import("./backup_download.ts"),
  },
  {
    path: ["backup", "verify"],
    safety: "harmless",
    summary: "Compare backups with their checksums",
    description:
      "Fails if a backup is damaged, and names those that depend on it. vm update --backup-verify " +
      "schedules it.\n\nCost: the backups and their bases are read once.",
    arguments: [{
      ...OF_VM,
      summary: "Names or UUIDs, even of deleted VMs (default: all)",
      many: true,
      optional: true,
    }],
    flags: [
      { name: "backup", value: "<name>", summary: "Only this backup of the VM, and its bases" },
      SELECTOR_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx backup verify web2", summary: "All backups of one VM" }],
    load: () => import("./backup_verify.ts"),
  },
  {
    path: ["backup", "test"],
    safety: "harmless",
    summary: "Test that a backup boots",
    description:
      "Boots it on throw-away overlays without a network, waits for the guest agent, and records the result " +
      "with a screenshot. vm update --backup-test schedules it.\n\nCost: the backup is read once, and " +
      "the host needs the VM's memory.",
    arguments: [OF_VM, LATEST],
    flags: [
      { name: "host", value: "<host>", kind: "host", summary: "Boot it there (default: the VM's host)" },
      { name: "deadline", value: "<time>", summary: "How long to wait for the agent (default: 10m)" },
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx backup test web2", summary: "The latest one" }],
    load: () => import("./backup_drill.ts"),
  },
  {
    path: ["backup", "screenshot"],
    safety: "harmless",
    summary: "Save the screenshot from a backup's test",
    arguments: [OF_VM, { name: "file", summary: "A new PNG file", kind: "file" }, LATEST],
    examples: [{ command: "virtx backup screenshot web2 web2.png", summary: "See why the test failed" }],
    load: () => import("./backup_screenshot.ts"),
  },
  {
    path: ["backup", "files"],
    safety: "harmless",
    summary: "List or fetch single files in a backup",
    description: "The host needs guestfish. It never mounts the guest's file systems itself.",
    arguments: [OF_VM, GUEST_PATH],
    flags: [
      { name: "backup", value: "<name>", summary: "The backup name (default: the latest)" },
      ...GUEST_FILE_FLAGS,
    ],
    examples: [{ command: "virtx backup files web2 /etc/fstab --to fstab", summary: "Fetch one file" }],
    load: () => import("./backup_files.ts"),
  },
  {
    path: ["backup", "untrack"],
    safety: "harmless",
    summary: "Stop tracking changes for backups, so that disks have no dirty bitmaps",
    description: "QEMU cannot revert a file with a bitmap to an internal snapshot, such as one of virsh. " +
      "The backups stay. The bitmaps of a replication stay until replica delete.\n\n" +
      "Cost: the next backup is full.",
    arguments: [VMS],
    flags: [SELECTOR_FLAG],
    examples: [{ command: "virtx backup untrack web2", summary: "Before virsh snapshot-revert" }],
    load: () => import("./backup_untrack.ts"),
  },
  {
    path: ["backup", "update"],
    summary: "Protect a backup from retention and deletion, or describe it",
    description: "A protected backup stays beside those that retention keeps. Its off-site copies follow " +
      "the retention of their target. For schedules and retention, see backup job update.",
    arguments: [OF_VM, BACKUP],
    flags: [
      { name: "protected", value: "<yes|no>", choices: ["yes", "no"], summary: "yes: nothing can delete it" },
      { name: "description", value: "<text>", summary: "A note; an empty one removes it" },
    ],
    examples: [{
      command: "virtx backup update web2 $(virtx backup list web2 -o name | tail -1) --description clean",
      summary: "Describe the latest one",
    }],
    load: () => import("./backup_update.ts"),
  },
  {
    path: ["backup", "protect"],
    summary: "Keep a backup from retention and deletion",
    description: "An administrator can end that again, so it guards against mistakes, not against a thief. " +
      "For that, see virtx vault invite.",
    arguments: [OF_VM, LATEST],
    flags: [{ name: "note", value: "<text>", summary: "Why it is kept" }],
    examples: [{
      command: "virtx backup protect web2 --note 'before the upgrade'",
      summary: "The latest one",
    }],
    load: async () => ({ run: (await import("./backup_update.ts")).protect }),
  },
  {
    path: ["backup", "unprotect"],
    summary: "Let retention and users delete a protected backup again",
    arguments: [OF_VM, { ...LATEST, summary: "The backup name (default: the only protected one)" }],
    flags: [{ name: "note", value: "<text>", summary: "Replaces its note; an empty one removes it" }],
    examples: [{ command: "virtx backup unprotect web2", summary: "Its only protected backup" }],
    load: async () => ({ run: (await import("./backup_update.ts")).unprotect }),
  },
  {
    path: ["backup", "delete"],
    destroys: "the backups",
    derives: { verbs: ["get"], what: "backup", missing: "no_such_backup", keyLength: 2 },
    synonyms: ["backup remove"],
    safety: "confirming",
    summary: "Delete backups permanently",
    description: "The base of an incremental backup can only be deleted with it, after it, or with --fold. " +
      "If the VM was off for one of the two, or its disks have grown between them, the base leaves the list " +
      "at once, and its files stay while they are needed.",
    arguments: [OF_VM, { ...BACKUP, many: true, optional: true }],
    flags: [
      { name: "all", summary: "All backups of the VM" },
      { name: "fold", summary: "Merge them into the backups that build on them" },
      YES_FLAG,
    ],
    examples: [{ command: "virtx backup delete web2 --all --yes", summary: "Without asking" }],
    load: () => import("./backup_delete.ts"),
  },
];

export const VM_BACKUP_COMMAND: Command = {
  path: ["vm", "backup"],
  destinationFlag: "pool",
  everyday: true,
  synonyms: ["backup create"],
  safety: "harmless",
  summary: "Back up running or stopped VMs",
  description:
    "A backup has the disks at one instant, the definition and the UEFI variables. A guest with an agent " +
    "is frozen for that instant. Use a pool on other hardware than the disks. See virtx backup list and " +
    "virtx backup restore.\n\n" +
    "Cost: backups of a running guest's qcow2 files and RBD images are incremental, based on the last one " +
    "in the pool. A VM that is off needs --incremental for that. Otherwise a full backup is made, and " +
    "the reason is shown. The guest writes more slowly " +
    "meanwhile. A backup to another pool is staged in the disk's own.\n\n" +
    "Blocks: snapshots and changes of disks meanwhile. A migration or a drain waits until the " +
    "deadline, and then ends the backup. A stop, or the start of a VM that was off, ends it at once.",
  arguments: [VMS],
  flags: [
    {
      name: "pool",
      value: "<pool>",
      kind: "storage",
      summary: "The target file pool (default: the one for backups, or /vms)",
    },
    { name: "allow-stall", summary: "Run without staging space; a hung pool then stalls the guest" },
    { name: "full", summary: "Copy everything" },
    { name: "incremental", summary: "Copy only the changes, even if the VM is off" },
    { name: "compress", summary: "Compress it with zstd" },
    EXCLUDE_FLAG,
    { name: "deadline", value: "<time>", summary: "How long a migration waits for it (default: 1m)" },
    SELECTOR_FLAG,
    ...WAIT_FLAGS,
  ],
  examples: [{ command: "virtx vm backup web2", summary: "Into the pool for backups" }],
  load: () => import("./vm_backup.ts"),
};
