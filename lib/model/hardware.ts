// SPDX-License-Identifier: GPL-2.0-or-later
/** The values of the fields in vm_fields.ts, and of the like fields of disks. */

/** libvirt's "unsafe" is not offered: it loses data that the guest has flushed. */
export const DISK_CACHES = ["none", "directsync", "writethrough", "writeback"] as const;
export type DiskCache = (typeof DISK_CACHES)[number];

/** How QEMU submits disk I/O, the best first. */
export const AIO_MODES = ["auto", "io_uring", "native", "threads"] as const;
export type AioMode = (typeof AIO_MODES)[number];

export const VIDEO_MODELS = ["virtio", "vga", "bochs", "qxl", "cirrus", "none"] as const;
export type VideoModel = (typeof VIDEO_MODELS)[number];

/** The strings of the SMBIOS structure "System Information" (DMTF DSP0134 §7.2), by libvirt's names. */
export const SMBIOS_FIELDS = ["manufacturer", "product", "version", "serial", "sku", "family"] as const;

/** What the firmware tells the guest about its machine. `oem` are the "OEM Strings" (§7.12). */
export type Smbios =
  & { readonly [Name in (typeof SMBIOS_FIELDS)[number]]?: string | undefined }
  & { readonly oem?: readonly string[] | undefined };

/** The size of the large kind of hugepages, in MiB. */
export const GIANT_PAGE_MIB = 1_024;

/** The most items in each list. */
export const HARDWARE_ITEMS_MAX = 32;

/**
 * The memory that counts in the figures of a host, in MiB. Those lack pages of 1 GiB, which are a need
 * instead (needs.ts).
 */
export function countedMiB(
  { memory, hugepage_size }: {
    readonly memory: { readonly total: number };
    readonly hugepage_size?: number | undefined;
  },
): number {
  return hugepage_size ? 0 : memory.total;
}
