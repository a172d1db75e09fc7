// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What hosts can do, by name, like the API extensions of Incus. A released name keeps its meaning and is
 * never reused. Every member has those of the previous release, so code asks only for newer ones.
 */
import { NUMBERED_CAPABILITIES } from "./numbered_capabilities.ts";

/** A host of 0.7.0 looks for the hash of each of these, and turns a feature off if one is missing. */
const HASHED_CAPABILITIES: readonly string[] = `
  accounts adoption attended_reboot backup_folding backup_job_vms backup_jobs backup_locks backup_pools
  backup_protection backup_renames bottlenecks cluster_test cold_copies cordon cpu_threads disk_streams
  extra_addresses firewall_policies fs_freeze guest_firmware ha ha_tpm history host_facts host_watch
  ide_disks imports isolation kept_disks large_objects linked_servers message_fields networks notifications
  ordered_batches ownership_records proxmox_imports remote_bandwidth replica_states replica_trash
  replication retained_disks search skip_backup snapshot_jobs snapshot_list teams user_data vaults
`.trim().split(/\s+/);

/** Only secured hosts have these, which are hashed too. */
const SECURED_CAPABILITIES: readonly string[] = ["scope_grants", "shared_ca", "signed_definitions"];

/** The capabilities of a host of this version. */
export function ownCapabilities({ isSecured }: { readonly isSecured: boolean }): ReadonlySet<string> {
  const ofSecuredHosts = isSecured ? SECURED_CAPABILITIES : [];
  return new Set([...HASHED_CAPABILITIES, ...ofSecuredHosts, ...NUMBERED_CAPABILITIES].sort());
}
