// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The known defects of the engines that virtxd drives. `virtxd doctor` and the manual read this table.
 *
 * Distributions backport both fixes and defects without changing the version. So a workaround applies on all
 * versions where that is affordable, and {@link hasDefect} only decides about warnings and costly limits.
 */
import { dotted, versionNumber } from "./version_number.ts";

export type Engine = "QEMU" | "libvirt" | "GnuTLS";

/** Upstream versions. Without `from`, the range includes the oldest supported one. */
export interface VersionRange {
  readonly from?: string;
  /** The first version that is not affected. Missing if no fix is known. */
  readonly before?: string;
}

/** The texts are whole sentences, and may have Markdown's backticks. */
export interface EngineDefect {
  readonly engine: Engine;
  /** The defect in one line, without a full stop. */
  readonly summary: string;
  readonly versions: readonly VersionRange[];
  /** What distributions have done, or what is unknown about the versions. */
  readonly versionNote?: string;
  readonly consequence: string;
  /** What virtxd does about it. */
  readonly handling: string;
  /** What the administrator of an affected host should do in advance. `doctor` gives it as advice. */
  readonly remedy?: string;
  /** Upstream's commits, issues and CVEs. Empty if the defect is only known from virtxd's own tests. */
  readonly references: readonly string[];
}

