// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";

const LIB = new URL("../../lib/", import.meta.url);

/** Calls that remove, replace or overwrite a file, a volume, or what libvirt stores for a VM. */
const DESTRUCTIVE = new RegExp(
  [
    /\.(unlink|rename|writeAt|punchZeros|undefine|truncate|removeAll)\(/,
    /Deno\.(remove|rename|truncate|write(Text)?File|copyFile|create)(Sync)?\(|truncate: true/,
    /\b(lvm|layers)\.remove\(|[fF]iles\.(write|remove|replace)\(|\b(rm|unlink|rename|writeFile)Sync\(/,
    /\bwriteStream\(/,
    /\.purge\(|\bcall\("rbd_(trash_)?remove"|\.rollBack\(/,
    /\b(files|store)\.discard\(|[tT]rash\.put\(/,
  ].map(({ source }) => source).join("|"),
  "g",
);

/** Code that only handles virtxd's own records and configuration, or implements the calls. */
const OWN_FILES =
  /^(access|api\/listeners|cli\/(completion|config)|cluster|daemon|lease|pki|posix|registry|setup|vm\/operations)\//;

/** All other such calls: how many a file has, and why they lose nothing that a user wants. */
const REVIEWED: Readonly<Record<string, readonly [calls: number, why: string]>> = {
  "cli/changes/guest_files.ts": [1, "its own partial download"],
  "features/backups/cli/backup_download.ts": [1, "its own partial download"],
  "scheduler/present_overcommit.ts": [1, "its own marker"],
  "features/backups/server/vault/drafts.ts": [2, "its own draft, which is renamed to a free name"],
  "features/adoption/server/disks.ts": [1, "one of two names of a file"],
  "features/imports/server/proxmox/ssh.ts": [3, "its own key files"],
  "features/imports/server/plans/download_folder.ts": [4, "its own download"],
  "cli/run/vm/vm_edit.ts": [1, "its own temporary file"],
  "features/cluster_test/server/service.ts": [3, "the VMs, backups and image that record the ID of a test"],
  "features/support_bundle/cli/run.ts": [1, "the empty file that it has just created"],
  "features/history/server/store.ts": [4, "its own files of metrics"],
  "host/certificate_reloads.ts": [1, "its own record"],
  "host/pause_times.ts": [2, "its own record"],
  "host/serial_logs.ts": [3, "log rotation"],
  "host/shutdown_mark.ts": [2, "its own marker"],
  "libvirt/apparmor.ts": [1, "a profile that libvirt generates"],
  "libvirt/hypervisor.ts": [1, "the binding"],
  "libvirt/migration/remote.ts": [1, "the binding"],
  "libvirt/mirror_probe.ts": [1, "its work directory"],
  "libvirt/qemu_log.ts": [1, "the log of a drill that has passed"],
  "storage/nbd/images.ts": [2, "its own sockets"],
  "features/replication/server/source/staging.ts": [2, "its own copies of changes"],
  "features/replication/server/target/arriving_memory.ts": [
    5,
    "its own copy of memory that the source keeps",
  ],
  "features/replication/server/target/promotions.ts": [1, "the first of two names of a file"],
  "features/replication/server/target/store.ts": [1, "files that no point of the replica needs"],
  "features/networks/server/agent/agent.ts": [1, "its own socket"],
  "features/networks/server/agent/data_plane.ts": [1, "its own input for ip"],
  "features/networks/server/agent/removal.ts": [1, "the agent's plan"],
  "features/networks/server/agent/tables.ts": [1, "its own input for nft"],
  "features/networks/server/agent/dnsmasq.ts": [3, "its own input for dnsmasq"],
  "features/opentofu/cli/install.ts": [1, "its own script"],
  "features/opentofu/cli/resources/creations.ts": [2, "its own records"],
  "recovery/foreign_definitions.ts": [1, "its own record"],
  "recovery/preparation.ts": [3, "leases and HA records of a lost cluster"],
  "scheduler/drain/machine.ts": [1, "its own marker"],
  "storage/images/appliances.ts": [3, "files in its work directory"],
  "storage/backups/catalog.ts": [2, "new files and markers"],
  "storage/backups/folding.ts": [1, "replaces an image with one that QEMU has found identical"],
  "storage/backups/qcow2_builder.ts": [2, "the image that it builds"],
  "storage/backups/removal.ts": [1, "a backup without a manifest"],
  "storage/backups/writer.ts": [4, "staged files, and an empty spacer"],
  "storage/backups/checksums.ts": [1, "the list of checksums that it has just created"],
  "storage/drivers/file/arriving_disks.ts": [1, "an unfinished copy, by its temporary name"],
  "storage/drivers/file/creation.ts": [3, "the file that it has just created, proven by its inode"],
  "storage/failed_checks.ts": [1, "the records that a later check replaces"],
  "storage/firmware_variables.ts": [2, "both write to new names"],
  "storage/images/image_catalogue.ts": [13, "new files, and an unused image on request"],
  "storage/formats/staging.ts": [1, "files in its work directory"],
  "storage/image_drafts.ts": [3, "its own empty images in memory"],
  "storage/tpm_states.ts": [5, "keeps replaced state; removes that of drills and of VMs deleted for good"],
  "storage/images/uploads.ts": [3, "copies of files that their user still has"],
  "storage/layers.ts": [2, "holes for zeros, and files of snapshots"],
  "storage/drivers/iscsi/open_iscsi.ts": [1, "its own node record"],
  "storage/write_probes.ts": [1, "its own probe"],
  "storage/pool_probe.ts": [3, "its own probes"],
  "storage/guestfs_appliance.ts": [1, "its own unit"],
  "storage/pools.ts": [5, "its own records"],
  "storage/drivers/file/file_driver.ts": [1, "passes a removal to the trash"],
  "features/backups/server/restic/past_repository.ts": [1, "its own copy of a CA certificate"],
  "features/backups/server/restic/restic.ts": [2, "its own key files"],
  "features/backups/server/restic/staging.ts": [
    5,
    "its own downloads and mark; a verified copy replaces the same, damaged backup with its TPM state",
  ],
  "features/backups/server/restic/opened_states.ts": [2, "its own temporary file"],
  "storage/backups/salvaged_disks.ts": [2, "a new file in its work directory"],
  "storage/backups/tpm_files.ts": [3, "a copy of a backup that has not reached its place yet"],
  "storage/trash.ts": [
    7,
    "second names, a copy that joins its entry, and entries that are expired or emptied",
  ],
  "storage/uefi/virt_fw_vars.ts": [2, "files in its work directory"],
  "storage/trash_claims.ts": [2, "renames an entry to claim it"],
  "storage/trash_entries.ts": [2, "its own probe"],
  "storage/trash_removal.ts": [4, "moves to the trash; unlinks only for a permanent deletion"],
  "storage/drivers/lvm/volumes.ts": [3, "an unfinished volume, or one that is deleted on request"],
  "storage/drivers/rbd/client_configs.ts": [4, "its own key files"],
  "storage/drivers/rbd/creator.ts": [1, "the image that it has just created, proven by its note"],
  "storage/drivers/rbd/trash.ts": [1, "the marked image, and only from RBD's trash"],
  "storage/work_directories.ts": [2, "its work directories"],
  "features/backups/server/backups.ts": [1, "an unfinished backup"],
  "vm/changes/disk_removal.ts": [1, "to the trash, after requireTakes"],
  "vm/changes/generations.ts": [1, "its own copies of state, to an entry that does not expire"],
  "vm/changes/libvirt_step.ts": [1, "keeps TPM state and UEFI variables while disks may need them"],
  "vm/guest/autostart.ts": [1, "its own marker"],
  "vm/migration/disk_copies.ts": [1, "to the trash, after requireTakes"],
  "vm/migration/migration_settler.ts": [1, "the target has the VM"],
  "vm/migration/migration_target.ts": [1, "the source has the VM"],
  "vm/migration/mixed_peers.ts": [1, "the source has the VM"],
  "vm/network_pools.ts": [1, "a volume without a VM, on request"],
  "vm/pool_files/orphans.ts": [1, "a disk that nothing needs, on request; to the trash, after requireTakes"],
  "vm/snapshots/native.ts": [1, "a revert on request"],
  "vm/registration.ts": [1, "keeps TPM state and UEFI variables"],
  "vm/restarts.ts": [1, "keeps TPM state and UEFI variables"],
  "vm/snapshots/tidying.ts": [3, "moves a deleted disk to the trash; files that no snapshot needs any more"],
};

Deno.test("no code destroys data behind the trash's back", () => {
  const unreviewed = readdirSync(LIB, { recursive: true, encoding: "utf8" })
    .filter((name) => /\.tsx?$/.test(name) && !OWN_FILES.test(name))
    .flatMap((name) => {
      const calls = Deno.readTextFileSync(new URL(name, LIB)).match(DESTRUCTIVE) ?? [];
      return calls.length === (REVIEWED[name]?.[0] ?? 0) ? [] : [`${name}: ${calls.join(" ")}`];
    });
  assert.ok(
    unreviewed.length === 0,
    "Users' files are deleted by Trash.requireTakes and FileDriver.discard. If these calls are safe, update " +
      `REVIEWED:\n${unreviewed.join("\n")}`,
  );
});
