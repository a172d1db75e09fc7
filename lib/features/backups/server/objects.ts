// SPDX-License-Identifier: GPL-2.0-or-later
import { type StoredJob, StoredJobSchema } from "../schema/jobs.ts";
import { type StoredTarget, StoredTargetSchema } from "../schema/targets.ts";
import { type StoredVault, StoredVaultSchema } from "../schema/vaults.ts";
import { BY_NAME, type ClusterObjects, type ObjectKind } from "../../../registry/cluster_objects.ts";

export const BACKUP_JOBS: ObjectKind<StoredJob | undefined> = {
  name: "backup-jobs",
  called: "the backup jobs",
  schema: StoredJobSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export const BACKUP_TARGETS: ObjectKind<StoredTarget | undefined> = {
  name: "backup-targets",
  called: "the backup targets",
  schema: StoredTargetSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export const VAULTS: ObjectKind<StoredVault | undefined> = {
  name: "vaults",
  called: "the vaults",
  schema: StoredVaultSchema,
  absent: undefined,
  naming: BY_NAME,
};

export type BackupObjects = {
  readonly backupJobs: ClusterObjects<StoredJob | undefined>;
  readonly backupTargets: ClusterObjects<StoredTarget | undefined>;
};