const DEFECTS = {
  qemu_mirror_start: {
    engine: "QEMU",
    summary: "A merge or mirror loses the writes that the guest makes while it starts",
    versions: [
      { from: "8.0", before: "10.0.9" },
      { from: "10.1", before: "10.1.5" },
      { from: "10.2", before: "10.2.2" },
    ],
    versionNote: "In 8.0 and 8.1, only synchronous mirrors are affected. Debian 13 has had the fix since " +
      "its package 10.0.10 of June 2026. The 10.0.2 of Debian 12's backports lacks it.",
    consequence: "QEMU does not track writes during the job's first scan of the disk. The job succeeds " +
      "and `qemu-img check` finds nothing, but the disk has old data in those places.",
    handling: "virtxd tests each QEMU executable for it, whatever its version. Unless the test passes, the " +
      "guest is paused during the scan of a merge or move, and a migration copies local disks whole, which " +
      "needs no scan. A guest whose executable an update has replaced is judged by its version.",
    remedy: "Upgrade QEMU before you merge or copy a running VM's disks with virsh. A VM may have lost " +
      "writes if virsh or virtxd up to 0.5.0 deleted one of its snapshots, or cloned or exported it, or " +
      "moved its disks, while it ran on such a QEMU. Check its file systems and databases, and keep the " +
      "backups from before.",
    references: ["issue 3273", "caused by 32125b1460 and 058cfca564", "fixed by 0f51f9c342"],
  },
  qemu_qcow2_discard_race: {
    engine: "QEMU",
    summary: "A discard during a write to the same cluster can corrupt a qcow2 image",
    versions: [{ before: "10.0.11" }, { from: "10.1", before: "10.2.4" }, { from: "11.0", before: "11.0.2" }],
    versionNote: "Debian 12 has it, and Debian 13 had it until its package 10.0.11. A build that has the " +
      "first fix without the second loses writes on disks with `detect_zeroes`.",
    consequence: "A cluster stays mapped although it counts as free, so later writes can overwrite it.",
    handling:
      "On these versions, virtxd starts and plugs in qcow2 disks without `discard`, so a trim frees " +
      "nothing. The definition does not change.",
    remedy: "Stop and start each VM with `discard=yes` that virsh, or virtxd up to 0.7.0, has started. " +
      "`qemu-img check` finds the damage while the VM is off.",
    references: ["fixed by b8bfb1478d and 1d47eb6898"],
  },
  qemu_ata_trim_deadlock: {
    engine: "QEMU",
    summary: "QEMU hangs for good if a job begins or ends while the guest trims a SATA or IDE disk",
    versions: [{ before: "10.0.10" }, { from: "10.1", before: "10.2.3" }, { from: "11.0", before: "11.0.1" }],
    versionNote: "Debian 12 and its backports have it, and Debian 13 had it until its package 10.0.10. The " +
      "fix is taken to be in the 10.2 and 11.0 releases of the same day.",
    consequence: "The guest is frozen, and has to be killed. Backups, replication, snapshots, disk moves, " +
      "migrations and pauses all trigger it. QEMU offers TRIM on such disks also without `discard`, and " +
      "Windows trims by itself.",
    handling:
      "On these versions, virtxd starts a guest whose SATA and IDE disks offer no TRIM, so `discard` " +
      "has no effect on them. The definition does not change. That overrides a property of QEMU, so libvirt " +
      "calls the guest tainted.",
    remedy:
      "Stop and start each VM with a SATA or IDE disk that virsh, or virtxd up to 0.6.0, has started. " +
      "If a disk needs `discard`, upgrade QEMU.",
    references: ["caused by 7e5cdb345f", 'fixed by "ide: Minimal fix for deadlock between TRIM and drain"'],
  },
  qemu_stream_query: {
    engine: "QEMU",
    summary: "QEMU crashes if a disk's statistics are read just when its background copy ends",
    versions: [{ before: "10.0.10" }, { from: "10.1", before: "10.2.2" }],
    versionNote: "Debian 12 and its backports have it, and Debian 13 had it until its package 10.0.10.",
    consequence: "The guest of a live restore or import ends as in a power failure. Any monitoring agent " +
      "can cause that.",
    handling: "On these versions, virtxd keeps libvirt from reading the guest's disk statistics for any " +
      "program until the copy has ended. They are missing meanwhile, and libvirt logs a duplicate key " +
      "`virtxd-copies-a-disk` for each attempt. That takes QMP commands, so libvirt calls the guest tainted. " +
      "This works up to libvirt 11.3, but not in 12.8. On a libvirt after 11.3, virtxd only stops its own " +
      "queries, and the VM has the problem `vm_exposed` until the copy has ended.",
    references: ["issue 3149", "fixed by 9dbfd4e28d"],
  },
  qemu_throttled_job: {
    engine: "QEMU",
    summary: "QEMU crashes or hangs if a guest with a throttled disk is paused or reset during a backup",
    versions: [{ before: "8.1" }],
    versionNote: "Debian 12 has it.",
    consequence: "It takes a virtio-blk disk that has both an I/O thread and an `iops` or `bandwidth` " +
      "limit. Replication and live restores run the same kind of job. Merges and disk moves do not.",
    handling: "On every version, a virtio-blk disk gives up its I/O thread when it gets a limit, or is " +
      "restored live with one. A running guest keeps the thread, so on these versions the disk's first limit " +
      "waits for the next start.",
    remedy: "Stop and start each VM with a limited virtio-blk disk that virsh has started, or that got its " +
      "limit while it ran.",
    references: ["issue 2276", "fixed by 2d19629581"],
  },
  qemu_ide_reset: {
    engine: "QEMU",
    summary: "A reset during a write to a SATA or IDE disk can overwrite its first sector",
    versions: [{ before: "7.2.7" }, { from: "8.0", before: "8.1.3" }],
    versionNote: "Debian 12 has had the fix since its package deb12u3.",
    consequence: "The guest loses its partition table.",
    handling: "virtxd cannot prevent it. virtio disks are not affected.",
    remedy: "Upgrade QEMU if VMs have SATA or IDE disks.",
    references: ["CVE-2023-5088"],
  },
  qemu_io_uring_stall: {
    engine: "QEMU",
    summary: "With io_uring, a request that has to be resubmitted can wait until the next one arrives",
    versions: [{ before: "10.0.7" }, { from: "10.1", before: "10.1.3" }],
    consequence: "An otherwise idle disk, or a job on it, stalls. No data is lost.",
    handling: "virtxd uses io_uring by default. `aio=threads` on a disk avoids the defect.",
    references: ["fixed by eb3e5de450 in 10.0.7, and by 2bb0153cd8 in 10.1.3"],
  },
  qemu_io_error_event: {
    engine: "QEMU",
    summary: "QEMU withholds the report of an I/O error that follows another within a second",
    versions: [
      { from: "9.2", before: "10.0.9" },
      { from: "10.1", before: "10.1.5" },
      { from: "10.2", before: "10.2.2" },
    ],
    consequence: "The guest is paused without a reason, so it is not resumed when its storage recovers.",
    handling: "virtxd waits at least 3 s after each I/O error before it resumes a guest, on every version.",
    references: ["caused by 2155d2dd7f", "fixed by 544ddbb637"],
  },
  qemu_mirror_deadlock: {
    engine: "QEMU",
    summary: "A merge or mirror can deadlock QEMU",
    versions: [{ from: "8.2", before: "8.2.3" }],
    consequence: "The guest hangs, and has to be killed.",
    handling: "virtxd cannot prevent it, and reports the QEMU as hung. On these versions, the backup of a " +
      "replicated VM takes no temporary snapshot, so its replica waits.",
    remedy: "Upgrade QEMU before you delete snapshots of running VMs or move their disks.",
    references: ["caused by 004915a96a", "fixed by ae5a40e858"],
  },
  qemu_graph_lock_wakeup: {
    engine: "QEMU",
    summary: "QEMU can miss a wakeup and hang when a job begins or ends on a disk with an I/O thread",
    versions: [{ from: "8.1", before: "10.0.10" }, { from: "10.1", before: "10.2.3" }],
    versionNote:
      "It is known from the fix, and was not seen in virtxd's tests. Debian 12's own QEMU is too " +
      "old to have it. Whether 11.0.0 has it is unknown.",
    consequence: "The guest hangs, and has to be killed.",
    handling: "virtxd cannot prevent it, and reports the QEMU as hung.",
    remedy: "Upgrade QEMU.",
    references: ['fixed by "block/graph-lock: fix missed wakeup in bdrv_graph_co_rdunlock()"'],
  },
  qemu_queued_requests_race: {
    engine: "QEMU",
    summary: "QEMU can crash if two steps of a job follow each other closely on a disk with an I/O thread",
    versions: [{ before: "10.0.7" }, { from: "10.1", before: "10.1.3" }],
    versionNote: "It is known from the fix, and was not seen in virtxd's tests.",
    consequence: "A request that the first step has held back runs during the second. The guest ends as in " +
      "a power failure.",
    handling: "virtxd cannot prevent it, and reports the crash.",
    references: ['fixed by "block-backend: Fix race when resuming queued requests"'],
  },
  qemu_notifications_after_drain: {
    engine: "QEMU",
    summary: "A virtio disk with an I/O thread can stop taking requests after a backup or snapshot",
    versions: [{ from: "8.1", before: "8.2.2" }],
    versionNote: "It is known from the fix, which Proxmox added to its 8.1.5.",
    consequence: "The guest's I/O to that disk hangs until the VM is restarted.",
    handling: "virtxd cannot prevent it.",
    remedy: "Upgrade QEMU.",
    references: ['fixed by "virtio: Re-enable notifications after drain"'],
  },
  qemu_resize_deadlock: {
    engine: "QEMU",
    summary: "QEMU deadlocks when a running guest's disk with an I/O thread is enlarged",
    versions: [{ from: "8.1", before: "8.1.4" }],
    versionNote: "It is known from the fix, which Proxmox added to its 8.1.2.",
    consequence: "The guest hangs, and has to be killed.",
    handling: "virtxd cannot prevent it, and reports the QEMU as hung.",
    remedy: "Upgrade QEMU, or enlarge disks while their VM is off.",
    references: ["caused by 0c7d204f50", 'fixed by "block: Fix AioContext locking in qmp_block_resize()"'],
  },
  qemu_scsi_abort_deadlock: {
    engine: "QEMU",
    summary: "QEMU deadlocks when a guest aborts a slow request on virtio-scsi",
    versions: [{ from: "10.0", before: "10.0.7" }, { from: "10.1", before: "10.1.3" }],
    versionNote: "Debian 12's backports have it. Proxmox's users have seen it with FreeBSD guests.",
    consequence: "The guest hangs, and has to be killed. Slow storage makes guests abort requests.",
    handling: "virtxd cannot prevent it, and reports the QEMU as hung. virtio-blk disks are not affected.",
    remedy: "Upgrade QEMU if VMs have virtio-scsi disks.",
    references: [
      "caused by da6eebb33b",
      'fixed by "hw/scsi: avoid deadlock upon TMF request cancelling with VirtIO"',
    ],
  },
  qemu_multifd_from_older: {
    engine: "QEMU",
    summary: "A migration with parallel connections fails if the source has a QEMU before 9.0",
    versions: [{ from: "9.1", before: "9.2.1" }],
    consequence: "The target rejects the data, and the guest stays on the source.",
    handling: "virtxd cannot prevent it. Over TLS it may use a parallel connection without being asked to.",
    remedy: "Upgrade QEMU before you migrate running VMs here from a QEMU before 9.0.",
    references: ["issue 2720", "fixed by b93d897ea2"],
  },
  qemu_sync_mirror_start: {
    engine: "QEMU",
    summary: "A synchronous mirror crashes QEMU if the guest writes while it starts or is cancelled",
    versions: [{ before: "8.0" }],
    versionNote: "The fix covers the start. The crash at a cancellation was only seen on 7.2.",
    consequence: "The guest ends as in a power failure.",
    handling: "Disk moves and migrations with disks use asynchronous mirrors, on every version.",
    references: ["fixed by 32125b1460"],
  },
  qemu_sync_mirror_zeroes: {
    engine: "QEMU",
    summary: "A synchronous mirror crashes QEMU if the guest zeroes a small, unaligned range",
    versions: [{ from: "10.1", before: "10.1.5" }, { from: "10.2", before: "10.2.2" }],
    consequence: "The guest ends as in a power failure.",
    handling: "Disk moves and migrations with disks use asynchronous mirrors, on every version.",
    references: ["caused by 7e277545b9", "fixed by 4a7b1bd18d"],
  },
  qemu_mirror_late_backing: {
    engine: "QEMU",
    summary: "QEMU can crash when a mirror gets its backing files at the switch",
    versions: [{ before: "8.0" }],
    versionNote: "It was seen on 7.2. Which version fixed it is unknown.",
    consequence: "A guest whose disk has an I/O thread ends as in a power failure.",
    handling: "libvirt formats the target of such a copy, so that it has its backing files from the start.",
    references: [],
  },
  qemu_nbd_iothread: {
    engine: "QEMU",
    summary: "QEMU crashes when an NBD client leaves a disk that has an I/O thread",
    versions: [{ before: "8.0" }],
    versionNote: "It was seen on 7.2.22. Which version fixed it is unknown.",
    consequence:
      "A backup in pull mode ends the guest as in a power failure. A live migration that copies a " +
      "virtio-scsi disk crashes the target's QEMU.",
    handling: "Backups use push mode, on every version. A guest whose virtio-scsi disks are copied to such " +
      "a QEMU has no I/O threads for them until its next start.",
    references: [],
  },
  qemu_copy_on_read_subclusters: {
    engine: "QEMU",
    summary: "Copy-on-read can crash QEMU on an image with subclusters",
    versions: [{ before: "8.2" }],
    consequence: "A guest ends as in a power failure while a live restore or import fills its disk.",
    handling: "Such disks are created without subclusters, on every version.",
    references: ["fixed by fc6b211f92"],
  },
  qemu_postcopy_multifd: {
    engine: "QEMU",
    summary: "Post-copy with parallel connections crashes the target's QEMU",
    versions: [{ before: "8.0" }],
    versionNote: "It was seen on 7.2. Which version fixed it is unknown.",
    consequence: "The guest is lost, because it has already left the source.",
    handling: "virtxd refuses the combination, on every version.",
    references: [],
  },
  qemu_emulated_migration: {
    engine: "QEMU",
    summary: "Without KVM, a live migration can miss pages that the guest writes",
    versions: [{ before: "9.0" }],
    consequence: "An emulated guest can crash after the migration. Guests with KVM are not affected.",
    handling: "`virtxd doctor` reports a host that emulates its VMs because it lacks KVM.",
    references: [],
  },
  libvirt_long_chain: {
    engine: "libvirt",
    summary: "libvirt loses control of a guest whose disk has a long backing chain",
    versions: [{ from: "10.8", before: "12.0" }],
    versionNote: "Debian 13 has it.",
    consequence: "libvirt parses QEMU's answers only 32 levels deep, and each image is one level. A start " +
      "can fail from 23 images, and always fails above 25. A running guest can no longer be controlled.",
    handling: "On these versions, virtxd allows 21 images per disk, and refuses the migration, restart and " +
      "live backup of a VM that has more. A start or failover is still tried. A live restore needs a " +
      "backup of at most 20 images. On other versions, a snapshot beyond the limit gets a warning.",
    references: ["release notes of 12.0.0"],
  },
  libvirt_topology_flags: {
    engine: "libvirt",
    summary: "With QEMU 10 or later, libvirt refuses multi-core guests that started on an older QEMU",
    versions: [{ before: "11.10" }],
    versionNote: "Debian 13 has it, with guests from Debian 12.",
    consequence: 'The migration fails with "extra features: ht", and the guest stays on the source. It ' +
      "affects VMs with several vCPUs per socket and `host-model` or a named CPU model. Their memory " +
      "snapshots from the older QEMU only revert with `--no-start`.",
    handling: "A migration's dry run warns of it. Stop such a VM to move it.",
    references: ["release notes of 11.10.0"],
  },
  libvirt_shared_bitmaps: {
    engine: "libvirt",
    summary: "A live migration on shared storage fails if a disk has a backing file and a new bitmap",
    versions: [{ from: "12.1" }],
    versionNote: "It was seen on 12.8. RHEL 9.8 has backported the cause to 11.10.",
    consequence: 'After each backup, the first migration fails at the handover with "Bitmap already ' +
      'exists". The guest stays on the source, unless post-copy has begun.',
    handling:
      "On every version, virtxd hides the bitmaps of such disks from libvirt, so that they only move " +
      "in the image. That takes QMP commands, so libvirt calls the source's QEMU tainted.",
    references: ["caused by a4f610ff"],
  },
  qemu_unstored_bitmaps: {
    engine: "QEMU",
    summary: "After an aborted migration, QEMU no longer stores the bitmaps that it had begun to send",
    versions: [{}],
    versionNote: "libvirt sends bitmaps with copied disks, and from 12.1 also on shared storage.",
    consequence: "A bitmap is lost at the next stop. If a snapshot was taken before that, its later part " +
      "looks complete, and an incremental backup would miss writes.",
    handling:
      "After a failed live migration, virtxd recreates those bitmaps with their content. That takes " +
      "QMP commands, so libvirt calls the guest tainted until it stops or migrates.",
    references: [],
  },
  libvirt_offline_migration: {
    engine: "libvirt",
    summary: "Every offline migration fails",
    versions: [{ from: "12.1", before: "12.2" }],
    versionNote:
      "Builds of older versions with the same commit are reported to fail too, such as RHEL 9.8's.",
    consequence: "libvirt cannot move a VM that is off. The VM stays on the source.",
    handling: "If libvirt fails that way, virtxd defines the VM on the target and then undefines it on the " +
      "source. The target's `migrate` hook does not run then.",
    references: ["issue 865", "caused by a4f610ff", "fixed by 59fde80f"],
  },
  libvirt_postcopy_resume: {
    engine: "libvirt",
    summary: "The target's libvirt crashes when an interrupted post-copy migration is resumed",
    versions: [{ from: "11.2", before: "11.4" }],
    versionNote: "Debian 13 has it, at least up to its package deb13u3.",
    consequence:
      "If the network fails during post-copy, the guest stays frozen with its memory on two hosts.",
    handling:
      "Post-copy is only used on request. The dry run of a migration that allows it warns of such a " +
      "target.",
    remedy: "Do not allow post-copy to this host. If a guest is already stuck, upgrade libvirt here while " +
      "both QEMUs keep running, or kill the VM and start it again.",
    references: ["release notes of 11.4.0"],
  },
  libvirt_backup_monitoring: {
    engine: "libvirt",
    summary: "libvirt can crash if it is asked for a guest's statistics during a backup",
    versions: [{ before: "10.8" }],
    consequence: "The calls in progress fail, and the backup may fail. Guests keep running.",
    handling: "virtxd reconnects when libvirt is back. A backup only counts if libvirt reports its success.",
    references: ["release notes of 10.8.0"],
  },
  libvirt_agent_disks: {
    engine: "libvirt",
    summary: "A guest can crash libvirt with a malformed list of its disks",
    versions: [{ before: "12.7" }],
    versionNote: "The changelogs of Debian 12 and 13 show no fix.",
    consequence: "The calls and migrations in progress fail. Guests keep running.",
    handling: "virtxd never asks a guest agent for that list, on any version. `virsh guestinfo` does.",
    references: ["CVE-2026-77158"],
  },
  libvirt_migration_shutdown: {
    engine: "libvirt",
    summary: "libvirt can crash if a guest shuts down while it is migrated",
    versions: [{ before: "10.5" }],
    consequence: "The calls and migrations in progress fail. Other guests keep running.",
    handling: "When libvirt is back, virtxd asks both hosts where the VM is, and leaves it on one of them.",
    references: ["release notes of 10.5.0"],
  },
  libvirt_root_squash: {
    engine: "libvirt",
    summary: 'Saves and migrations can fail with "Unknown error 255" on NFS that squashes root',
    versions: [{ from: "10.1", before: "10.4" }],
    consequence: "The operation fails, and the guest keeps running.",
    handling: "virtxd cannot prevent it.",
    remedy: "Upgrade libvirt if a pool is exported with `root_squash`.",
    references: ["release notes of 10.4.0"],
  },
  libvirt_vmx_migration: {
    engine: "libvirt",
    summary: "Guests with the CPU flag vmx cannot migrate from or to libvirt before 9.10",
    versions: [{ from: "9.10", before: "10.2" }],
    consequence: "The migration fails over `vmx-*` features, and the guest stays on the source. On Intel " +
      "hosts, `host-model` can include that flag.",
    handling: "virtxd cannot prevent it. Stop such a VM to move it.",
    references: ["release notes of 10.2.0"],
  },
  libvirt_apparmor_merge: {
    engine: "libvirt",
    summary: "libvirt's AppArmor profile denies writes to backing files, even for its own merges",
    versions: [{ before: "12.1" }],
    consequence: "The snapshots of a running guest cannot be deleted.",
    handling: "virtxd lifts that rule for just the files being merged, and libvirt regenerates the profile " +
      "afterwards. A backup does the same briefly, to delete its old bitmap. Shared base images stay " +
      "read-only. A screenshot also regenerates the profile, so virtxd refuses them during a merge.",
    references: ["release notes of 12.1.0"],
  },
  libvirt_incoming_phantom: {
    engine: "libvirt",
    summary: "A crash of libvirt during an incoming migration leaves a paused domain without a process",
    versions: [{ before: "9.1" }],
    versionNote: "It was seen on 9.0. Which version fixed it is unknown.",
    consequence: "The target lists the VM although it has no QEMU, and libvirt cannot remove it.",
    handling: "virtxd recognizes such a domain and names the cure: on the target, stop libvirtd, delete " +
      "`/run/libvirt/qemu/UUID.xml` and start libvirtd.",
    references: [],
  },
  libvirt_parallel_tls_name: {
    engine: "libvirt",
    summary: "With parallel connections, a migration's disks are sent to a TLS host name that is empty",
    versions: [{ before: "10.3" }],
    consequence: "The target's certificate is rejected, and the migration fails.",
    handling: "virtxd passes the name explicitly, on every version.",
    references: ["release notes of 10.3.0"],
  },
  libvirt_tls_reload: {
    engine: "libvirt",
    summary: "libvirt crashes if it reloads its certificates during a TLS handshake",
    versions: [{ before: "9.1" }],
    versionNote: "It was seen on 9.0. Which version fixed it is unknown.",
    consequence: "The calls and migrations in progress fail. Guests keep running.",
    handling: "virtxd requests a reload only when the certificates have changed, on every version.",
    references: [],
  },
  libvirt_console_takeover: {
    engine: "libvirt",
    summary: "libvirt can crash when a serial console is taken over by force",
    versions: [{ before: "9.1" }],
    versionNote: "It was seen on 9.0. Which version fixed it is unknown.",
    consequence: "The calls and migrations in progress fail. Guests keep running.",
    handling: "virtxd closes its own consoles first, and only uses force against those of other programs.",
    references: [],
  },
  gnutls_rekeying: {
    engine: "GnuTLS",
    summary: "A long migration over TLS crashes the source's QEMU",
    versions: [{ before: "3.8.11" }],
    versionNote: "Debian 12 and 13 have it. The workaround in QEMU 10.1 was incorrect, and was reverted.",
    consequence: "GnuTLS renews a connection's keys after about 32 GiB of guest memory. If that happens on " +
      "the migration's main connection, QEMU crashes at the handover and the guest is lost.",
    handling: "Unless both hosts had the fix installed before the guest and virtxd started, memory goes " +
      "over a separate connection, as with `--connections`. Post-copy cannot use that, so it is limited to " +
      "guests of 16 GiB, and begins once their size plus the data sent reaches 26 GiB. The migration of a " +
      "larger guest is given up if it does not converge. The target aborts in time if the source's virtxd " +
      "is down.",
    remedy: "Pass `--parallel` whenever you use `virsh migrate --tls`.",
    references: ["issue 1717"],
  },
} as const satisfies Record<string, EngineDefect>;

