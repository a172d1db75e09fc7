// SPDX-License-Identifier: GPL-2.0-or-later

/** The most snapshots of a VM, and the most lasting layers over one disk. Each makes reads slower. */
export const SNAPSHOTS_MAX = 32;
export const SNAPSHOT_DESCRIPTION_MAX = 256;

/**
 * What the disks in a snapshot or a backup are like. `off`: the VM was off. `memory`: they belong to the
 * guest's memory, which is saved too. `frozen`: the guest's agent had flushed and frozen its file systems.
 * `crash`: as after a power cut.
 */
export const CONSISTENCIES = ["off", "memory", "frozen", "crash"] as const;
export type Consistency = (typeof CONSISTENCIES)[number];

export interface SnapshotOptions {
  readonly name: string;
  readonly description: string;
  /** Also save the memory of the running guest. */
  readonly memory: boolean;
  /** The paths of disks that are left out. */
  readonly exclude: readonly string[];
  /** Set if a job takes it. No request can set this. */
  readonly job?: SnapshotMaker | undefined;
}

/** The job that has taken a snapshot, and may delete it. A later job of the same name has another ID. */
export interface SnapshotMaker {
  readonly id: string;
  readonly name: string;
}

const SNAPSHOT_FILE = /\.layer-([0-9a-f]{8})\.(qcow2|memory|fd)$/;

/** Whether a file is named like those of snapshots. No request can name such a file. */
export function isSnapshotFile(path: string): boolean {
  return SNAPSHOT_FILE.test(path);
}

/** The id in the name of such a file. Empty for any other. */
export function layerId(path: string): string {
  return SNAPSHOT_FILE.exec(path)?.[1] ?? "";
}

export function newLayerId(): string {
  return crypto.randomUUID().slice(0, 8);
}

/** The path of a file of a snapshot. It lies beside the disk: `root.raw` has `root.layer-1a2b3c4d.qcow2`. */
export function snapshotFile(disk: string, id: string, kind: "qcow2" | "memory" | "fd" = "qcow2"): string {
  return `${disk.replace(/\.[^./]+$/, "")}.layer-${id}.${kind}`;
}

type LabelledSnapshot = { readonly name: string; readonly description: string; readonly taken: number };

/** What the ETag and the audit log cover of a snapshot. The time tells it from an earlier one of its name. */
export function labelsOf({ name, description, taken }: LabelledSnapshot): LabelledSnapshot {
  return { name, description, taken };
}
