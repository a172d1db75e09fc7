// SPDX-License-Identifier: GPL-2.0-or-later
/** The space that a disk of a VM takes. Sizes are in MiB. */
export interface DiskUsage {
  readonly path: string;
  /** What the guest sees. 0 if the disk cannot be measured. */
  readonly size: number;
  /** What it takes on the storage, with the files of its snapshots, and without a linked image. */
  readonly physical: number;
  /** The part of that in the files that snapshots have added. */
  readonly snapshots: number;
}
