// SPDX-License-Identifier: GPL-2.0-or-later
import * as fc from "fast-check";
import { publicKey } from "./ssh_keys.ts";

type Table = Record<string, unknown>;

/** A table with some of these keys, each with one of its values. */
function someOf(choices: Readonly<Record<string, readonly unknown[]>>): fc.Arbitrary<Table> {
  const fields = Object.entries(choices).map(([key, values]) => [key, fc.constantFrom(...values)]);
  return fc.record<Table>(Object.fromEntries(fields), { requiredKeys: [], noNullPrototype: true });
}

/** Adds one group of fields that depend on each other. */
function withOneOf(table: fc.Arbitrary<Table>, ...groups: readonly Table[]): fc.Arbitrary<Table> {
  return fc.tuple(table, fc.constantFrom({}, ...groups)).map(([fields, group]) => ({ ...fields, ...group }));
}

const SWITCH = [true, false];

const anyDisk = withOneOf(
  someOf({
    size: ["1MiB", "3MiB"],
    bus: ["virtio-blk", "virtio-scsi", "sata", "scsi"],
    iops: [100, "none"],
    bandwidth: ["10MiB", 0],
    discard: SWITCH,
    detect_zeroes: SWITCH,
    cache: ["none", "writeback", "directsync"],
    serial: ["", "a", "b"],
  }),
  { path: "raw", provisioning: "thick" },
  { path: "qcow2", management: "managed" },
  { aio: "auto" },
  { aio: "threads" },
  { aio: "native", cache: "none" },
  { pool: "/vms" },
  { image: "base" },
  { image: "base", linked: true },
  { bus: "virtio-blk", iothread: false },
  { bus: "virtio-scsi", readonly: true },
);

const anyNet = withOneOf(
  someOf({
    mac: SWITCH,
    link: ["up", "down"],
    vlan: [0, 10, 20],
    trunk: [[], [40, 30], [30]],
    mtu: [0, 1500, 9000],
    bandwidth: ["none", "5MiB"],
  }),
  { model: "e1000" },
  { queues: 1 },
  { queues: 2 },
  { network: "default" },
);

const anySettings = withOneOf(
  someOf({
    cpus: [2, { cores: 2, online: 2 }, { cores: 4, online: 1 }, { model: "qemu64", nodes: 2, sockets: 2 }],
    memory: [
      128,
      { size: "64MiB", max: "1GiB" },
      { size: "1GiB", max: "1GiB" },
      { size: "64MiB", max: "99MiB" },
    ],
    numa: [{ placement: true }, { placement: false }],
    vlan: [0, 10],
    genid: ["", "auto", "0A5E0C7E-5F6B-4B53-9C0B-3E6F1D2A7B11"],
    on_io_error: ["resume", "report", "kill"],
    watchdog: ["none", "reset"],
    os: ["linux", "windows", "windows11", "other"],
    description: ["", "NAME", " Shop <&>\n\tGrüße\n", " "],
    tpm: SWITCH,
    network_boot: ["first", "last", "none"],
    cloud_init: [
      {},
      { user: "me", ssh_keys: [`${publicKey()} me@desk `], packages: ["vim", "git"] },
      {
        address: "192.0.2.5/24",
        gateway: "192.0.2.1",
        extra_addresses: ["2001:db8::5/64"],
        extra_gateway: "fe80::1",
        dns: ["192.0.2.53"],
      },
    ],
    cloud_init_secret: ["", "vendor"],
    cpu_pin: [0, "1,0"],
    cpu_shares: [0, 100, 1024],
    cpu_quota: [0, 1, 150],
    cpu_features: [[], ["-hle", "+aes"]],
    video: ["virtio", "vga", "none"],
    free_page_reporting: SWITCH,
    hyperv: SWITCH,
    deletion_protection: SWITCH,
    fs_freeze: SWITCH,
    serial_ports: [1, 3],
    machine: ["", "q35", "pc-q35-7.2"],
    smbios: [
      {},
      { manufacturer: "m", product: "p", version: "1", serial: "s", sku: "k", family: "f" },
      { oem: ["b", "a"] },
    ],
    mappings: [[], ["usb", "gpu"]],
    custom: [{ tier: " app ", empty: "", 1: "one" }, [{ name: "virtx.autostart", value: "no" }]],
  }),
  { network_boot: "none", boot_order: ["net0", "cdrom0", "disk1"] },
  { firmware: "uefi" },
  { firmware: "uefi", secure_boot: true },
  { memory: { size: "2GiB", hugepages: true }, hugepage_size: "1GiB" },
);

/**
 * Definition files as users write them, for a VM name: with values left open, and defaults spelled out. They
 * need the image "base", /vms/ds/own.raw and /vms/ds/cd.iso.
 */
export const anyDefinitionFile: fc.Arbitrary<(name: string) => Table> = fc.tuple(
  anySettings,
  fc.array(anyDisk, { minLength: 1, maxLength: 3 }),
  fc.shuffledSubarray<unknown>(["/vms/ds/own.raw", "/vms/ds/cd.iso", { path: "", device: "cdrom" }]),
  fc.nat(3),
  fc.array(anyNet, { minLength: 1, maxLength: 3 }),
).map(([settings, disks, existing, position, nets]) => (name) => ({
  name,
  memory: "64MiB",
  ...settings,
  ...settings.description === "NAME" && { description: name },
  disks: disks.map(({ path, ...disk }, at): unknown => ({
    size: "1MiB",
    ...disk,
    ...path !== undefined && { path: `/vms/ds/${name}-${at}.${path}` },
  })).toSpliced(position, 0, ...existing),
  nets: nets.map(({ mac, ...net }, at) => ({
    ...net.network === undefined && { bridge: "br0" },
    ...net,
    ...mac === true && { mac: `52:54:00:AB:00:0${at}` },
  })),
}));
