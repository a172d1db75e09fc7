// SPDX-License-Identifier: GPL-2.0-or-later
/** Estimates how long a backup keeps libvirt's backup job, which a replication cycle needs too. Pure. */

/** The least MiB/s of a limited disk, so that a small one beside a huge one still advances. */
const SLOWEST_MIB = 1;
/** The MiB/s of a copy without a limit: reading and writing through one gigabit link. */
const ASSUMED_RATE_MIB = 50;
/** A shorter job is not worth a snapshot and its merge, however short the interval. */
const HARMLESS_S = 15;

/** A disk in one backup job. */
export interface JobDisk {
  /** Its size. */
  readonly bytes: number;
  /** The data that is copied. */
  readonly mib: number;
  /** What its bitmap marks. Undefined for a full copy. */
  readonly changedMiB?: number | undefined;
}

/** Divides a limit among disks by their sizes. Empty without a limit. */
export function diskRatesMiB<Disk extends Pick<JobDisk, "bytes">>(
  disks: readonly Disk[],
  bandwidthMiB: number,
): ReadonlyMap<Disk, number> {
  const total = disks.reduce((sum, { bytes }) => sum + bytes, 0);
  const limited = bandwidthMiB > 0 && total > 0 ? disks : [];
  return new Map(limited.map((disk) => [disk, Math.max(SLOWEST_MIB, bandwidthMiB * disk.bytes / total)]));
}

/** QEMU copies the disks side by side, and counts their holes against the limit as well. */
export function jobDurationS(disks: readonly JobDisk[], bandwidthMiB: number = 0): number {
  const limited = Array.from(
    diskRatesMiB(disks, bandwidthMiB),
    ([{ bytes, changedMiB }, rateMiB]) => (changedMiB ?? bytes / 2 ** 20) / rateMiB,
  );
  return Math.max(disks.reduce((sum, { mib }) => sum + mib, 0) / ASSUMED_RATE_MIB, ...limited);
}

/** Whether a replica would miss a cycle. After a shorter job, it is at most two intervals old. */
export function outlastsInterval(durationS: number, intervalS: number): boolean {
  return durationS > Math.max(intervalS, HARMLESS_S);
}