/** It begins with the engine's name. IDs are in `virtxd doctor`'s JSON, so they are never renamed. */
export type DefectId = keyof typeof DEFECTS;

export const ENGINE_DEFECTS: Readonly<Record<DefectId, EngineDefect>> = DEFECTS;

/**
 * Whether upstream's release of this version has the defect.
 * @param version of the defect's engine, as libvirt encodes it: 11.3.0 is 11003000
 */
export function hasDefect(id: DefectId, version: number): boolean {
  return ENGINE_DEFECTS[id].versions.some(({ from = "0", before }) =>
    version >= versionNumber(from) && (before === undefined || version < versionNumber(before))
  );
}

/** The defects that upstream's release of this version has. */
export function defectsOf(engine: Engine, version: number): readonly DefectId[] {
  const ids = Object.keys(ENGINE_DEFECTS) as DefectId[];
  return ids.filter((id) => ENGINE_DEFECTS[id].engine === engine && hasDefect(id, version));
}

/** For messages and the manual: "QEMU 8.0 to 10.0.8, 10.1 to 10.1.4". */
export function affectedVersions(id: DefectId): string {
  const { engine, versions } = ENGINE_DEFECTS[id];
  return `${engine} ${versions.map(describeRange).join(", ")}`;
}

function describeRange({ from, before }: VersionRange): string {
  if (before === undefined) return from === undefined ? "in all versions" : `${from} and later`;
  if (from === undefined) return `before ${before}`;
  const isPatchRelease = versionNumber(before) % 1_000 > 0;
  return isPatchRelease
    ? `${from} to ${dotted(versionNumber(before) - 1)}`
    : `from ${from}, before ${before}`;
}
