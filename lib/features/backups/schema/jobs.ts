// SPDX-License-Identifier: GPL-2.0-or-later
import { flag, int32, text, Uuid } from "../../../wire/fields.ts";
import { JOB_RECORD, JOB_SETTINGS } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";

/** What an administrator sets. */
export const JobSettingsSchema = z.object({
  ...JOB_SETTINGS,
  only: z.array(Uuid).max(1_000).optional().openapi({
    description: "If not empty, it covers no VMs but these",
  }),
  pool: text("The path of a file pool"),
  bandwidth: int32("MiB/s for each backup; 0: unlimited", 1_000_000),
  parallel: int32("Backups at a time on each host", 16, 1),
  maxhosts: int32("Hosts that run it at a time; 0: all", 64),
  target: text("The off-site target that gets its backups, or empty"),
  allowstall: flag("Back up without staging space, although a hung pool then stalls the guest").optional(),
  compress: flag("Compress its backups with zstd").optional(),
  fullevery: int32("Every so many backups of a VM, one is full; 0: only the first", 10_000).optional(),
  testdays: int32("Days between two restore drills of each VM that has no interval of its own; 0: none", 366)
    .optional(),
});

export const StoredJobSchema = JobSettingsSchema.extend(JOB_RECORD);
export type StoredJob = z.DataOf<typeof StoredJobSchema>;
