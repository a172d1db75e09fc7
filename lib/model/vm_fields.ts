// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The plain fields of a VM's definition. An entry here, and its XML in domain_xml/hardware.ts, make a whole
 * field: its type, the API's schema, the key in files, the flag, validation, previews, pending changes and
 * the input in the web UI all follow from the entry.
 *
 * All of them are settings in the sense of definition/settings.ts: an update that leaves one out keeps it.
 */
import { GIANT_PAGE_MIB, type Smbios, SMBIOS_FIELDS, VIDEO_MODELS, type VideoModel } from "./hardware.ts";
import { formatSize } from "./sizes.ts";
import { canonicalCpus, CPU_LIST_MAX, cpusIn } from "./cpu_list.ts";
import { field, type FieldEntry } from "./vm_field_entry.ts";

const FIELDS = {
  cpu_pin: field<string>({
    type: { kind: "text", neutral: "", maxLength: CPU_LIST_MAX },
    description: "CPU pinning: host CPUs, such as 2-5,8; empty: all.",
    flag: { value: "<cpus>", summary: "Pin it to these host CPUs: 2-5,8; or none" },
    heading: "Pinned to CPUs",
    form: { section: "CPU", label: "Pin to host CPUs", placeholder: "All", hint: "Such as 2-5,8" },
    applies: { at: "next start", what: "its CPU pinning" },
    isReserved: true,
    problem: (list) => cpusIn(list) === undefined ? "must be CPUs of the host: 2-5,8" : undefined,
    canonical: canonicalCpus,
  }),
  cpu_shares: field<number>({
    // These are the weights that both versions of Linux's control groups accept.
    type: { kind: "integer", neutral: 0, range: [2, 10_000] },
    description: "CPU weight relative to other guests, 2 to 10000; 0: the host's default.",
    flag: { value: "<weight>", summary: "CPU weight relative to other guests: 2 to 10000, or none" },
    heading: "CPU shares",
    form: {
      section: "CPU",
      label: "CPU weight",
      placeholder: "Default",
      hint: "2 to 10000, relative to other guests.",
    },
    applies: { at: "next start", what: "its share of the host's CPUs" },
    isReserved: true,
    isInPresets: true,
  }),
  cpu_quota: field<number>({
    type: { kind: "integer", neutral: 0, range: [0, 409_600] },
    description: "CPU time limit, in percent of one CPU; 0: no limit.",
    flag: { value: "<percent>", summary: "CPU time limit: 150 is 1.5 CPUs; or none" },
    heading: "CPU quota",
    form: {
      section: "CPU",
      label: "CPU limit",
      placeholder: "Unlimited",
      hint: "In percent of one CPU: 150 is 1.5 CPUs.",
    },
    applies: { at: "next start", what: "its CPU time limit" },
    isReserved: true,
    isInPresets: true,
    show: (percent) => `${percent} % of one CPU`,
  }),
  cpu_features: field<readonly string[]>({
    type: { kind: "list", neutral: [], item: "+aes or -hle" },
    description: "CPU flags added to or removed from the model.",
    flag: { value: "<list>", summary: "CPU flags to add or remove: +aes,-hle; or none" },
    heading: "CPU features",
    form: { section: "CPU", label: "CPU flags", placeholder: "+aes or -hle" },
    applies: { at: "own comparison" },
    isInPresets: true,
    show: (features) => features.join(" "),
  }),
  hugepage_size: field<number>({
    type: { kind: "size", neutral: 0, maximumMiB: GIANT_PAGE_MIB },
    description: "With memory.hp: 1024 for pages of 1 GiB; 0: the host's default.",
    flag: { value: "<size>", summary: "1GiB for hugepages of that size, or none" },
    heading: "Hugepage size",
    form: {
      section: "Memory",
      label: "Hugepage size",
      options: [["", "The host's default"], ["1GiB", "1 GiB"]],
    },
    applies: { at: "next start", what: "the size of its hugepages" },
    isInPresets: true,
    show: (mib) => formatSize(mib),
  }),
  machine: field<string>({
    type: { kind: "text", neutral: "" },
    description:
      "QEMU's machine type: pc-q35-7.2, or pc or q35 for the newest that all hosts have; empty: not pinned.",
    flag: { value: "<type>", summary: "Machine type: pc, q35, a version such as pc-q35-7.2, or none" },
    heading: "Machine type",
    form: { section: "Machine", label: "Machine type", control: "machine", placeholder: "Not pinned" },
    applies: { at: "own comparison" },
    isInPresets: true,
    problem: (name) =>
      /^[a-z][\w.-]{0,63}$/.test(name) ? undefined : "must be a machine type of QEMU: pc, q35, pc-q35-7.2",
  }),
  boot_order: field<readonly string[]>({
    type: {
      kind: "list",
      neutral: [],
      item: "disk0, cdrom0 or net0: a kind, and the position among the VM's devices of that kind",
    },
    description: "The devices that it boots from, instead of network_boot; empty: the OS disk, then the " +
      "CD-ROMs. Absent devices are skipped, and the OS disk comes last unless it is named.",
    flag: {
      value: "<devices>",
      summary: "The devices that it boots from: cdrom0,net0,disk0; or none for the default",
    },
    heading: "Boot order",
    applies: { at: "next start", what: "the boot order" },
  }),
  video: field<VideoModel>({
    type: { kind: "choice", neutral: "virtio", choices: VIDEO_MODELS },
    description: "Its video card; virtio by default.",
    flag: { value: "<model>", summary: "virtio (the default), vga, bochs, qxl, cirrus, or none" },
    heading: "Video",
    form: { section: "Machine", label: "Video card" },
    applies: { at: "next start", what: "the video card" },
    isInPresets: true,
    show: (model) => model === "none" ? "no card" : model,
  }),
  serial_ports: field<number>({
    // A PC has no more than four.
    type: { kind: "integer", neutral: 1, range: [1, 4] },
    description: "1 to 4. The first one is its console.",
    flag: { value: "<number>", summary: "1 to 4; the first one is its console" },
    heading: "Serial ports",
    form: {
      section: "Machine",
      label: "Serial ports",
      options: [["1", "1"], ["2", "2"], ["3", "3"], ["4", "4"]],
    },
    applies: { at: "next start", what: "the number of serial ports" },
    isInPresets: true,
  }),
  free_page_reporting: field<boolean>({
    type: { kind: "switch", neutral: true },
    description: "The guest returns free memory to its host, as by default.",
    flag: { summary: "Return the guest's free memory to the host (default: yes)" },
    heading: "Free page reporting",
    form: { section: "Memory", label: "Return free memory to the host" },
    applies: { at: "own comparison" },
    isInPresets: true,
  }),
  hyperv: field<boolean>({
    type: { kind: "switch", neutral: true },
    description: "Windows gets Hyper-V enlightenments and tuned timers, as by default.",
    flag: { summary: "Hyper-V enlightenments and timers for Windows (default: yes)" },
    heading: "Hyper-V",
    form: { section: "Machine", label: "Hyper-V enlightenments for Windows" },
    applies: { at: "next start", what: "the Hyper-V enlightenments" },
    isInPresets: true,
  }),
  smbios: field<Smbios>({
    type: { kind: "smbios", neutral: {} },
    description: "SMBIOS strings. An empty object removes it.",
    flag: {
      value: "<name=text>",
      repeat: true,
      summary: "manufacturer, product, version, serial, sku, family or oem; or none",
    },
    heading: "SMBIOS",
    applies: { at: "next start", what: "the SMBIOS strings" },
    show: (smbios) =>
      ([...SMBIOS_FIELDS, "oem"] as const)
        .flatMap((name) => [smbios[name] ?? []].flat().map((text) => `${name} ${JSON.stringify(text)}`))
        .join(", "),
  }),
  mappings: field<readonly string[]>({
    type: { kind: "list", neutral: [], item: "A name" },
    description: "Resource mappings for passthrough of host devices and directories, see HostMappingSet.",
    flag: {
      name: "map",
      value: "<mapping>",
      repeat: true,
      summary: "Passthrough: all its resource mappings (host mapping list), or none",
    },
    heading: "Mappings",
    applies: { at: "next start", what: "its passthrough devices" },
    isReserved: true,
    isInPresets: true,
  }),
  cloud_init_secret: field<string>({
    type: { kind: "text", neutral: "" },
    description: "The secret that cloud-init gets as vendor-data; empty: none.",
    flag: { value: "<name>", summary: "cloud-init: a secret (secret set), or none" },
    heading: "cloud-init secret",
    applies: { at: "next start", what: "the secret for cloud-init" },
    isReserved: true,
    isInPresets: true,
  }),
  user_data: field<string>({
    type: { kind: "text", neutral: "" },
    description:
      "A document for cloud-init, of up to 64 KiB; empty: none. Answers only have a placeholder, " +
      "hidden:ID, which a request for the same VM or for a copy of it can repeat.",
    flag: { value: "<file>", kind: "file", summary: "cloud-init: your own document, kept secret; or none" },
    heading: "User-data",
    applies: { at: "next start", what: "its user-data" },
  }),
  deletion_protection: field<boolean>({
    type: { kind: "switch", neutral: false },
    description: "Refuse to delete the VM, to remove its disks, and to overwrite them by a restore or a " +
      "revert. Turning it off takes an update of its own.",
    flag: { summary: "Refuse to delete it, and to remove or overwrite its disks" },
    heading: "Deletion protection",
    form: {
      section: "Protection",
      label: "Deletion protection",
      hint: "Nobody can delete the VM, or remove or overwrite its disks.",
    },
    applies: { at: "once", what: "deletion protection" },
  }),
  fs_freeze: field<boolean>({
    type: { kind: "switch", neutral: true },
    description: "The guest agent freezes the file systems for snapshots, backups and other copies, as by " +
      "default. Without that, they are crash-consistent.",
    flag: { summary: "Freeze its file systems for snapshots, backups and clones (default: yes)" },
    heading: "File system freeze",
    form: {
      section: "Protection",
      label: "Freeze file systems for snapshots and backups",
      hint: "Needs the guest agent. Without a freeze, copies are crash-consistent.",
    },
    applies: { at: "once", what: "file system freezing" },
    isInPresets: true,
  }),
};

