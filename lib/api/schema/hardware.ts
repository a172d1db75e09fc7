// SPDX-License-Identifier: GPL-2.0-or-later
import { CPU_LIST_MAX } from "../../model/definition/cpu_list.ts";
import { HARDWARE_ITEMS_MAX, VIDEO_MODELS } from "../../model/hardware.ts";
import { flag, int32, text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";

const KEPT = "An update without this field keeps it";
const RESERVED = `A limited token cannot change it. ${KEPT}`;

/** The model checks the number of items, because a VM of other tools may have more. */
function names(item: string, description: string) {
  return z.array(text(item)).optional().openapi({ description, maxItems: HARDWARE_ITEMS_MAX });
}

/** The fields of a definition that model/hardware.ts describes. */
export const HARDWARE = {
  cpu_pin: text(`CPU pinning: host CPUs, such as 2-5,8; empty: all. ${RESERVED}`).optional()
    .openapi({ maxLength: CPU_LIST_MAX }),
  cpu_shares: int32(`CPU weight relative to other guests, 2 to 10000; 0: the host's default. ${RESERVED}`)
    .optional(),
  cpu_quota: int32(`CPU time limit, in percent of one CPU; 0: no limit. ${RESERVED}`).optional(),
  cpu_features: names("+aes or -hle", `CPU flags added to or removed from the model. ${KEPT}`),
  hugepage_size: int32(`With memory.hp: 1024 for pages of 1 GiB; 0: the host's default. ${KEPT}`).optional(),
  machine: text(
    `QEMU's machine type: pc-q35-7.2, or pc or q35 for the newest that all hosts have; empty: not pinned. ${KEPT}`,
  ).optional(),
  boot_order: names(
    "disk0, cdrom0 or net0: a kind, and the position among the VM's devices of that kind",
    "The devices that it boots from, instead of network_boot; empty: the OS disk, then the CD-ROMs. Absent devices " +
      `are skipped, and the OS disk comes last unless it is named. ${KEPT}`,
  ),
  video: z.enum(VIDEO_MODELS).optional().openapi({
    description: `Its video card; virtio by default. ${KEPT}`,
  }),
  serial_ports: int32(`1 to 4. The first one is its console. ${KEPT}`).optional(),
  free_page_reporting: flag(`The guest returns free memory to its host, as by default. ${KEPT}`).optional(),
  hyperv: flag(`Windows gets Hyper-V enlightenments and tuned timers, as by default. ${KEPT}`).optional(),
  smbios: z.strictObject({
    manufacturer: text("System manufacturer").optional(),
    product: text("Product name").optional(),
    version: text("Its version").optional(),
    serial: text("Its serial number").optional(),
    sku: text("Its stock keeping unit").optional(),
    family: text("Its family").optional(),
    oem: names("Any text", "OEM strings"),
  }).openapi("Smbios", {
    description: `SMBIOS strings. An empty object removes it. ${KEPT}`,
  })
    .optional(),
  mappings: names(
    "A name",
    `Resource mappings for passthrough of host devices and directories, see HostMappingSet. ${RESERVED}`,
  ),
  cloud_init_secret: text(`The secret that cloud-init gets as vendor-data; empty: none. ${RESERVED}`)
    .optional(),
  user_data: text(
    "A document for cloud-init, of up to 64 KiB; empty: none. Answers only have a placeholder, hidden:ID, " +
      `which a request for the same VM or for a copy of it can repeat. ${KEPT}`,
  ).optional(),
  deletion_protection: flag(
    "Refuse to delete the VM, to remove its disks, and to overwrite them by a restore or a revert. " +
      `Turning it off takes an update of its own. ${KEPT}`,
  ).optional(),
  fs_freeze: flag(
    "The guest agent freezes the file systems for snapshots, backups and other copies, as by default. " +
      `Without that, they are crash-consistent. ${KEPT}`,
  ).optional(),
};
