// SPDX-License-Identifier: GPL-2.0-or-later
import { WIPE_MODES } from "../../model/wipe.ts";
import { WATCHDOG_ACTIONS } from "../../model/guest_watchdog.ts";
import { IO_ERROR_POLICIES } from "../../model/io_error_policy.ts";
import { APPLY_MODES } from "../../model/live_edit.ts";
import type { Argument, Command, Flag } from "../core/command.ts";
import {
  ACCEPT_UNPROTECTED_FLAG,
  FORCE_AFTER_FLAG,
  FORCE_FLAG,
  SELECTOR_FLAG,
  VM,
  VMS,
  WAIT_FLAGS,
  YES_FLAG,
} from "./common.ts";
import { MACHINE_FLAGS } from "./hardware.ts";
import { CHECK_FLAG } from "./dry_run.ts";

const FILE_FLAG: Flag = {
  name: "file",
  short: "f",
  value: "<file>",
  kind: "file",
  summary: "Read the definition from this file (JSON, YAML or TOML); -: standard input",
};

const DRY_RUN: Flag = {
  name: "dry-run",
  summary: "Change nothing: show what would be done, and let the host check it; exits with 1 if it would " +
    "refuse",
};

export const DUPLICATE_NAME: Flag = {
  name: "allow-duplicate-name",
  summary: "Allow a name that another VM already has",
};

const DELETE_STORAGE: Flag = {
  name: "storage",
  short: "s",
  summary: "Also delete its managed disks",
};

const FORCE_EJECT: Flag = {
  name: "force-eject",
  summary: "Eject or change a CD although the guest has locked its drive",
};

const DROP_SNAPSHOTS: Flag = {
  name: "drop-snapshots",
  summary: "Delete the snapshots that cannot move with a disk, as to or from Ceph",
};

