// SPDX-License-Identifier: GPL-2.0-or-later
import { POOL_FILE_KINDS } from "../../model/storage/pool_file.ts";
import { WIPE_MODES } from "../../model/wipe.ts";
import type { Argument, Command } from "../core/command.ts";
import { WAIT_FLAGS, YES_FLAG } from "./common.ts";
import { ISCSI_SESSION_COMMANDS } from "./iscsi_sessions.ts";

const DEVICES: Argument = {
  name: "lun",
  summary: "WWNs, or paths that lead to the same device on every host; * is a wildcard",
  kind: "word",
  many: true,
};

export const LUN: Argument = { name: "lun", summary: "Its WWN, path or UUID", kind: "storage" };

export const STORAGE_COMMANDS: readonly Command[] = [
  {
    path: ["storage", "list"],
    safety: "harmless",
    summary: "List storage pools and LUNs",
    description:
      "Pools are the storage at /vms, each file system that is mounted below /vms/ds, and LUNs that were " +
      "added. Other LUNs are listed if several hosts reach them, or if VMs may use them; virtx storage " +
      "allow decides that. HEALTH shows what is wrong, and on which hosts; HOSTS which ones can use it. " +
      "The values are cached, so that the answer comes at once, even while the storage hangs.",
    flags: [
      { name: "host", value: "<host>", kind: "host", summary: "Only what this host sees" },
      { name: "path", value: "<text>", summary: "Only pools with this in their path" },
    ],
    examples: [
      { command: "virtx storage list", summary: "All pools" },
      { command: "virtx storage list --host virt1 -o json", summary: "What virt1 sees, for scripts" },
    ],
    load: () => import("../run/storage/storage_list.ts"),
  },
  {
    path: ["storage", "get"],
    safety: "harmless",
    summary: "Show everything about a pool or a LUN",
    description: "Shows how each host sees it, which VMs have disks there, and harmful mount options.",
    arguments: [{
      name: "pool",
      summary: "Its path or UUID, or a prefix of either",
      kind: "storage",
    }],
    examples: [{ command: "virtx storage get /vms", summary: "The storage that all hosts share" }],
    load: () => import("../run/storage/storage_get.ts"),
  },
  {
    path: ["storage", "files"],
    safety: "harmless",
    summary: "List disks, ISOs, backups, trash and orphans by size",
    description:
      "SIZE is the space in the pool, with snapshots. An orphan is a disk that no VM, other image or " +
      "trash entry needs. While that cannot be told, as when a host is down, its kind is unknown.",
    arguments: [{ name: "pool", summary: "Default: all pools", kind: "storage", optional: true }],
    flags: [
      { name: "kind", value: "<kind>", choices: POOL_FILE_KINDS, repeat: true, summary: "Only this kind" },
      { name: "search", value: "<text>", summary: "Only those with this in their path, note or VM's name" },
      { name: "limit", value: "<number>", summary: "Only the largest ones" },
      { name: "host", value: "<host>", kind: "host", summary: "Only what this host sees" },
    ],
    examples: [
      { command: "virtx storage files --kind disk --limit 10", summary: "The ten largest disks" },
      { command: "virtx storage files /vms --kind orphan", summary: "Disks that nothing needs" },
    ],
    load: () => import("../run/storage/storage_files.ts"),
  },
  {
    path: ["storage", "kept"],
    safety: "harmless",
    summary: "List the disks that have outlived their VMs",
    description:
      "The next VM of the same name gets each one that it declares with the same name= and keep=yes.",
    examples: [{ command: "virtx storage kept", summary: "Those that wait for a VM" }],
    load: () => import("../run/storage/storage_kept.ts"),
  },
  {
    path: ["storage", "trash"],
    summary: "Move orphaned disks to the trash",
    description:
      "Each goes with the files of its snapshots. If one of them is not an orphan, none is moved. virtx " +
      "trash restore brings a disk back. For LVM volumes, use virtx storage delete.",
    arguments: [{ name: "path", summary: "As virtx storage files shows it", kind: "word", many: true }],
    flags: [
      { name: "host", value: "<host>", kind: "host", summary: "The host, for a local pool" },
      { name: "now", summary: "Delete them permanently instead" },
      { name: "dry-run", summary: "Only check them" },
      YES_FLAG,
    ],
    examples: [{ command: "virtx storage trash /vms/ds/old1/disk0.qcow2 --yes", summary: "One orphan" }],
    load: () => import("../run/storage/storage_trash.ts"),
  },
  {
    path: ["storage", "add"],
    summary: "Add a NAS, a file system, a LUN or a Ceph pool",
    description:
      "An NFS export is given as SERVER:/DIRECTORY. The hosts mount it below /vms/ds, now and at each boot. " +
      "Mount any other file system yourself, on every host at the same directory there. It is checked as by virtx " +
      "storage check, and only added if no host fails. From then on no host takes the empty mount point, " +
      "or another file system, for the pool. Hosts that are off or run openSUSE/virtx are named, " +
      "and not checked.\n\n" +
      "A LUN must be allowed and empty. All hosts must reach it, use leases, and have lvm2. Each disk in " +
      "it is an LVM volume, which is only active on the host where its VM runs.\n\n" +
      "A Ceph pool is given as rbd://USER@MONITOR[,MONITOR…]/POOL, with the key of that user.",
    arguments: [{
      name: "path",
      summary:
        "An NFS export; a mount point, where fast stands for /vms/ds/fast; the path or WWN of a LUN; or a URL",
      kind: "word",
    }],
    flags: [{
      name: "name",
      value: "<name>",
      summary: "The pool's name. Default: that of the NFS directory, or lun- and the end of the WWN",
    }, {
      name: "host",
      value: "<host>",
      kind: "host",
      summary: "Mount the NFS export only on this host",
    }, {
      name: "file",
      value: "<file>",
      summary: "The key or keyring for a URL. Default: standard input, or a prompt",
    }, {
      name: "backups-only",
      summary: "A file system that takes no disks, and so needs no shared locks, such as gocryptfs",
    }, {
      name: "no-backups-only",
      summary: "Let such a pool take disks, if its locks pass the check",
    }],
    examples: [
      { command: "virtx storage add nas:/volume1/backups --backups-only", summary: "A NAS for backups" },
      { command: "virtx storage add /vms/ds/fast", summary: "Then --disk pool=fast uses it" },
      {
        command: "virtx storage add 600a098038303053 --name san",
        summary: "Then --disk pool=san makes a volume",
      },
    ],
    load: () => import("../run/storage/storage_add.ts"),
  },
  {
    path: ["storage", "update"],
    summary: "Change the monitors, user or key of a Ceph pool",
    description: "The new login is tried first. File and LVM pools have no settings.",
    arguments: [{ name: "url", summary: "rbd://USER@MONITOR[,MONITOR…]/POOL", kind: "word" }],
    flags: [{
      name: "file",
      value: "<file>",
      kind: "file",
      summary: "The key or keyring. Default: standard input, or a prompt",
    }],
    examples: [{
      command: "virtx storage update rbd://virtx@10.0.0.4/vms --file virtx.keyring",
      summary: "Use another monitor",
    }],
    load: () => import("../run/storage/storage_update.ts"),
  },
  {
    path: ["storage", "check"],
    safety: "harmless",
    summary: "Check on every host that the file pools work, and are shared",
    description:
      "Each host writes a small file, reads it back and locks it. Then it has to find the files and the locks " +
      "of the others. Harmful mount options fail the check, too. WRITE is how long the storage took to store " +
      "4 KiB. The exit code is 0 only if all hosts say ok.",
    arguments: [{ name: "pool", summary: "Only this one", kind: "storage", optional: true }],
    examples: [{ command: "virtx storage check", summary: "All pools" }],
    load: () => import("../run/storage/storage_check.ts"),
  },
  {
    path: ["storage", "forget"],
    summary: "Remove an unused pool",
    description:
      "First move or delete the disks of VMs. What virtx storage add has mounted is unmounted; any other " +
      "mount you must remove first. Its files are not touched. " +
      "Afterwards its mount point is an ordinary directory, or another file system can be added " +
      "there.\n\n" +
      "An LVM pool must have no volumes, and is an ordinary LUN afterwards. With --force the LUN is left " +
      "as it is, or may be gone; virtx storage add with the same name finds its volumes again.",
    arguments: [{ name: "pool", summary: "Its path or UUID", kind: "storage" }],
    flags: [{ name: "force", summary: "Even if some hosts do not respond" }],
    examples: [{ command: "virtx storage forget /vms/ds/fast", summary: "After its last umount" }],
    load: () => import("../run/storage/storage_forget.ts"),
  },
  {
    path: ["storage", "delete"],
    destroys: "the volume",
    summary: "Delete an unused volume, or remove an unused pool",
    description:
      "A volume stays in its pool if its VM is deleted without --storage. virtx storage get POOL lists the " +
      "volumes and their VMs. The trash keeps no volumes.\n\nA pool is removed as by storage forget.",
    arguments: [{ name: "volume", summary: "POOL/NAME or its path; or a pool", kind: "word" }],
    flags: [YES_FLAG],
    examples: [{ command: "virtx storage delete san/web1.disk0 --yes", summary: "Its space is free again" }],
    load: () => import("../run/storage/storage_delete.ts"),
  },
  {
    path: ["storage", "allow"],
    summary: "Let VMs use LUNs as disks, on every host; or show which ones they may use",
    description:
      "A LUN is known by its WWN, whatever its path is on each host. Use a path only for devices that have " +
      "no such name and are the same everywhere, as those of DRBD. --block-devices of virtxd allows more " +
      "on its host alone. What a host has mounted, its VMs never get.\n\n" +
      "Hosts connect only to iSCSI portals that are allowed: iscsi://PORTAL. The LUNs there need their " +
      "WWNs as well, unless the pattern names them: iscsi://PORTAL/TARGET/LUN.",
    arguments: [{ ...DEVICES, optional: true }],
    flags: [YES_FLAG],
    examples: [
      { command: "virtx storage allow '600a0980*'", summary: "All LUNs of a storage system" },
      { command: "virtx storage allow 'iscsi://10.0.0.5/*/*'", summary: "An iSCSI portal with all its LUNs" },
      { command: "virtx storage allow", summary: "What is allowed" },
    ],
    load: () => import("../run/storage/storage_allow.ts"),
  },
  {
    path: ["storage", "forbid"],
    summary: "Remove LUNs from the allowlist of storage allow",
    description: "VMs that have such a LUN keep it, but do not migrate any more, and no other VM gets it.",
    arguments: [{ ...DEVICES, summary: "As virtx storage allow shows them" }],
    examples: [{ command: "virtx storage forbid '600a0980*'", summary: "No VM gets these any more" }],
    load: () => import("../run/storage/storage_forbid.ts"),
  },
  {
    path: ["storage", "offer"],
    summary: "Offer ISOs and read-only disks to scoped tokens, or list the offers",
    description:
      "A scoped token can only attach files that it creates, that its VMs had, or that are offered.",
    arguments: [{
      name: "path",
      summary: "Files below /vms/ds; * matches anything, including /",
      kind: "word",
      many: true,
      optional: true,
    }],
    flags: [{ name: "withdraw", summary: "Withdraw these offers; VMs keep what they have attached" }],
    examples: [
      { command: "virtx storage offer '/vms/ds/*.iso'", summary: "Offer all ISOs" },
      { command: "virtx storage offer", summary: "List the offers" },
    ],
    load: () => import("../run/storage/storage_offer.ts"),
  },
  {
    path: ["storage", "assign"],
    summary: "Assign a LUN that no lease protects to one host",
    description:
      "Without leases, a LUN or an iSCSI disk belongs to one host: at first the one that has its VM. Name " +
      "another host before the VM migrates there, or before that host takes it over. A running guest " +
      "continues. With leases any host may take it. GUARD of virtx storage list shows which of the two " +
      "holds.",
    arguments: [LUN, { name: "host", summary: "Name or UUID", kind: "host", optional: true }],
    flags: [{ name: "none", summary: "Name no host: the LUN stays where its VM is" }],
    examples: [{ command: "virtx storage assign 600a098038303053 virt2", summary: "Its VM may go to virt2" }],
    load: () => import("../run/storage/storage_assign.ts"),
  },
  {
    path: ["storage", "wipe"],
    destroys: "all data on the LUN",
    summary: "Destroy all data on a LUN",
    description:
      "The LUN must be allowed to VMs, and no VM may use it. No host may have mounted it, or built " +
      "another device on it. No VM gets it meanwhile. If the wipe is cancelled or interrupted, virtx " +
      "storage list says so. virtx vm delete --wipe wipes the LUNs of a VM.",
    arguments: [LUN],
    flags: [
      {
        name: "mode",
        value: "<mode>",
        choices: WIPE_MODES,
        summary: "zero is the default. discard frees the blocks, but the storage system may keep their data",
      },
      { name: "rate", value: "<size>", summary: "Rate limit per second: 200MiB" },
      { name: "partitioned", summary: "Even if it has partitions" },
      { name: "host", value: "<host>", kind: "host", summary: "The host that wipes it" },
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{
      command: "virtx storage wipe 600a098038303053 --rate 200MiB --yes",
      summary: "Write zeros, and leave time for others",
    }],
    load: () => import("../run/storage/storage_wipe.ts"),
  },
  {
    path: ["storage", "iscsi", "discover"],
    safety: "harmless",
    summary: "List the LUNs of an iSCSI portal, and the VMs that have them",
    description:
      "A host logs in to the portal and to each of its targets, and changes nothing there. PATH is what " +
      "--disk of a VM takes, once virtx storage allow has allowed it. Each host has its own initiator " +
      "name (IQN), which is shown as well: targets that let only some initiators in need those of all " +
      "hosts.",
    arguments: [{ name: "portal", summary: "Its name or address, perhaps with a port", kind: "word" }],
    flags: [{ name: "host", value: "<host>", kind: "host", summary: "The host that logs in" }],
    examples: [{ command: "virtx storage iscsi discover 10.0.0.5", summary: "The LUNs of a storage system" }],
    load: () => import("../run/storage/storage_iscsi_discover.ts"),
  },
  ...ISCSI_SESSION_COMMANDS,
];
