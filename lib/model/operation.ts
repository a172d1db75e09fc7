// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The operations that leave a record in a VM's metadata (domain-xml.md), by the name of their API operation.
 */
export const RECORDED_OPERATIONS = ["VmBoot", "VmMigrate", "VmPause", "VmResume", "VmShutdown"] as const;
export type RecordedOperation = (typeof RECORDED_OPERATIONS)[number];

export type OperationStatus = "started" | "failed" | "completed";

/** The last operation of one kind on a VM. */
export interface Operation {
  readonly op: RecordedOperation;
  /** Start and end, UTC milliseconds; `te` is 0 while it is under way. */
  readonly ts: number;
  readonly te: number;
  readonly status: OperationStatus;
  /** Why it failed. For a migration that succeeded, the host it came from. Otherwise empty. */
  readonly msg: string;
}

/**
 * The operations that can always be cancelled. Others finish soon or cannot be undone, so they can only be
 * cancelled while they tell their progress: they wait for something, or wipe a LUN.
 */
export const CANCELLABLE: readonly string[] = [
  "VmCreate",
  "VmLaunch",
  "VmUpdate",
  "VmRestore",
  "BackupRestore",
  "VmMigrate",
  "StorageWipe",
  "ImageAdd",
  "VmImportOva",
  "VmExportOva",
  "BackupUpload",
  "BackupFetch",
  "BackupTargetCheck",
  "VmBackup",
  "BackupVerify",
  "BackupTest",
  "BackupFold",
  "VmTemplate",
  "VmSparsify",
  "SnapshotDelete",
  "VmBatch",
  "ImportRun",
  "ClusterTest",
  "VmSwitchover",
  "ReplicaSync",
  "ReplicaTest",
  "ReplicaVerify",
];
