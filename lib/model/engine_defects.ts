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
  /** What is left to the administrator of an affected host. Missing if virtxd avoids the defect. */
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
    handling: "virtxd pauses the guest during that scan, on every version.",
    remedy: "Upgrade QEMU before you merge or copy a running VM's disks with virsh. A VM may have lost " +
      "writes if virsh or virtxd up to 0.5.0 deleted one of its snapshots, or cloned or exported it, or " +
      "moved its disks, while it ran on such a QEMU. Check its file systems and databases, and keep the " +
      "backups from before.",
    references: ["issue 3273", "caused by 32125b1460 and 058cfca564", "fixed by 0f51f9c342"],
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
    consequence: "A backup in pull mode ends the guest as in a power failure.",
    handling: "Backups use push mode, on every version.",
    references: [],
  },
  qemu_copy_on_read_subclusters: {
    engine: "QEMU",
    summary: "Copy-on-read can crash QEMU on an image with subclusters",
    versions: [{ before: "8.2" }],
    consequence: "A guest ends as in a power failure while a live restore or import fills its disk.",
    handling: "Such disks are created without subclusters, on every version.",
    references: [],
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
    versionNote: "It was seen on 12.8.",
    consequence: 'After each backup, the first migration fails at the handover with "Bitmap already ' +
      'exists". The guest stays on the source.',
    handling: "virtxd keeps libvirt from sending a bitmap that the target also reads from the image.",
    references: ["caused by a4f610ff"],
  },
  libvirt_offline_migration: {
    engine: "libvirt",
    summary: "Every offline migration fails",
    versions: [{ from: "12.1", before: "12.2" }],
    versionNote:
      "Builds of older versions with the same commit are reported to fail too, such as RHEL 9.8's.",
    consequence: "libvirt cannot move a VM that is off. The VM stays on the source.",
    handling: "virtxd moves the definition without libvirt's offline migration.",
    references: ["caused by a4f610ff", "fixed by 59fde80f"],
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
    versions: [{ before: "9.1" }],
    versionNote: "It was seen on 9.0. Which version fixed it is unknown.",
    consequence: "The target's certificate is rejected, and the migration fails.",
    handling: "virtxd passes the name explicitly, on every version.",
    references: [],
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