/** Flags that describe a definition. */
const DEFINITION_FLAGS: readonly Flag[] = [
  { name: "name", value: "<name>", summary: "Its name, at most 32 characters" },
  { name: "cpus", value: "<number>", summary: "Virtual CPUs: 4, or sockets=2,cores=4,threads=2" },
  {
    name: "max-cpus",
    value: "<number>",
    summary: "Maximum for CPU hotplug with --cpus, or none",
  },
  {
    name: "cpu-model",
    value: "<model>",
    summary: "host-model, host-passthrough, maximum, cluster, or one of libvirt's",
  },
  { name: "memory", short: "m", value: "<size>", summary: "Its memory: 2GiB, 512MiB" },
  {
    name: "max-memory",
    value: "<size>",
    summary: "Maximum for memory hotplug with --memory, or none",
  },
  { name: "hugepages", summary: "Use hugepages for the memory" },
  { name: "numa-placement", summary: "Let numad place it on the host's NUMA nodes" },
  {
    name: "firmware",
    value: "<kind>",
    choices: ["bios", "uefi"],
    summary: "bios (the default on x86) or uefi",
  },
  {
    name: "disk",
    value: "<disk>",
    repeat: true,
    summary:
      "size=20GiB creates a disk, path=/vms/ds/x.qcow2 uses an existing one; also: name=data, pool=fast, " +
      "bus=, device=cdrom, prov=thick, iops=500, bandwidth=100MiB, discard=yes, cache=writeback, " +
      "aio=native, detect_zeroes=yes, iothread=no, serial=, image=, readonly=yes (to share it with other VMs), " +
      "keep=yes (to outlive the VM), skip-backup=yes",
  },
  {
    name: "cdrom",
    value: "<path>",
    repeat: true,
    summary:
      "An ISO image or .iso file, or none to eject; one per CD drive, or cdrom1=… for the second alone",
  },
  {
    name: "net",
    value: "<net>",
    repeat: true,
    summary: "A NIC: a managed network's name, bridge=br0 or network=default (libvirt); also: name=lan, " +
      "model=e1000, mac=52:54:00:…, link=down, vlan=10, trunk=20+30, mtu=9000, bandwidth=100MiB, queues=4, " +
      "ip=10.1.0.5, extra-ips=10.1.0.6+10.1.0.7, firewall=web+ssh",
  },
  { name: "vlan", value: "<id>", summary: "VLAN id of the NICs without one of their own, or none" },
  {
    name: "network-boot",
    value: "<when>",
    choices: ["first", "last", "none"],
    summary: "PXE boot from its first NIC: first, last (after its disks), or none",
  },
  { name: "tpm", summary: "Give it a TPM 2.0" },
  { name: "genid", value: "<id>", summary: "Generation id: auto, none, or a UUID" },
  {
    name: "on-io-error",
    value: "<rule>",
    choices: IO_ERROR_POLICIES,
    summary: "Pause, and when the storage is back: resume (the default), leave, kill; or report to the guest",
  },
  {
    name: "watchdog",
    value: "<action>",
    choices: WATCHDOG_ACTIONS,
    summary:
      "A watchdog device for a guest that hangs: reset, poweroff (a crash for ha enable), pause; or none",
  },
  {
    name: "os",
    value: "<system>",
    choices: ["linux", "windows", "windows11", "other"],
    summary: "The guest OS: windows gets local time and Hyper-V enlightenments; windows11 also the " +
      "hardware that its installer needs",
  },
  { name: "description", value: "<text>", summary: "A free-text description" },
  { name: "custom", alias: "tag", value: "<name=value>", repeat: true, summary: "A tag (custom field)" },
  {
    name: "lease",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "yes: from its next start, run under a lease even if it has no HA and file locks would do",
  },
  {
    name: "autostart",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Start it when its host has booted",
  },
  { name: "start-order", value: "<number>", summary: "It starts before VMs with a higher number or none" },
  { name: "start-delay", value: "<time>", summary: "How long those wait after its start: 30s" },
  { name: "backup-every", value: "<time>", summary: "Interval of scheduled backups: 24h, 30m, 7d; or none" },
  {
    name: "backup-keep",
    value: "<number>",
    summary: "Retention: how many scheduled backups to keep (default: 7)",
  },
  { name: "backup-verify", value: "<time>", summary: "Interval of backup verification: 7d; or none" },
  { name: "backup-test", value: "<time>", summary: "Interval of restore drills: 30d; or none" },
  {
    name: "backup-pool",
    value: "<path>",
    summary: "The pool path for scheduled backups (default: the only one for backups)",
  },
  { name: "user", value: "<name>", summary: "cloud-init: the account that gets the keys" },
  {
    name: "ssh-key",
    value: "<file>",
    kind: "file",
    repeat: true,
    summary: "cloud-init: public keys, or none",
  },
  { name: "package", value: "<name>", repeat: true, summary: "cloud-init: a package to install" },
  {
    name: "address",
    value: "<address>",
    repeat: true,
    summary: "cloud-init: static IPv4 or IPv6 address (192.0.2.10/24), or none for DHCP",
  },
  {
    name: "gateway",
    value: "<address>",
    repeat: true,
    summary: "cloud-init: default gateway, one per IP version",
  },
  { name: "dns", value: "<address>", repeat: true, summary: "cloud-init: a name server" },
  ...MACHINE_FLAGS,
];

const SECURE_BOOT: Flag = { name: "secure-boot", summary: "UEFI with Secure Boot" };
const NO_SECURE_BOOT: Flag = { name: "no-secure-boot", summary: "Turn Secure Boot off" };

/** The same for a new VM. */
export const NEW_VM_FLAGS: readonly Flag[] = [
  ...DEFINITION_FLAGS,
  { name: "image", value: "<name>", kind: "image", summary: "Its first disk is a copy of this image" },
  SECURE_BOOT,
];

/** Flags that take something from a VM. */
const REMOVAL_FLAGS: readonly Flag[] = [
  {
    name: "remove-disk",
    value: "<disk>",
    repeat: true,
    summary: "Detach the disk with this name, path, file name or ID, or a CD drive such as cdrom1",
  },
  {
    name: "remove-net",
    value: "<nic>",
    repeat: true,
    summary: "Remove the NIC with this name, MAC address, ID, bridge or network",
  },
  { name: "remove-custom", alias: "remove-tag", value: "<name>", repeat: true, summary: "Remove this tag" },
  { name: "no-hugepages", summary: "Stop using hugepages" },
  { name: "no-numa-placement", summary: "Stop the placement by numad" },
  { name: "no-tpm", summary: "Remove its TPM; the keys in it may be lost permanently" },
];

