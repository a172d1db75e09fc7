// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondJson } from "../../../http/respond.ts";
import {
  BACKUP_FIELDS,
  backupRuleOf,
  backupRuleProblem,
  DEFAULT_KEEP,
} from "../../../model/storage/backup.ts";
import { defaultBackupPool } from "../../../model/storage/backup_pool.ts";
import type { Pools } from "../../../storage/pools.ts";
import { JOB_DEFAULTS } from "../model/backup_job.ts";
import { JobEdits } from "../../../api/routes/job_edits.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import type { BackupObjects } from "../server/objects.ts";
import { byName } from "../../../std/by_name.ts";
import type { Clock } from "../../../std/clock.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { JobSettingsSchema, type StoredJob, StoredJobSchema } from "../schema/jobs.ts";
import { RETENTION_FIELDS, SelectorSchema } from "../../../wire/jobs.ts";
import { int32, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import { addObjectEdit } from "../../../api/pipeline/object_change.ts";
import type { JobRuns } from "../server/job_runs.ts";
import { JobRunSchema } from "../schema/job_runs.ts";
import type { SkippedDisks } from "../server/skipped_disks.ts";

const OptionsSchema = JobSettingsSchema.extend({ ...RETENTION_FIELDS, selector: SelectorSchema.strict() })
  .partial().strict().openapi("BackupJobOptions");

const ListSchema = z.object({
  items: z.array(
    StoredJobSchema.extend({ vms: int32("How many VMs it covers"), next: timestamp("Its next run") })
      .openapi("BackupJob"),
  ),
  uncovered: z.array(z.object({ uuid: Uuid, name: text("Its name") }))
    .openapi({ description: "The VMs with neither a job nor a schedule of their own" }),
  skipped: z.array(z.object({ uuid: Uuid, name: text("Its name"), disks: z.array(text("A path")) }))
    .optional().openapi({ description: "With skipped: the other VMs that have disks with skip_backup" }),
}).openapi("BackupJobList");

/** Operations on backup jobs. Any host answers. */
export function addBackupJobOperations(
  endpoints: Endpoints,
  { backupJobs, backupTargets, inventory, clock, isPrototype, pools, runs, skippedDisks }:
    & BackupObjects
    & {
      readonly skippedDisks: () => Promise<readonly SkippedDisks[]>;
      readonly inventory: Inventory;
      readonly pools: Pick<Pools, "forBackups">;
      readonly clock: Clock;
      readonly runs: JobRuns;
      /** A host of openSUSE/virtx runs no jobs. */
      readonly isPrototype: (host: string) => boolean;
    },
): void {
  const edits = new JobEdits<StoredJob>("backup", clock);
  const changing = {
    objects: backupJobs,
    nameIn: ({ name }: { readonly name: string }): string => name,
    tag: "Backups",
    path: "/backup-jobs/{name}",
    failures: ["not_found"],
  } as const;

  endpoints.add({
    id: "BackupJobList",
    access: "viewer",
    method: "get",
    path: "/backup-jobs",
    tag: "Backups",
    summary: "List the backup jobs, and the VMs that none covers",
    query: z.object({
      skipped: z.enum(["true", "false"]).optional()
        .openapi({ description: "Also search all definitions for disks that backups leave out" }),
    }),
    answers: { 200: { description: "Sorted by name", schema: ListSchema } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
  }, async ({ query }) => {
    const jobs = await endpoints.onStorage(msg`list the backup jobs`, () => backupJobs.all());
    const { nextRun } = await import("../../../model/storage/calendar.ts"), covered = new Set<string>();
    const items = Array.from(jobs.values(), (job) => {
      const vms = vmsOfJob(inventory, job).filter(({ host }) => !isPrototype(host));
      for (const { uuid } of vms) covered.add(uuid);
      return { ...job, vms: vms.length, next: job.enabled ? nextRun(job, clock()) : 0 };
    });
    const uncovered = [...inventory.vms()].filter(({ uuid, custom }) =>
      !covered.has(uuid) && !backupRuleOf(custom)
    )
      .map(({ uuid, name }) => ({ uuid, name }));
    const listed = new Set(uncovered.map(({ uuid }) => uuid));
    const skipped = query.skipped === "true"
      ? (await endpoints.onStorage(msg`search the definitions`, skippedDisks)).filter(({ uuid }) =>
        !listed.has(uuid)
      )
      : undefined;
    return respondJson(200, {
      items: items.sort(byName),
      uncovered: uncovered.sort(byName),
      skipped: skipped?.sort(byName),
    });
  });

  addObjectEdit(endpoints, {
    ...changing,
    id: "BackupJobSet",
    method: "put",
    summary: "Create or change a backup job",
    protection: edits.protection,
    exists: (now) => now !== undefined,
    description:
      "Omitted fields keep their values, also within keep. But selector without only clears only. " +
      "A new job needs schedule, and selector or only. It needs pool unless exactly one is only for backups.",
    body: { schema: OptionsSchema, example: { selector: {}, schedule: "02:30", keep: { daily: 7 } } },
    async check(input) {
      const { pool = SHARED_ROOT, target } = input.body;
      await edits.check(input);
      const message = backupRuleProblem({ name: BACKUP_FIELDS.pool, value: pool });
      if (message) throw invalidRequest([fieldIssue("pool", message)]);
      if (target && !await backupTargets.of(target)) {
        throw new VirtxError("not_found", msg`There is no backup target "${target}"`);
      }
    },
    async complete(input) {
      const { name, body } = input;
      // A job that lacks more than its pool is told about that first.
      const isNew = body.schedule !== undefined && !await backupJobs.of(name);
      if (!isNew || body.pool !== undefined) return input;
      return { ...input, body: { ...body, pool: defaultBackupPool(await pools.forBackups(), "scheduled") } };
    },
  }, (now, input) => {
    // Clients that do not know `only` mean all that their selector matches.
    const only = input.body.only ?? (input.body.selector ? [] : now?.only ?? []);
    const defaults = {
      ...JOB_DEFAULTS,
      keep: { last: DEFAULT_KEEP },
      ...only.length > 0 && { selector: {} },
    };
    const { only: _, ...job } = edits.set(now, input, defaults);
    return only.length > 0 ? { ...job, only } : job;
  });

  endpoints.add({
    id: "BackupJobRunGet",
    access: "viewer",
    method: "get",
    path: "/backup-jobs/{name}/run",
    tag: "Backups",
    summary: "Show the latest run of a backup job, VM by VM",
    query: z.strictObject({ host: Uuid.optional().openapi({ description: "Only the VMs of this host" }) }),
    at: ({ query: { host } }) => host,
    answers: { 200: { description: "The VMs that the job covers", schema: JobRunSchema } },
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  }, async ({ name, query, request }) => {
    const job = await endpoints.onStorage(msg`read a backup job`, () => backupJobs.of(name));
    if (job === undefined) throw new VirtxError("not_found", msg`There is no backup job "${name}"`);
    const items = query.host ? runs.onThisHost(job) : await runs.everywhere(job, request.signal);
    return respondJson(200, { requested: job.requested, items });
  });

  addObjectEdit(endpoints, {
    ...changing,
    id: "BackupJobRun",
    method: "post",
    path: "/backup-jobs/{name}/run",
    summary: "Request an extra run of a backup job",
    description: "Hosts start it within 30 seconds, or as soon as BackupJobRunGet asks them. " +
      "Each backup is an operation.",
  }, (now, { name }) => edits.run(now, name));

  addObjectEdit(endpoints, {
    ...changing,
    id: "BackupJobDelete",
    method: "delete",
    summary: "Delete a backup job",
    description: "Its backups stay, and are no longer pruned.",
  }, (now, { name }) => edits.delete(now, name));
}
