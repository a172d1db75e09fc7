// SPDX-License-Identifier: GPL-2.0-or-later
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import { addObjectEdit } from "../../../api/pipeline/object_change.ts";
import { JobEdits } from "../../../api/routes/job_edits.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import { keepTotal } from "../../../model/storage/retention.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { byName } from "../../../std/by_name.ts";
import type { Clock } from "../../../std/clock.ts";
import { int32, timestamp } from "../../../wire/fields.ts";
import { RETENTION_FIELDS, SelectorSchema } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";
import { JOB_DEFAULTS, KEEP_MAX } from "../model/job.ts";
import { JobSettingsSchema, type StoredJob, StoredJobSchema } from "../schema/job.ts";

const OptionsSchema = JobSettingsSchema.extend({ ...RETENTION_FIELDS, selector: SelectorSchema.strict() })
  .partial().strict().openapi("SnapshotJobOptions");

const ListSchema = z.object({
  items: z.array(
    StoredJobSchema.extend({ vms: int32("How many VMs it covers"), next: timestamp("Its next run") })
      .openapi("SnapshotJob"),
  ),
}).openapi("SnapshotJobList");

interface JobRouteOptions {
  readonly jobs: ClusterObjects<StoredJob | undefined>;
  readonly inventory: Inventory;
  readonly clock: Clock;
  /** False for a host of the prototype. */
  readonly runsJobs: (host: string) => boolean;
}

/** Operations on snapshot jobs. Any host answers. */
export function addSnapshotJobOperations(
  endpoints: Endpoints,
  { jobs, inventory, clock, runsJobs }: JobRouteOptions,
): void {
  const edits = new JobEdits<StoredJob>("snapshot", clock);
  const changing = {
    objects: jobs,
    nameIn: ({ name }: { readonly name: string }): string => name,
    tag: "Snapshots",
    path: "/snapshot-jobs/{name}",
    failures: ["not_found"],
  } as const;

  endpoints.add({
    id: "SnapshotJobList",
    access: "viewer",
    method: "get",
    path: "/snapshot-jobs",
    tag: "Snapshots",
    summary: "List the snapshot jobs",
    answers: { 200: { description: "Sorted by name", schema: ListSchema } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
  }, async () => {
    const all = await endpoints.onStorage("list the snapshot jobs", () => jobs.all());
    const { nextRun } = await import("../../../model/storage/calendar.ts");
    const items = Array.from(all.values(), (job) => ({
      ...job,
      vms: vmsOfJob(inventory, job).filter(({ host }) => runsJobs(host)).length,
      next: job.enabled ? nextRun(job, clock()) : 0,
    }));
    return respondJson(200, { items: items.sort(byName) });
  });

  addObjectEdit(endpoints, {
    ...changing,
    id: "SnapshotJobSet",
    method: "put",
    summary: "Create or change a snapshot job",
    protection: edits.protection,
    description:
      "Omitted fields keep their values, also within keep. A new job needs schedule, and selector or only. " +
      `The counts in keep add up to at most ${KEEP_MAX}.`,
    body: { schema: OptionsSchema, example: { selector: {}, schedule: "0 * * * *", keep: { last: 6 } } },
    check: (input) => edits.check(input),
    exists: (now) => now !== undefined,
  }, (now, input) => {
    const selector = input.body.only?.length ? { selector: {} } : {};
    const job = edits.set(now, input, { ...JOB_DEFAULTS, ...selector, id: crypto.randomUUID() });
    if (keepTotal(job.keep) <= KEEP_MAX) return job;
    throw new VirtxError(
      "invalid",
      `A snapshot job keeps at most ${KEEP_MAX} snapshots of a VM, and this one would keep up to ` +
        `${keepTotal(job.keep)}: some versions of libvirt cannot run a disk with more layers`,
    );
  });

  addObjectEdit(endpoints, {
    ...changing,
    id: "SnapshotJobRun",
    method: "post",
    path: "/snapshot-jobs/{name}/run",
    summary: "Request an extra run of a snapshot job",
    description: "Hosts start it within 30 seconds. Each snapshot is an operation.",
  }, (now, { name }) => edits.run(now, name));

  addObjectEdit(endpoints, {
    ...changing,
    id: "SnapshotJobDelete",
    method: "delete",
    summary: "Delete a snapshot job",
    description: "Its snapshots stay. No job deletes them any more, not even a new one of the same name.",
  }, (now, { name }) => edits.delete(now, name));
}
