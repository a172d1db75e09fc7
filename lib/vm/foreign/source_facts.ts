// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a source says about a VM, apart from its definition. A reader only reports these facts. Which of them
 * prevent an import, and in which words, is decided once for all sources.
 */

/** Every member is optional: a source that does not know a fact leaves it out. */
export interface SourceFacts {
  readonly isTemplate?: boolean | undefined;
  /** Its memory is in a file, so its disks are as after a power cut. */
  readonly isSuspended?: boolean | undefined;
  /** The work for which its hypervisor has locked it, such as "backup" or "migrate". */
  readonly lock?: string | undefined;
  /** Whether it runs, if the source knows that. Lock files and file locks are found without a reader. */
  readonly isRunning?: boolean | undefined;
  /** The keys of the disks that other VMs may write to as well, such as "scsi1:0". */
  readonly sharedDisks?: readonly string[] | undefined;
  /** The disk that it boots from, if that cannot be imported: `scsi0 "/dev/sdb"`. */
  readonly lostBootDisk?: string | undefined;
  /** Set if its boot disk gets another kind of controller here. It names the former one: "LSI Logic SAS". */
  readonly formerBootController?: string | undefined;
  /** Whether its guest is known to be neither Linux nor Windows, such as a BSD. */
  readonly isOtherSystem?: boolean | undefined;
  /** The CPU time that all its vCPUs together may use. */
  readonly cpuLimitMHz?: number | undefined;

  /** Whether it starts with its host. */
  readonly startsAtBoot?: boolean | undefined;
  /** Its place among the VMs that start with their host. Lower numbers start first. */
  readonly startOrder?: number | undefined;
  /** How long the VMs after it wait for it. */
  readonly startDelayS?: number | undefined;
  /** Whether its hypervisor refuses to delete it. */
  readonly isProtected?: boolean | undefined;
  /** Each is a name, or `name=value`. */
  readonly tags?: readonly string[] | undefined;

  /** The keys that are not carried over. Never their values, which may be passwords. */
  readonly keysNotCarried?: readonly string[] | undefined;
  readonly hostDevices?: readonly HostDevice[] | undefined;
  /** Set if the source is a backup. Of the backups of one VM, a plan chooses the newest. */
  readonly backup?: SourceBackup | undefined;
}

/** A device or a directory of its former host. It is matched to this cluster's resource mappings. */
export interface HostDevice {
  /** Its key in the source, such as "hostpci0". */
  readonly key: string;
  readonly kind: "pci" | "usb" | "directory";
  /** The source's own name for it, such as that of a resource mapping of Proxmox. */
  readonly name?: string | undefined;
  /** Its vendor and product, as four lower-case hexadecimal digits each: "10de:2204". */
  readonly id?: string | undefined;
  /** Where it was on its former host: "0000:01:00.0", the USB port "1-2", or a path. */
  readonly address?: string | undefined;
}

export interface SourceBackup {
  /** Equal for all backups of one VM, such as its VMID. A plan also compares their SMBIOS UUIDs. */
  readonly vm: string;
  /** UTC milliseconds. */
  readonly takenAt: number;
}