export type FieldName = keyof typeof FIELDS;

/** The part of a `Vmdef` that the table describes. */
export type Hardware = {
  readonly [Name in FieldName]?: (typeof FIELDS)[Name]["type"]["neutral"] | undefined;
};

/** The names, in the order in which files, help and forms list them. */
export const HARDWARE_FIELDS = Object.keys(FIELDS) as readonly FieldName[];

export function entryOf(name: FieldName): FieldEntry<unknown> {
  return FIELDS[name];
}

/** The flag of a field, without its dashes. */
export function flagOf(name: FieldName): string {
  return entryOf(name).flag.name ?? name.replaceAll("_", "-");
}

/** The values that remove the fields. */
export const NEUTRAL_HARDWARE: Hardware = Object.fromEntries(
  HARDWARE_FIELDS.map((name) => [name, entryOf(name).type.neutral]),
);

/** The fields that a limited token cannot change. */
export const RESERVED_FIELDS: readonly FieldName[] = HARDWARE_FIELDS.filter((name) =>
  entryOf(name).isReserved
);

/** Whether a definition gives a field another value than the neutral one. */
export function isSet(def: Hardware, name: FieldName): boolean {
  return def[name] !== undefined && JSON.stringify(def[name]) !== JSON.stringify(NEUTRAL_HARDWARE[name]);
}
