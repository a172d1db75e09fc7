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
  "VaultPull",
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

/** Something other than its own VM that an operation works on. */
export interface OperationObject {
  /** `vm`, `pool`, `image`, `backup target`, or a kind of a later version. */
  readonly kind: string;
  readonly name: string;
  readonly uuid?: string | undefined;
}

/** A batch can have thousands of VMs, and each event and each line of the log repeats its operation. */
export const OBJECTS_MAX = 20;

/** The operations whose `vm` is no VM. */
const WITHOUT_VM: readonly string[] = [
  "BackupTargetCheck",
  "ClusterTest",
  "ImageAdd",
  "ImportRun",
  "StorageWipe",
  "VaultPull",
  "VmBatch",
];

/** Whether the field `vm` of an operation means a VM. */
export function isAboutVm({ op }: { readonly op: string }): boolean {
  return !WITHOUT_VM.includes(op);
}

/** The objects of an operation in words: "web1, web2 and 11 more". Empty if it has none. */
export function objectsText(
  { objects = [], objectcount = objects.length }: {
    readonly objects?: readonly OperationObject[] | undefined;
    readonly objectcount?: number | undefined;
  },
  namedMax: number = OBJECTS_MAX,
): string {
  const names = objects.slice(0, namedMax).map(({ name }) => name);
  const unnamed = objectcount - names.length;
  return names.length > 0 && unnamed > 0 ? `${names.join(", ")} and ${unnamed} more` : names.join(", ");
}
