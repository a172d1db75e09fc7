// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { type StoredJob, StoredJobSchema } from "../schema/jobs.ts";
import { type StoredTarget, StoredTargetSchema } from "../schema/targets.ts";
import type { ClusterObjects, ObjectKind } from "../../../registry/cluster_objects.ts";

/** For kinds whose objects have a `name`. */
export const naming = {
  keyOf: (name: string): string => createHash("md5").update(name).digest("hex"),
  nameOf: ({ name }: { readonly name: string }): string => name,
};

export const BACKUP_JOBS: ObjectKind<StoredJob | undefined> = {
  name: "backup-jobs",
  called: "the backup jobs",
  schema: StoredJobSchema,
  absent: undefined,
  naming,
  isPolled: true,
};

export const BACKUP_TARGETS: ObjectKind<StoredTarget | undefined> = {
  name: "backup-targets",
  called: "the backup targets",
  schema: StoredTargetSchema,
  absent: undefined,
  naming,
  isPolled: true,
};

export type BackupObjects = {
  readonly backupJobs: ClusterObjects<StoredJob | undefined>;
  readonly backupTargets: ClusterObjects<StoredTarget | undefined>;
};
