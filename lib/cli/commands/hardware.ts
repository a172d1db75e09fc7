// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { HOST } from "./common.ts";

/** Flags for the finer points of a machine; see ../definition/hardware.ts. */
export const MACHINE_FLAGS: readonly Flag[] = [
  { name: "cpu-pin", value: "<cpus>", summary: "Pin it to these host CPUs: 2-5,8; or none" },
  {
    name: "cpu-shares",
    value: "<weight>",
    summary: "CPU weight relative to other guests: 2 to 10000, or none",
  },
  { name: "cpu-quota", value: "<percent>", summary: "CPU time limit: 150 is 1.5 CPUs; or none" },
  { name: "cpu-features", value: "<list>", summary: "CPU flags to add or remove: +aes,-hle; or none" },
  { name: "hugepage-size", value: "<size>", summary: "1GiB for hugepages of that size, or none" },
  {
    name: "machine",
    value: "<type>",
    summary: "Machine type: pc, q35, a version such as pc-q35-7.2, or none",
  },
  {
    name: "boot-order",
    value: "<devices>",
    summary: "The devices that it boots from: cdrom0,net0,disk0; or none for the default",
  },
  {
    name: "video",
    value: "<model>",
    choices: ["virtio", "vga", "bochs", "qxl", "cirrus", "none"],
    summary: "virtio (the default), vga, bochs, qxl, cirrus, or none",
  },
  { name: "serial-ports", value: "<number>", summary: "1 to 4; the first one is its console" },
  {
    name: "free-page-reporting",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Return the guest's free memory to the host (default: yes)",
  },
  {
    name: "hyperv",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Hyper-V enlightenments and timers for Windows (default: yes)",
  },
  {
    name: "smbios",
    value: "<name=text>",
    repeat: true,
    summary: "manufacturer, product, version, serial, sku, family or oem; or none",
  },
  {
    name: "map",
    value: "<mapping>",
    repeat: true,
    summary: "Passthrough: all its resource mappings (host mapping list), or none",
  },
  { name: "cloud-init-secret", value: "<name>", summary: "cloud-init: a secret (secret set), or none" },
  {
    name: "password-file",
    value: "<file>",
    kind: "file",
    summary: "cloud-init: the user's password, stored as its user-data; - for standard input",
  },
  {
    name: "user-data",
    value: "<file>",
    kind: "file",
    summary: "cloud-init: your own document, kept secret; or none",
  },
  {
    name: "deletion-protection",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Refuse to delete it, and to remove or overwrite its disks",
  },
  {
    name: "fs-freeze",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Freeze its file systems for snapshots, backups and clones (default: yes)",
  },
];

const NAME = { name: "name", summary: "The name that VMs refer to", kind: "word" } as const;

/** The commands below `virtx host mapping`. */
export const MAPPING_COMMANDS: readonly Command[] = [
  {
    path: ["host", "mapping", "set"],
    derives: {
      verbs: ["create", "update", "get"],
      what: "resource mapping",
      missing: "not_found",
      keyLength: 2,
    },
    summary: "Map a host device or directory for passthrough",
    description:
      "A VM asks for it by vm create --map. It can then start on each host with a mapping of that name, and " +
      "move there while it is off. It does not start if another guest has the device, or if something else is " +
      "in its place.\n\n" +
      "The host loses a PCI device while a guest has it, so never name one that the host needs. A directory " +
      "must be below /srv, /mnt or /media. Guests mount it by mount -t virtiofs NAME, and their root is root in it.",
    arguments: [HOST, NAME, {
      name: "kind",
      summary: "pci, usb, mdev or directory",
      kind: "word",
      choices: ["pci", "usb", "mdev", "directory"],
    }, {
      name: "source",
      summary: "A PCI address, a USB port such as 1-4.2, a UUID, or a path",
      kind: "word",
    }],
    examples: [
      { command: "virtx host mapping set virt1 gpu pci 0000:03:00.0", summary: "A card" },
      { command: "virtx host mapping set virt1 media directory /srv/media", summary: "A directory" },
    ],
    load: () => import("../run/host/host_mapping_set.ts"),
  },
  {
    path: ["host", "mapping", "list"],
    safety: "harmless",
    summary: "List the resource mappings for passthrough",
    arguments: [{ ...HOST, optional: true, summary: "Only those of this host" }],
    examples: [{ command: "virtx host mapping list", summary: "Those of all active hosts" }],
    load: () => import("../run/host/host_mapping_list.ts"),
  },
  {
    path: ["host", "mapping", "delete"],
    synonyms: ["host mapping remove"],
    summary: "Remove a resource mapping",
    description: "Running guests keep it.",
    arguments: [HOST, NAME],
    examples: [{ command: "virtx host mapping delete virt1 gpu", summary: "No VM starts with it there" }],
    load: () => import("../run/host/host_mapping_delete.ts"),
  },
];
