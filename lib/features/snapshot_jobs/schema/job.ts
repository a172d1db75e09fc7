// SPDX-License-Identifier: GPL-2.0-or-later
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";
import { Uuid } from "../../../wire/fields.ts";
import { JOB_RECORD, JOB_SETTINGS } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";

/** What an administrator sets. */
export const JobSettingsSchema = z.object({
  ...JOB_SETTINGS,
  only: z.array(Uuid).max(1_000).openapi({ description: "If not empty, it covers no VMs but these" }),
});

export const StoredJobSchema = JobSettingsSchema.extend({
  ...JOB_RECORD,
  id: Uuid.openapi({ description: "Recorded in its snapshots. A later job of the same name has another" }),
});
export type StoredJob = z.DataOf<typeof StoredJobSchema>;

export const SNAPSHOT_JOBS: ObjectKind<StoredJob | undefined> = {
  name: "snapshot-jobs",
  called: "the snapshot jobs",
  schema: StoredJobSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};
