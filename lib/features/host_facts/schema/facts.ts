// SPDX-License-Identifier: GPL-2.0-or-later
import { integer } from "../../../api/schema/queries.ts";
import { LOG_LEVELS } from "../../../diagnostics/log.ts";
import { flag, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { DEFAULT_LOG_LINES, MAX_LOG_LINES } from "../model/logs.ts";

const texts = (description: string) => z.array(z.string()).openapi({ description });

const Nic = z.object({
  name: text("The interface's name"),
  kind: text("ethernet, bridge, bond, vlan, virtual, …"),
  mac: text("Empty if it has none"),
  up: flag("Whether it is enabled and has a link"),
  mtu: int64("In bytes"),
  speed: int64("In Mbit/s, if it is known").optional(),
  master: text("The bridge or bond that it is a port of").optional(),
  addresses: texts("With their prefix lengths. Link-local addresses are left out"),
}).openapi("HostNic");

const Disk = z.object({
  name: text("The kernel's name, such as sda"),
  model: text("Empty if it is unknown"),
  wwid: text("Empty if it has none"),
  size: int64("In MiB"),
  rotational: flag("Whether the kernel takes it for a spinning disk"),
  uses: texts("The mount points, and the LVM, RAID and multipath devices on it. Other uses are not detected"),
}).openapi("HostDisk");

const Device = z.object({
  kind: z.enum(["pci", "usb", "mdev"]),
  source: text("The source for a mapping: a PCI address, a USB port or a UUID"),
  id: text("Its vendor and product IDs, such as 10de:1eb8"),
  name: text("Its vendor and product, or its id if they are unknown"),
  driver: text("The host's driver, if one is bound").optional(),
  iommugroup: int64("Devices of one group cannot be split between the host and guests").optional(),
  provides: texts("The disks and enabled NICs that the host would lose with it"),
  problem: text("Why it cannot be passed through").optional(),
}).openapi("HostDevice");

const OutdatedVm = z.object({
  uuid: Uuid,
  name: text("The VM's name"),
  started: timestamp("When its QEMU was started"),
  qemu: text("The version that it runs, if its log still has that").optional(),
}).openapi("OutdatedVm");

export const HostFactsSchema = z.object({
  address: text("Its address in the cluster, if Serf knows it").optional(),
  uptime: int64("Seconds since it booted").optional(),
  kernel: text("The release of the running kernel").optional(),
  libvirt: text("libvirt's version").optional(),
  qemu: text("The version of the installed QEMU").optional(),
  nics: z.array(Nic).optional().openapi({ description: "Without loopback and the interfaces of guests" }),
  disks: z.array(Disk).optional(),
  devices: z.array(Device).optional().openapi({ description: "Without bridges, hubs and chipset functions" }),
  outdated: z.array(OutdatedVm).optional().openapi({
    description: "The VMs whose QEMU executable has been replaced since they started",
  }),
  unknown: z.array(z.object({ field: text("A missing field, or `all`"), reason: text("Why it is missing") })),
}).openapi("HostFacts");

export const QemuLogQuery = z.strictObject({
  lines: integer(`How many of the last lines. Default: ${DEFAULT_LOG_LINES}`, 1, MAX_LOG_LINES),
});

export const DaemonLogQuery = QemuLogQuery.extend({
  level: z.enum(LOG_LEVELS).optional().openapi({ description: "The lowest level to include" }),
});

export const LogTailSchema = z.object({
  source: z.enum(["journal", "memory", "file"]).openapi({
    description: "memory: there is no journal, so the log begins at virtxd's last start at the earliest",
  }),
  lines: texts("The oldest first, without credentials. Their format may change between versions"),
}).openapi("LogTail");
