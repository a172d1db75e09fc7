// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings (see settings.ts) for the finer points of a machine, and for what it gets of its host. */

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

/** A part of Vmdef. */
export interface Hardware {
  /** The CPUs of the host on which the guest may run: "2-5,8". */
  readonly cpu_pin?: string | undefined;
  /** Its weight against other guests while the host's CPUs are busy. */
  readonly cpu_shares?: number | undefined;
  /** The most processor time of the whole guest, in percent of one CPU. */
  readonly cpu_quota?: number | undefined;
  /** What its CPU has in addition to the model, or lacks: "+aes", "-hle". */
  readonly cpu_features?: readonly string[] | undefined;
  /** {@link GIANT_PAGE_MIB} if its hugepages are not those of the host's default size. */
  readonly hugepage_size?: number | undefined;
  /** QEMU's machine type: pc-q35-7.2, or an alias for the newest version that all hosts have. */
  readonly machine?: string | undefined;
  /** The devices that it boots from, see definition/boot_order.ts. It takes the place of `network_boot`. */
  readonly boot_order?: readonly string[] | undefined;
  readonly video?: VideoModel | undefined;
  readonly serial_ports?: number | undefined;
  /** False switches these defaults off. `hyperv` covers the enlightenments and timers for Windows. */
  readonly free_page_reporting?: boolean | undefined;
  readonly hyperv?: boolean | undefined;
  readonly smbios?: Smbios | undefined;
  /** The names of devices and directories that it gets of its host, see mapping.ts. */
  readonly mappings?: readonly string[] | undefined;
  /** The name of a secret of the cluster, which cloud-init gets as vendor-data. */
  readonly cloud_init_secret?: string | undefined;
  /** A document for cloud-init, or its placeholder; see definition/user_data.ts. */
  readonly user_data?: string | undefined;
  /** The VM and the data on its disks cannot be destroyed, see vm/changes/deletion_protection.ts. */
  readonly deletion_protection?: boolean | undefined;
  /** False keeps its agent from freezing its file systems for snapshots, backups and other copies. */
  readonly fs_freeze?: boolean | undefined;
}

/** The values that remove the settings. */
export const NEUTRAL_HARDWARE = {
  cpu_pin: "",
  cpu_shares: 0,
  cpu_quota: 0,
  cpu_features: [],
  hugepage_size: 0,
  machine: "",
  boot_order: [],
  video: "virtio",
  serial_ports: 1,
  free_page_reporting: true,
  hyperv: true,
  smbios: {},
  mappings: [],
  cloud_init_secret: "",
  user_data: "",
  deletion_protection: false,
  fs_freeze: true,
} as const satisfies Required<Hardware>;

export const HARDWARE_FIELDS = Object.keys(NEUTRAL_HARDWARE) as readonly (keyof Hardware)[];

/** The settings by which a VM can take something from others. A limited token cannot change them. */
export const RESERVED_FIELDS = [
  "cpu_pin",
  "cpu_shares",
  "cpu_quota",
  "mappings",
  "cloud_init_secret",
] as const satisfies readonly (keyof Hardware)[];

/** The most items in each list. */
export const HARDWARE_ITEMS_MAX = 32;

/**
 * The memory that counts in the figures of a host, in MiB. Those lack pages of 1 GiB, which are a need
 * instead (needs.ts).
 */
export function countedMiB(
  { memory, hugepage_size }: Hardware & { readonly memory: { readonly total: number } },
): number {
  return hugepage_size ? 0 : memory.total;
}