const ON_HOST: Flag = {
  name: "host",
  value: "<host>",
  kind: "host",
  summary: "Create it on this host (default: automatic; see placement explain)",
};

const OVA: Argument = { name: "file", summary: "An .ova file below /vms/ds", kind: "file" };

const START: Flag = { name: "start", summary: "Start it afterwards" };

const APPLY: Flag = {
  name: "apply",
  value: "<when>",
  choices: APPLY_MODES,
  summary: "If it runs: now, as far as possible (the default); next, at its next start; or now-or-refuse",
};

/** Commands that create, change and print definitions. */
export const VM_DEFINITION_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "create"],
    everyday: true,
    safety: "harmless",
    summary: "Create a VM from flags or a definition",
    description:
      "A name, memory and a disk are enough. A definition can also come from a JSON, YAML or TOML " +
      "file; flags override what is in it. Disks that do not exist yet are created below /vms/ds.\n\n" +
      "To make a VM like another one, use the definition that vm export prints, with a new --name. The " +
      "new VM gets its own MAC addresses and generation id, and empty disks of the same sizes. The " +
      "content of disks is not copied, as it is by vm clone. Disks that virtxd does not manage, such as an " +
      "installation " +
      "image, are used as they are.",
    arguments: [{
      name: "name",
      summary: "The VM's name. If a file has this name, it is read as with --file",
      kind: "file",
      optional: true,
    }],
    flags: [
      FILE_FLAG,
      {
        name: "preset",
        value: "<name>",
        kind: "preset",
        summary: "Take default flags from this preset",
      },
      ...NEW_VM_FLAGS,
      NO_SECURE_BOOT,
      { name: "no-tpm", summary: "Leave out the TPM of --os windows11" },
      ON_HOST,
      {
        name: "template",
        value: "<name>",
        kind: "image",
        summary: "Clone this template, with its disks",
      },
      { name: "pool", value: "<pool>", kind: "storage", summary: "The pool for the disks of the template" },
      { name: "linked", summary: "Linked clone: its disks are overlays on the image or template" },
      START,
      DUPLICATE_NAME,
      DRY_RUN,
      ...WAIT_FLAGS,
    ],
    examples: [
      {
        command: "virtx vm create --name web2 --cpus 2 --memory 256MiB --disk size=64MiB --net bridge=br0",
        summary: "A VM with a new disk",
      },
      {
        command: "virtx vm create -f web3.yaml --host virt1 --start",
        summary: "Create it from a file, and start it",
      },
      {
        command: "virtx vm export web1 | virtx vm create --name web5 -f -",
        summary: "A VM like web1, with empty disks",
      },
      {
        command: "virtx vm create -f web3.yaml --name web4 --memory 512MiB --dry-run",
        summary: "A file with two changes; show only what would be created",
      },
    ],
    load: () => import("../run/vm/vm_create.ts"),
  },
  {
    path: ["vm", "clone"],
    destinationFlag: "pool",
    safety: "harmless",
    summary: "Clone a running or stopped VM, with its disks",
    description:
      "The clone is made on the same host, and does not depend on the original. It has the same hardware and " +
      "UEFI variables, but its own MAC addresses and generation id, an empty TPM, and no fixed address by " +
      "cloud-init. Flags change it further. A running VM is copied from a temporary snapshot. A stopped " +
      "one must stay off until its disks are copied. With --snapshot, the clone has the disks and the " +
      "hardware of that time, and the original may do as it likes meanwhile.",
    arguments: [VM, { name: "name", summary: "The name of the clone", kind: "word" }],
    flags: [
      { name: "snapshot", value: "<name>", summary: "Clone this snapshot instead of the present state" },
      { name: "pool", value: "<pool>", kind: "storage", summary: "Put its disks in this file or Ceph pool" },
      ...DEFINITION_FLAGS.filter(({ name }) => name !== "name" && name !== "firmware"),
      ...REMOVAL_FLAGS,
      START,
      DUPLICATE_NAME,
      DRY_RUN,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx vm clone web2 web6 --memory 512MiB", summary: "A copy with other memory" }],
    load: () => import("../run/vm/vm_clone.ts"),
  },
  {
    path: ["vm", "template"],
    safety: "harmless",
    summary: "Create a template from a running or stopped VM",
    description:
      "A template is an image with all disks of the VM, its definition and its UEFI variables. It never " +
      "changes, and the VM stays as it is. Every operator can then use it on any host: vm create --template.\n\n" +
      "Cost: the disks are copied once. With --linked, a new VM then takes no time and no space until it " +
      "writes. Blocks: the template cannot be deleted while VMs are linked to it; vm move-disk unlinks a disk.",
    arguments: [VM, { name: "name", summary: "The name of the template", kind: "word" }],
    flags: WAIT_FLAGS,
    examples: [{ command: "virtx vm template web2 web", summary: "Then: vm create --template web --linked" }],
    load: () => import("../run/vm/vm_template.ts"),
  },
  {
    path: ["vm", "move-disk"],
    summary: "Move a disk file to another pool, even while its VM runs",
    description:
      "The disk is copied, and the VM switches to the copy. A running guest writes more slowly meanwhile, " +
      "and is paused for a moment at the end. If the move fails or is cancelled, the VM keeps its old " +
      "file. Afterwards the old file goes to the trash, if virtxd manages it. Snapshots move along " +
      "between file pools.",
    arguments: [
      VM,
      { name: "disk", summary: "Its name, path, file name or ID", kind: "word" },
      { name: "to", summary: "A pool, or a new path that ends with .qcow2 or .raw", kind: "storage" },
    ],
    flags: [{ name: "keep", summary: "Keep the old file" }, DROP_SNAPSHOTS, DRY_RUN, ...WAIT_FLAGS],
    examples: [{
      command: "virtx vm move-disk web2 disk0.qcow2 /vms/ds/web2/root.raw",
      summary: "Another name and another format",
    }],
    load: () => import("../run/vm/vm_move_disk.ts"),
  },
  {
    path: ["vm", "disks"],
    safety: "harmless",
    summary: "Show the storage usage of VM disks",
    description: "The largest come first. Without a name or a selector, the disks of all VMs are measured.",
    arguments: [VMS],
    flags: [SELECTOR_FLAG],
    examples: [{ command: "virtx vm disks", summary: "What fills the storage?" }],
    load: () => import("../run/vm/vm_disks.ts"),
  },
  {
    path: ["vm", "sparsify"],
    safety: "harmless",
    summary: "Reclaim zeroed space in thin disks",
    description:
      "The VM must be off. All data of its disks is read once, and no further space is needed. It blocks " +
      "nothing: it ends when the VM is started or changed, and what it has freed stays free.\n\n" +
      "Files that a guest has deleted are not zeroed. To free those, give the disk discard=yes, and use " +
      "virtx vm guest trim while the VM runs.",
    arguments: [VMS],
    flags: [SELECTOR_FLAG, ...WAIT_FLAGS],
    examples: [{ command: "virtx vm sparsify web2", summary: "After an import, for example" }],
    load: () => import("../run/vm/vm_sparsify.ts"),
  },
  {
    path: ["vm", "import"],
    summary: "Import a VM created by another tool",
    description:
      "VMs that virsh or virt-manager made are listed and can be used without an import. The import " +
      "records the VM, its host and its disks on the shared storage, so that other hosts know them and " +
      "do not give its disks to another VM. Disks in an adopted directory (storage adopt) get their paths " +
      "in its pool. No disk is moved or copied. You are told what keeps the VM from migrating.\n\n" +
      "With --file, a new VM is defined from libvirt's XML, as virsh dumpxml prints it. The file may " +
      "not give the VM access to the host itself, and another VM may not have its UUID, MAC addresses " +
      "or disks.\n\n" +
      "First you see what is kept, changed or refused. On a terminal you are asked to confirm.",
    arguments: [{
      name: "domain",
      summary: "Its name in libvirt, or its name or UUID as in other commands",
      kind: "vm",
      optional: true,
    }],
    flags: [
      { name: "all", summary: "Every VM with disks to adopt, or those of --host" },
      { ...FILE_FLAG, summary: "Define a VM from the XML in this file; -: standard input" },
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "With --file: define it on this host (default: the queried host)",
      },
      {
        name: "new-ids",
        summary: "With --file: give it a new UUID, new MAC addresses and a new generation id",
      },
      DUPLICATE_NAME,
      {
        ...DRY_RUN,
        summary:
          "Change nothing: show what would be kept, changed or refused; exits with 1 if it would be refused",
      },
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [
      {
        command: "virtx vm import web1 --dry-run",
        summary: "What would importing web1 mean?",
      },
      {
        command: "virtx vm import -f old1.xml --host virt1 --new-ids --dry-run",
        summary: "What would a copy of the VM in old1.xml be like?",
      },
    ],
    load: () => import("../run/vm/vm_import.ts"),
  },
  {
    path: ["vm", "export-ova"],
    safety: "harmless",
    summary: "Export a running or stopped VM to an OVA",
    description: "The file has the disks, CDs, UEFI variables and settings. It lacks snapshots.",
    arguments: [VM, OVA],
    flags: [{ name: "tpm-state", summary: "Include the TPM's keys, unencrypted" }, ...WAIT_FLAGS],
    examples: [{
      command: "virtx vm export-ova web2 /vms/ds/web2.ova",
      summary: "For another cluster or product",
    }],
    load: () => import("../run/vm/vm_export_ova.ts"),
  },
  {
    path: ["vm", "import-ova"],
    safety: "harmless",
    summary: "Import a VM from VMware, VirtualBox, Proxmox or an OVA",
    description:
      "Reads an OVA, an .ovf or .vmx file or its folder, or Proxmox's VMID.conf or backup (.vma). " +
      "Its disks are copied, flags override its settings, and whatever is not imported is listed.\n\n" +
      "The n-th --net connects the n-th NIC; --net from=NAME,bridge=br0 connects all NICs of that former " +
      "network. MAC addresses and any SMBIOS UUID are kept, unless you make a copy with --name or " +
      "--new-ids. Checksums are verified; signatures are not.",
    arguments: [{ ...OVA, summary: "A file or folder below /vms/ds, or a local one to upload" }],
    flags: [
      { name: "vm", value: "<id>", summary: "Which of several VMs in an OVF descriptor" },
      { name: "size", value: "<id>", summary: "Which of its deployment sizes" },
      {
        name: "property",
        value: "<key=value>",
        repeat: true,
        summary: "Set an OVF property; --dry-run lists them",
      },
      {
        name: "datastore",
        value: "<name=directory>",
        repeat: true,
        summary: "Where a datastore or Proxmox storage with its disks is mounted below /vms/ds",
      },
      { name: "live", summary: "Start it at once on the original's disks, and copy them in the background" },
      { name: "bandwidth", value: "<size>", summary: "With --live: the limit per second for that copy" },
      {
        name: "keep-nic-names",
        summary: "Add a udev rule to a Linux guest, so that its NICs keep their names",
      },
      { name: "ignore-locks", summary: "Import it although it seems to be running, or is locked" },
      {
        name: "allow",
        value: "<obstacle>",
        repeat: true,
        choices: ["template", "suspended", "shared-disks", "lost-boot-disk", "short-disks"],
        summary: "Import it despite this obstacle of its source",
      },
      { name: "trust", summary: "For your own export: keep networks, host resources, devices and TPM state" },
      { name: "reset-nvram", summary: "Leave out the UEFI variables of an export" },
      { name: "keep-ids", summary: "Keep MAC addresses, UUID and generation ID under another name" },
      { name: "new-ids", summary: "Give it new MAC addresses, UUID and generation ID" },
      ...DEFINITION_FLAGS,
      SECURE_BOOT,
      NO_SECURE_BOOT,
      ON_HOST,
      START,
      DUPLICATE_NAME,
      DRY_RUN,
      ...WAIT_FLAGS,
    ],
    examples: [{
      command: "virtx vm import-ova /vms/ds/web2.ova --name web7 --net bridge=br0",
      summary: "With a name and a network of ours",
    }],
    load: () => import("../run/vm/vm_import_ova.ts"),
  },
  {
    path: ["vm", "update"],
    everyday: true,
    summary: "Change VMs: resize, hotplug or reconfigure",
    description:
      "Changes what the flags say, or replaces the definition by the one in a file. Shows what changes. " +
      "--disk with the path of a disk that the VM has changes that disk, and --net with a MAC address " +
      "that NIC.\n\n" +
      "These apply live: hotplug, unplug, resize and limits of virtio disk files; CD changes; NICs, " +
      "their network, VLAN and link; less memory; and CPU and memory hotplug up to --max-cpus and " +
      "--max-memory. Everything else applies at its next start, and vm get shows it until then. If the " +
      "guest fails to take a change, nothing changes.",
    arguments: [{ ...VMS, summary: `${VMS.summary}. One VM may be followed by a file, as for --file` }],
    flags: [
      FILE_FLAG,
      SELECTOR_FLAG,
      ...DEFINITION_FLAGS,
      SECURE_BOOT,
      NO_SECURE_BOOT,
      ...REMOVAL_FLAGS,
      { ...DELETE_STORAGE, summary: "Also delete the managed disks that are removed" },
      DROP_SNAPSHOTS,
      FORCE_EJECT,
      APPLY,
      { name: "restart", summary: "Restart the guest if it cannot take all changes while it runs" },
      { ...FORCE_AFTER_FLAG, summary: "With --restart: stop it by force if it is not off after this long" },
      DUPLICATE_NAME,
      DRY_RUN,
      { ...YES_FLAG, summary: "Accept losses, such as what the file leaves out, without asking" },
      ...WAIT_FLAGS,
    ],
    examples: [
      {
        command: "virtx vm update web2 --memory 512MiB --cpus 1 --dry-run",
        summary: "Show what would change",
      },
      { command: "virtx vm update web2 --memory 512MiB --custom owner=web", summary: "Change it" },
    ],
    load: () => import("../run/vm/vm_update.ts"),
  },
  {
    path: ["vm", "edit"],
    summary: "Change the definition of a VM in an editor",
    description:
      "Opens the definition in $VISUAL or $EDITOR, or else in vi. Then shows your changes, and asks " +
      "before it applies them. After a mistake you can correct it in the editor. If the VM runs, you see " +
      "which changes its guest gets now, and which at its next start.",
    arguments: [VM],
    flags: [
      {
        name: "format",
        value: "<format>",
        choices: ["yaml", "json", "toml"],
        summary: "The format to edit (default: YAML)",
      },
      { ...DELETE_STORAGE, summary: "Also delete the managed disks that are removed" },
      DROP_SNAPSHOTS,
      FORCE_EJECT,
      APPLY,
      DUPLICATE_NAME,
      DRY_RUN,
      YES_FLAG,
    ],
    examples: [{ command: "EDITOR=nano virtx vm edit web2", summary: "Edit web2 with nano" }],
    load: () => import("../run/vm/vm_edit.ts"),
  },
  {
    path: ["vm", "tag"],
    summary: "Set and remove tags of VMs",
    description:
      "Their other tags stay. This affects the jobs, firewall groups and tokens that select VMs by tag.",
    arguments: [VMS],
    flags: [
      {
        name: "set",
        value: "<name=value>",
        repeat: true,
        summary: "Add or replace this tag; a name alone means name=true",
      },
      { name: "remove", value: "<name>", repeat: true, summary: "Remove this tag from the VMs that have it" },
      SELECTOR_FLAG,
      ACCEPT_UNPROTECTED_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx vm tag web1 web2 --set env=prod --remove trial", summary: "Tag two VMs" }],
    load: () => import("../run/vm/vm_tag.ts"),
  },
  {
    path: ["vm", "modernize"],
    summary: "Upgrade the virtual hardware of older VMs",
    description:
      "This is for VMs of earlier versions and of other tools. From their next start they have a balloon, " +
      "a guest agent channel, a tablet, an RNG, and spare PCI slots. Their VNC console has no port any " +
      "more; see vm screen. Their UEFI variables move from their host to the shared storage, so that " +
      "high availability can restart them elsewhere; for that a VM must be off. " +
      "Windows gets a generation ID. All steps take effect, or none.",
    arguments: [VMS],
    flags: [DRY_RUN, SELECTOR_FLAG, ...WAIT_FLAGS],
    examples: [
      { command: "virtx vm modernize web1 --dry-run", summary: "What would be done?" },
      { command: "virtx vm modernize web1", summary: "Do it" },
    ],
    load: () => import("../run/vm/vm_modernize.ts"),
  },
  {
    path: ["vm", "export"],
    safety: "harmless",
    summary: "Print the definition of a VM, as vm create takes it",
    description:
      "The definition is complete except for the content of the disks. Keep it, or create the VM again " +
      "or a similar one from it, see vm create.",
    arguments: [VM],
    flags: [
      {
        name: "format",
        value: "<format>",
        choices: ["yaml", "json", "toml"],
        summary: "The format (default: YAML)",
      },
      { name: "comments", summary: "In YAML, list the possible values as comments" },
    ],
    examples: [
      { command: "virtx vm export web1 > web1.yaml", summary: "Save it to a file" },
      { command: "virtx vm export web1 --format toml", summary: "As TOML" },
    ],
    load: () => import("../run/vm/vm_export.ts"),
  },
  {
    path: ["vm", "delete"],
    destroys: "the VM's disks if you pass --storage, unless the trash keeps them",
    everyday: true,
    safety: "confirming",
    summary: "Delete VMs",
    description: "A VM must be off, unless you use --stop, --force or --force-after. " +
      "Disks and UEFI variables are kept, unless you use --storage. On a terminal you are asked to " +
      "confirm.\n\n" +
      "Deleted disks go to the trash, and their paths are free at once. virtx trash restore brings back " +
      "the VM with its disks. The trash keeps them for a day, unless the host is configured otherwise. " +
      "Its UEFI variables and TPM state go to the trash with them.",
    arguments: [VMS],
    flags: [
      DELETE_STORAGE,
      { name: "now", summary: "With --storage: delete the disks permanently, bypassing the trash" },
      {
        name: "wipe",
        value: "<mode>",
        choices: WIPE_MODES,
        summary: "With --storage: destroy the data on its managed LUNs, as virtx storage wipe does",
      },
      { name: "wipe-rate", value: "<size>", summary: "Rate limit per second: 200MiB" },
      { name: "stop", summary: "Shut running VMs down first" },
      FORCE_AFTER_FLAG,
      FORCE_FLAG,
      SELECTOR_FLAG,
      YES_FLAG,
      { name: "dry-run", summary: "Only show which VMs would be deleted, and what would refuse that" },
      CHECK_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [
      { command: "virtx vm delete web2 --storage --yes", summary: "With its disks, without asking" },
      {
        command: "virtx vm delete --selector name=test,state=poweroff --dry-run",
        summary: "Show which VMs would be deleted",
      },
    ],
    load: () => import("../run/vm/vm_delete.ts"),
  },
  {
    path: ["vm", "register"],
    destinationFlag: "host",
    summary: "Repair the registration of a VM, or take it over from an unreachable host",
    description:
      "Each VM has a definition in libvirt and a copy of it in the registry on the shared storage. This " +
      "command writes the copy again, or defines a VM in libvirt that only the registry has, for example " +
      "after the host was reinstalled.\n\n" +
      "With --host, another host takes over a VM whose own host is unreachable. If the target of a " +
      "migration is unreachable and the migration does not end, the VM continues at its source. In both " +
      "cases first make sure that the VM does not run on the other host: virtxd cannot check that, and " +
      "asks you.",
    arguments: [{ ...VM, summary: "Name or UUID; the full UUID if the cluster does not know the VM" }],
    flags: [{
      name: "host",
      value: "<host>",
      kind: "host",
      summary: "The host to register it on (default: its current host)",
    }, YES_FLAG],
    examples: [
      {
        command: "virtx vm register web1 --host virt1",
        summary: "Repair web1 on virt1, or let virt1 take it over",
      },
    ],
    load: () => import("../run/vm/vm_register.ts"),
  },
];
