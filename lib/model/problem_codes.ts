// SPDX-License-Identifier: GPL-2.0-or-later
import { type Message, msg } from "./message.ts";

/** Worst first. `info` is advice: it affects neither /readyz nor any exit code. */
export const SEVERITIES = ["critical", "warning", "info"] as const;
export type Severity = typeof SEVERITIES[number];

/** The title says what is wrong in a few words, without names. A report may override the other two. */
export type ProblemEntry = readonly [severity: Severity, title: string, remedy: Message];

const DOCTOR = msg`Run virtxd doctor on the host`;

/** The problems, in alphabetical order. Never rename a released code. */
export const PROBLEM_CODES = {
  access_list_stale: ["warning", "Access list is out of date", msg`Restore the host's access to /vms`],
  access_list_tampered: [
    "critical",
    "Access list was altered",
    msg`Find out who wrote to /vms, or whether it was restored from a backup`,
  ],
  audit_log_failing: [
    "warning",
    "Audit log cannot be written",
    msg`Free space in /var/lib/virtxd on the host`,
  ],
  backup_beside_disks: [
    "warning",
    "Backups bypass the pool for backups",
    msg`Choose the pool for backups in the settings of these jobs and VMs, or mute this problem`,
  ],
  backup_damaged: [
    "critical",
    "Backup is damaged",
    msg`Make a new backup, or if the VM is gone, restore its intact disks. Then delete the damaged one; see [virtx backup list]`,
  ],
  backup_failed: ["warning", "Backup failed", msg`Fix the cause; the schedule retries automatically`],
  backup_job_empty: [
    "info",
    "Backup job selects no VMs",
    msg`Correct its selector with [virtx backup job set], or disable or delete the job`,
  ],
  backup_late: ["warning", "Backup is overdue", msg`See [virtx operation list] for what holds it up`],
  backup_lock_failed: [
    "critical",
    "Off-site backups may lose their lock",
    msg`Fix the cause, then run [virtx backup target check]`,
  ],
  backup_partial: [
    "warning",
    "Backup leaves out a file",
    msg`Back the file up by other means, or remove its element with virsh edit`,
  ],
  backup_suspect: [
    "warning",
    "Backups may be inconsistent",
    msg`Delete the suspect backups, or let them expire`,
  ],
  backup_target_deletions: [
    "critical",
    "Locked off-site backups were deleted",
    msg`Find out who deleted them, replace the target's key, and fetch them as of the time before`,
  ],
  backup_target_failed: [
    "critical",
    "Backup target failed its check",
    msg`Fix the cause, then run [virtx backup target check]`,
  ],
  backup_target_shared: [
    "info",
    "Another cluster uses the backup target",
    msg`If their cluster is gone, run [virtx backup target adopt]`,
  ],
  backup_uncovered: [
    "warning",
    "No job backs up the VM",
    msg`Make a job select or exclude it with [virtx backup job set]`,
  ],
  backup_unrestorable: [
    "warning",
    "Backup cannot be restored",
    msg`Correct the VM and back it up again, then delete the old backups; their disks can still be downloaded`,
  ],
  backup_upload_failed: [
    "warning",
    "Off-site copy failed",
    msg`Fix the cause; the job retries automatically`,
  ],
  ca_expiring: ["warning", "CA certificate expires soon", msg`Run [virtx cluster recertify]`],
  ca_key_stale: [
    "warning",
    "CA key is out of date",
    msg`Make sure that the host can reach /vms and another CA holder`,
  ],
  ca_single_holder: [
    "info",
    "Only one host holds the CA",
    msg`Run [virtx ca set --auto]`,
  ],
  ca_unavailable: [
    "critical",
    "No CA holder is up",
    msg`Start a holder; if all are lost, run virtxd init --restore FILE`,
  ],
  certificate_expiring: [
    "critical",
    "Host certificate expires soon",
    msg`Make sure that the host can reach a host with the CA`,
  ],
  clock_skew: ["warning", "Clocks differ between hosts", msg`Run timedatectl set-ntp true on the hosts`],
  cluster_backup_missing: [
    "info",
    "Cluster has no backup",
    msg`Run virtx cluster backup FILE as root on a CA holder`,
  ],
  cluster_backup_outdated: [
    "warning",
    "Cluster backup is out of date",
    msg`Run virtx cluster backup FILE as root on a CA holder`,
  ],
  connections_exhausted: ["warning", "Too many connections", msg`Find the client with ss -tn on the host`],
  conntrack_full: [
    "warning",
    "Connection tracking table is filling up",
    msg`Raise net.netfilter.nf_conntrack_max, or find the cause with conntrack -L`,
  ],
  definition_unreadable: [
    "warning",
    "VM definition is unreadable",
    msg`Correct the definition with virsh edit`,
  ],
  disk_copy_behind: [
    "warning",
    "Disk copy cannot keep up",
    msg`Wait for fewer writes, or cancel the operation and limit the disk first`,
  ],
  disk_copy_paused: [
    "warning",
    "Copy of a disk is paused",
    msg`Free space in the pool, or move the disk with [virtx vm move-disk]`,
  ],
  disk_evicted: [
    "critical",
    "Guest was cut off from its disk",
    msg`Run [virtx vm kill], then [virtx vm start]; acknowledged writes are safe`,
  ],
  disk_missing: ["critical", "Disk is missing", msg`Mount the pool on the host, or restore the disk`],
  disk_overlaid: [
    "warning",
    "Disk has an external snapshot",
    msg`Merge the overlay on the VM's host, with virsh snapshot-delete or virsh blockcommit`,
  ],
  disk_shared: ["critical", "Several VMs have the same disk", msg`Remove the disk from all VMs but one`],
  disk_unfenced: [
    "warning",
    "Disk is not fenced",
    msg`Check the pool with [virtx storage check]; virtxd retries automatically`,
  ],
  disk_source_damaged: [
    "critical",
    "Source of a disk is damaged",
    msg`Restore another backup or import again, or check the data and accept it with [virtx vm move-disk]`,
  ],
  disk_work_stuck: ["warning", "Disk operation is stuck", msg`Fix the cause; virtxd retries automatically`],
  drain_stalled: [
    "warning",
    "Drain has stalled",
    msg`Move or stop the remaining VMs, run [virtx host drain] again, or give up with [virtx host resume]`,
  ],
  fence_unusable: [
    "warning",
    "Fence device does not work",
    msg`Fix the cause; until then, a failover waits for the host's lease`,
  ],
  forward_conflict: [
    "warning",
    "Port forward conflicts with a service",
    msg`Move the host's service or the port forward to another port or address`,
  ],
  gossip_failing: ["critical", "Gossip is failing", msg`Check the host's Serf agent`],
  gossip_key_stale: [
    "warning",
    "Gossip key needs rotation",
    msg`Start or remove the hosts that are down, then run [virtx cluster rekey]`,
  ],
  guest_frozen: [
    "critical",
    "Guest file systems are frozen",
    msg`virtxd thaws it as soon as its agent answers. If that never happens, restart the guest`,
  ],
  guest_interrupted: [
    "critical",
    "A job has left a guest off or paused",
    msg`Fix the cause; virtxd keeps trying to start it. To leave it off, run [virtx vm stop]`,
  ],
  guests_held: [
    "critical",
    "Guests are held",
    msg`Bring /vms back. Until then, restart no host and no switch`,
  ],
  guests_were_held: [
    "info",
    "Guests were held",
    msg`Check that their systems have borne the wait for their disks`,
  ],
  ha_blocked: [
    "critical",
    "HA restart is blocked",
    msg`See [virtx ha status] for what the restart is waiting for`,
  ],
  ha_frozen: ["warning", "High availability is frozen", msg`Run [virtx ha thaw]`],
  ha_not_restored: [
    "info",
    "High availability was not restored",
    msg`Run [virtx ha enable], or accept it with [virtx ha disable]`,
  ],
  ha_no_capacity: [
    "warning",
    "Not enough capacity for a failover",
    msg`Stop or shrink VMs, add a host, or see [virtx host set --memory-overcommit]`,
  ],
  ha_unprotected: ["warning", "HA cannot protect the VM", msg`See [virtx ha status]`],
  holds_unavailable: [
    "warning",
    "Guests would not outlast an outage of /vms",
    msg`Open that port in the firewalls, and see journalctl -u virtxd-hold`,
  ],
  host_cpu_busy: ["info", "CPUs are almost fully used", msg`Limit the CPU time of the busiest VMs`],
  host_disk_full: [
    "warning",
    "Host disk is filling up",
    msg`Free space on the host; old logs are the usual cause`,
  ],
  host_duplicate: [
    "warning",
    "Two hosts have the same UUID",
    msg`Give the copied machine its own host UUID; its virtxd log says how`,
  ],
  host_memory_low: [
    "warning",
    "Host is low on memory",
    msg`End the processes that take the memory`,
  ],
  host_outdated: ["info", "Host needs an upgrade", msg`Upgrade the host; until then, poll its /readyz`],
  host_overcommitted: [
    "warning",
    "Host memory is overcommitted",
    msg`Stop or shrink VMs, or see [virtx host set --memory-overcommit]`,
  ],
  host_port_blocked: [
    "warning",
    "Host port is unreachable",
    msg`Check the host's firewall and its listen setting`,
  ],
  host_unreachable: [
    "critical",
    "Host is unreachable",
    msg`Check its power, network and virtxd; if it is gone, run [virtx host remove]`,
  ],
  import_unfinished: [
    "critical",
    "Import is unfinished",
    msg`The guest may run nowhere. Remove the cause; the host keeps trying`,
  ],
  internal_error: ["warning", "Internal error", msg`Restart virtxd, and report the error with its log`],
  kvm_unavailable: [
    "info",
    "KVM is unavailable",
    msg`Enable virtualization in the firmware, or set domain-type to qemu`,
  ],
  lease_expiring: [
    "critical",
    "Leases are about to expire",
    msg`Restore the host's access to /vms now, or shut the guests down`,
  ],
  leases_unavailable: ["critical", "Leases are unavailable", msg`Check sanlock and /vms on the host`],
  libvirt_certificates: ["warning", "libvirt has unusable certificates", DOCTOR],
  libvirt_unavailable: [
    "critical",
    "libvirt is not responding",
    msg`Restart libvirtd (or virtqemud) on the host; guests keep running`,
  ],
  listener_failed: [
    "critical",
    "virtxd cannot listen on its port",
    msg`Check the host's addresses, and whether another program uses the port`,
  ],
  login_codes_wrong: [
    "warning",
    "Wrong codes follow the right password",
    msg`Ask the account's owner. If it was somebody else, the password is stolen: run [virtx user reset]`,
  ],
  login_failures: [
    "warning",
    "Many logins are failing",
    msg`Find their names and addresses in the audit log, and block an attacker in the host's firewall`,
  ],
  mount_unsafe: [
    "warning",
    "Mount options are unsafe",
    msg`Remount with the options that virtxd doctor shows`,
  ],
  network_blocked: [
    "warning",
    "Host firewall blocks a network",
    msg`Allow the devices vtx.* and UDP port 4789 in the host's firewall`,
  ],
  network_failed: [
    "critical",
    "Network is not working",
    msg`Fix the cause on the host, then run [virtx network check]`,
  ],
  network_repaired: [
    "info",
    "Network rules had to be repaired",
    msg`Keep other programs, such as nftables.service, from flushing virtxd's rules`,
  ],
  nfs_client_shared: [
    "warning",
    "Hosts share an NFS client ID",
    msg`Give each host its own "options nfs nfs4_unique_id=…" in /etc/modprobe.d/nfs.conf, and reboot it`,
  ],
  nic_disconnected: [
    "warning",
    "NIC is disconnected",
    msg`Give the NIC a managed network and its firewall groups, then set its link to up; see [virtx vm get]`,
  ],
  nic_unfiltered: [
    "warning",
    "NIC is not filtered",
    msg`Use a managed network, or name its bridge in the custom field virtx.unfiltered; see [virtx vm get]`,
  ],
  notification_failing: [
    "warning",
    "Notifications are not delivered",
    msg`Check the receiver with [virtx notify test]`,
  ],
  object_rejected: ["warning", "Setting was rejected", msg`Review the setting, and set it again`],
  peer_data_invalid: [
    "warning",
    "Host receives invalid data",
    msg`Compare the hosts' versions, and see the log of virtxd`,
  ],
  pool_check_failed: [
    "warning",
    "Pool failed its check",
    msg`Fix the cause that [virtx storage get] shows, then run [virtx storage check]`,
  ],
  pool_degraded: ["warning", "Pool is degraded", msg`See the status that the storage itself reports`],
  pool_filling: [
    "warning",
    "Pool is filling up",
    msg`See [virtx storage files] for what takes the space, or grow the pool`,
  ],
  pool_full: [
    "critical",
    "Pool is full",
    msg`See [virtx storage files] for what takes the most space, or grow the pool`,
  ],
  pool_slow: ["warning", "Pool is slow", msg`Check the load on the storage server and its network`],
  pool_unavailable: [
    "critical",
    "Pool is unavailable",
    msg`Check the storage server and the mount; see [virtx storage get]`,
  ],
  reboot_failed: [
    "warning",
    "Rolling reboot failed",
    msg`See [virtx cluster reboot --status]; reboot the remaining hosts, or dismiss it with
      [virtx cluster reboot --cancel]`,
  ],
  record_unreadable: [
    "warning",
    "Stored record is unreadable",
    msg`Upgrade the host if a later version wrote the file; otherwise inspect it`,
  ],
  remote_silent: [
    "warning",
    "Remote is unavailable",
    msg`Check its power and network; see [virtx remote list]`,
  ],
  replica_discarded: [
    "warning",
    "A source has deleted its replica",
    msg`Ask its administrators whether they meant to; [virtx remote update --trash] keeps such replicas`,
  ],
  replica_late: [
    "warning",
    "Replica is behind",
    msg`See [remote virtx replica get] at the source for the cause; cycles retry automatically`,
  ],
  replica_missing: [
    "warning",
    "VM has no replica",
    msg`Fix the cause, or leave the VM out with [virtx vm replicate --exclude]`,
  ],
  replica_promoted: [
    "critical",
    "Replica was promoted",
    msg`End any guest with [virtx vm kill], then run [virtx replica failback]`,
  ],
  replica_differs: [
    "warning",
    "Replica differs from its VM",
    msg`Check the storage of both sites; [virtx replica verify] clears this`,
  ],
  replica_unverified: [
    "warning",
    "Replica verification is overdue",
    msg`Run [virtx replica verify], or verify less often with [virtx vm replicate --verify]`,
  ],
  replica_unfit: [
    "warning",
    "Replica could not take over",
    msg`Fix the cause at the remote, or map networks with [virtx vm replicate --net]`,
  ],
  replication_unguarded: [
    "warning",
    "Some hosts ignore replication",
    msg`Install virtxd on those hosts, or remove them`,
  ],
  restic_missing: ["warning", "restic is not installed", msg`Install restic on the host, and restart virtxd`],
  scope_open: ["warning", "A scope reaches beyond its VMs", msg`Make it private, and grant it its networks`],
  secrets_unavailable: [
    "warning",
    "Secrets are unavailable",
    msg`Make sure that the host can reach a host with the CA`,
  ],
  serf_unavailable: ["critical", "Serf agent is not responding", msg`Start the host's Serf agent`],
  site_certificate: [
    "warning",
    "Site certificate needs attention",
    msg`Renew or correct the files of tls-certificate and tls-key`,
  ],
  snapshot_failed: [
    "warning",
    "Scheduled snapshot failed",
    msg`Fix the cause; the job retries automatically`,
  ],
  snapshot_job_incomplete: [
    "warning",
    "Snapshot job skips VMs",
    msg`Install virtxd on the hosts of the VMs that it names, or correct or delete the job; see [virtx snapshot job list]`,
  ],
  snapshot_late: ["warning", "Snapshot is overdue", msg`See [virtx operation list] for what holds it up`],
  state_unwritable: [
    "warning",
    "Host state cannot be written",
    msg`Free space in /var/lib/virtxd on the host`,
  ],
  storage_mismatch: [
    "critical",
    "Hosts have different shared storage",
    msg`Mount the same storage at /vms on all hosts`,
  ],
  storage_unavailable: [
    "critical",
    "Shared storage is not responding",
    msg`Check the storage server, and the mount at /vms`,
  ],
  token_expiring: ["info", "Token expires soon", msg`Extend it with [virtx token update], or replace it`],
  tpm_not_mirrored: [
    "warning",
    "TPM state is not copied",
    msg`Make sure that the host can write to /vms/.virtxd/tpm and reach a CA holder`,
  ],
  trash_foreign_file: [
    "warning",
    "Trash entry has an unexpected file",
    msg`Restore or remove the entry; see [virtx trash list]`,
  ],
  trust_expiring: [
    "info",
    "Trusted certificate expires soon",
    msg`Give the target its successor with [virtx notify update]`,
  ],
  vault_backups_suspect: [
    "critical",
    "Backups in the vault look like an attack",
    msg`Check the source. If all is well, run [virtx vault accept]`,
  ],
  vault_drill_failed: [
    "warning",
    "Backup in the vault did not boot",
    msg`For the reason, go to the vault and see [remote virtx backup list]`,
  ],
  vault_pull_failed: [
    "warning",
    "Vault cannot pull backups",
    msg`Fix the cause, then run [virtx vault pull]`,
  ],
  vault_silent: [
    "warning",
    "Vault has stopped pulling",
    msg`Check the vault. If it is no longer used, delete it here; see [virtx vault list]`,
  ],
  vault_source_silent: [
    "critical",
    "No backups arrive in the vault",
    msg`Check the source and its backup jobs, then run [virtx vault pull]`,
  ],
  vault_vm_silent: [
    "warning",
    "Backups of a VM no longer arrive in the vault",
    msg`Check its backup job at the source. If it needs no more backups, run [virtx vault accept]`,
  ],
  visitor_credentials: [
    "warning",
    "Visitors have left credentials",
    msg`Remove the tokens and accounts that you do not know, and replace the others`,
  ],
  vm_at_both_sites: [
    "critical",
    "VM exists at both sites",
    msg`End the wrong guest with [virtx vm kill], and delete that VM`,
  ],
  vm_crashed: [
    "critical",
    "VM has crashed",
    msg`Run [virtx vm start], or keep it off with [virtx vm stop]`,
  ],
  vm_defined_twice: [
    "critical",
    "VM is defined on two hosts",
    msg`Remove the definition from the host that should not have the VM`,
  ],
  vm_emulated: ["info", "VM runs without KVM", msg`Run [virtx vm modernize], then stop and start the VM`],
  vm_exposed: [
    "warning",
    "A defect of QEMU endangers the VM",
    msg`Run [virtx vm restart]`,
  ],
  vm_io_error: [
    "critical",
    "VM has I/O errors",
    msg`Repair the storage or free space on it; see [virtx vm get]`,
  ],
  vm_isolated: ["info", "VM is isolated", msg`Once the guest is clean, run [virtx vm reconnect]`],
  vm_isolation_broken: [
    "critical",
    "Isolated VM can reach a network",
    msg`Run [virtx vm isolate] again; a NIC that is passed through needs a stop`,
  ],
  vm_lease_lost: [
    "critical",
    "VM lost its lease",
    msg`Restore the storage, and they restart; to keep one off, stop it`,
  ],
  vm_slow: ["info", "VM is held back", msg`See [virtx vm diagnose], and raise its limit or lower the load`],
  vm_too_large: [
    "info",
    "VM is too large for its host",
    msg`Run [virtx vm update --memory]`,
  ],
  vm_undefined: ["warning", "VM is registered but not defined", msg`Run [virtx vm register]`],
  vm_unresponsive: [
    "warning",
    "VM is not responding",
    msg`Check the VM's storage; [virtx vm kill] ends a hung guest`,
  ],
  vm_unstartable: [
    "warning",
    "Host lacks the VM's virtual hardware",
    msg`Install what is missing, or change its hardware before its next start`,
  ],
} as const satisfies Record<string, ProblemEntry>;

/** The same for one-off events, which are notified but not listed. */
export const EVENT_CODES = {
  backup_failed: ["warning", "Backup failed", msg`Fix the cause, and run the backup again`],
  ha_restart: [
    "critical",
    "HA restarted the VM",
    msg`Check the guest; [virtx ha status] shows why it was restarted`,
  ],
  ha_restart_failed: ["critical", "HA restart failed", msg`See [virtx ha status] for the next attempt`],
} as const satisfies Record<string, ProblemEntry>;

/** The title of a problem that has none of its own. */
export function problemTitle(code: string): string {
  const entries: Readonly<Record<string, ProblemEntry>> = { ...EVENT_CODES, ...PROBLEM_CODES };
  return Object.hasOwn(entries, code) && entries[code]?.[1] || code;
}

/** Sorts the worst first. */
export function bySeverity(a: { readonly severity: Severity }, b: { readonly severity: Severity }): number {
  return SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity);
}

export type ProblemCode = keyof typeof PROBLEM_CODES;

/** What a problem is about. VMs and hosts are given by UUID, and shown by name. */
export type Subject = "cluster" | `${"host" | "vm" | "pool" | "object"}:${string}`;
