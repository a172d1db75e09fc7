// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The numbers that decide which versions of virtxd work together, see protocol.md. `virtx version` prints
 * them. Raise one only if hosts that do not know the change would do harm.
 */

/**
 * The protocol between hosts: gossip, requests, and which records on the shared storage a host obeys. Each
 * host announces it with the tag `virtxd`. From 2 on, hosts obey the owners of VMs and disks, the trash and
 * {@link STORAGE_FORMAT}, and watch each other.
 */
export const CLUSTER_PROTOCOL = 2;

/** The newest format of the shared storage as a whole that this version can write. */
export const STORAGE_FORMAT = 1;

/**
 * The formats of the records on the shared storage. Unknown fields are ignored, so a new field does not need
 * a new format. Records with a higher number are left alone.
 */
export const RECORD_FORMATS = {
  /** The id of the storage. */
  storage: 1,
  /** The owners of VMs and disks, and removed hosts. */
  owners: 1,
  /** Unfinished changes and migrations. Only changes that copy disks are written as 2. */
  journal: 2,
  trash: 1,
  /** Tokens and revoked hosts. */
  access: 1,
  /** The part of that list with the cluster's secrets. */
  secrets: 1,
} as const;
