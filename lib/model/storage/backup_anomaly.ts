// SPDX-License-Identifier: GPL-2.0-or-later
/** What ransomware, or a thief of the source's credentials, would do to the data of a VM. */

/** The kinds that a manifest may have. */
export const ANOMALIES = ["erased", "overwritten"] as const;

export interface Anomaly {
  readonly kind: (typeof ANOMALIES)[number];
  /** The name of the first backup that shows it. */
  readonly first: string;
  /** The path of the disk, unless it is about all disks together. */
  readonly disk?: string | undefined;
  /** Set if that backup does not have the disk at all. */
  readonly isAbsent?: boolean | undefined;
}

export function anomalyText({ kind, first, disk, isAbsent }: Anomaly): string {
  if (isAbsent) return `disk ${disk} was removed or skipped in backup ${first}`;
  const data = disk === undefined ? "the VM's data" : `the data on ${disk}`;
  return `most of ${data} was ${kind === "erased" ? "erased or replaced" : kind} in backup ${first}`;
}
