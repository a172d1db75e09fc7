// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What hosts of different versions can do, by name, like the API extensions of Incus. Ask
 * `peer.capabilities.has(name)` instead of comparing versions. A released name keeps its meaning and is never
 * reused. Features declare their own names. protocol.md lists them all.
 */
import { entryOf, HARDWARE_FIELDS } from "../vm_fields.ts";

export const BACKUP_POOLS_CAPABILITY = "backup_pools";
export const HOST_OFFER_CAPABILITY = "host_offer";
export const NFS_MOUNTS_CAPABILITY = "nfs_mounts";
export const ISOLATION_CAPABILITY = "isolation";

export const COLD_COPIES_CAPABILITY = "cold_copies";

/** The capabilities of the core. */
export const CORE_CAPABILITIES: readonly { readonly name: string; readonly securedOnly?: true }[] = [
  // It takes the requests by which a client lets a rolling reboot continue.
  { name: "attended_reboot" },
  // It creates no disk in a pool that is only for backups.
  { name: BACKUP_POOLS_CAPABILITY },
  // It copies the local disks of a VM that is off, also in a drain.
  { name: COLD_COPIES_CAPABILITY },
  // It takes no new VMs while it is cordoned, and places none on cordoned hosts.
  { name: "cordon" },
  // It creates and restores VMs with several threads per core.
  { name: "cpu_threads" },
  // It knows the OS windows11, and recovers a change of firmware.
  { name: "guest_firmware" },
  // It publishes the virtual hardware that it offers.
  { name: HOST_OFFER_CAPABILITY },
  // It watches other hosts, and reports their faults.
  { name: "host_watch" },
  // It takes definitions with disks on the bus `ide`.
  { name: "ide_disks" },
  // It keeps the NICs of an isolated VM disconnected through updates and reverts.
  { name: ISOLATION_CAPABILITY },
  // It spares the disks with `keep` when it deletes their VM.
  { name: "kept_disks" },
  // It reads cluster objects of more than 64 KiB.
  { name: "large_objects" },
  // It sends the subjects and commands of messages as fields, and filters them for private scopes.
  { name: "message_fields" },
  // Its batches follow the start order, place VMs, report on each, and can be paused.
  { name: "ordered_batches" },
  // It obeys the owners of VMs and disks, and the trash, on the shared storage.
  { name: "ownership_records" },
  // It leaves the disks alone that a VM only keeps for its snapshots.
  { name: "retained_disks" },
  // It enforces the grants of a scope, and charges backups to disk quotas.
  { name: "scope_grants", securedOnly: true },
  // It can be one of several holders of the CA.
  { name: "shared_ca", securedOnly: true },
  // It signs the definitions that it records on the shared storage.
  { name: "signed_definitions", securedOnly: true },
  // It leaves the disks with `skip_backup` out of its backups.
  { name: "skip_backup" },
  // It honours these fields of a definition.
  ...HARDWARE_FIELDS.flatMap((field) => entryOf(field).requires ?? []).map(({ capability }) => ({
    name: capability,
  })),
];

/** The capabilities of this host: the core's, and those that its features declare. */
export function ownCapabilities(
  ofFeatures: readonly string[],
  { isSecured }: { readonly isSecured: boolean },
): ReadonlySet<string> {
  const core = CORE_CAPABILITIES.filter(({ securedOnly }) => isSecured || !securedOnly);
  return new Set([...core.map(({ name }) => name), ...ofFeatures].sort());
}
