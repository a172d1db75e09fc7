// SPDX-License-Identifier: GPL-2.0-or-later
import { useProblemsColumn } from "../../../page/parts/object_problems.tsx";
import type { JSX } from "preact";
import { counted, nameList } from "../../../cli/output/human.ts";
import type { BackupJob } from "../../../model/api.gen.ts";
import { JOB_DEFAULTS } from "../model/backup_job.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { shownFirst } from "../../../page/live/effects.ts";
import { useListed } from "../../../page/live/listed.ts";
import { Note } from "../../../page/parts/basics.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { confirmed, twoLines, unlessTaken } from "../../../page/objects/common.tsx";
import {
  coverageChange,
  coverageValues,
  coveredText,
  JOB_COLUMNS,
  scheduleField,
  selectorFields,
} from "../../../page/objects/jobs.tsx";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { backupPoolChoices, defaultPoolOf } from "../../../page/parts/pool_choices.ts";
import { retentionChange, retentionEffect, retentionFields, retentionValues } from "./retention.ts";
import { changed, countIn, NAME, orNone } from "../../../page/objects/values.ts";
import { localTimeZone } from "../../../page/widgets/schedule.tsx";
import { JobResults } from "./job_results.tsx";
import { showDialog } from "../../../page/parts/overlays.tsx";

export const ADD_JOB: Offer = { label: "Add backup job", may: "admin", run: () => editJob() };

export function BackupJobs(): JSX.Element {
  const { value, error } = useListed("GET /backup-jobs", { query: { skipped: true } });
  const problems = useProblemsColumn<{ readonly name: string }>(({ name }) => `backup-jobs/${name}`);
  return (
    <List
      title="Backup jobs"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No jobs yet. A job backs up VMs on a schedule."
      columns={[
        ...JOB_COLUMNS,
        ["Stored in", ({ pool, target }) => twoLines(pool, target && `and off-site in ${target}`)],
        problems,
      ]}
      actions={[ADD_JOB]}
      rowActions={({ name, vms, enabled }) => [
        confirmed("Run", `${name} now`, {
          may: enabled && "admin",
          call: call("POST /backup-jobs/{name}/run", { name }),
          words: ["backup", "job", "run", name],
          effects: [`The job backs up ${counted(vms, "VM")}, and applies its retention.`],
          done: `${name} starts within 30 seconds. See Operations.`,
        }),
        {
          label: "Results",
          may: enabled && "viewer",
          run: () => showDialog(() => <JobResults name={name} />),
        },
        { label: "Edit", may: "admin", run: () => editJob(name) },
        confirmed("Delete", `job ${name}`, {
          isDangerous: true,
          call: call("DELETE /backup-jobs/{name}", { name }),
          words: ["backup", "job", "delete", name],
          effects: ["Its backups stay, and are no longer pruned."],
          done: `Job ${name} was deleted.`,
        }),
      ]}
    >
      {!!value?.uncovered.length && <Note tone="warn">No job backs up {nameList(value.uncovered)}.</Note>}
      {!!value?.skipped?.length && (
        <Note tone="warn">Backups skip some disks of {nameList(value.skipped)}.</Note>
      )}
    </List>
  );
}

export async function editJob(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /objects/backup-jobs/{name}", { name: old }) : undefined;
  const job = { ...JOB_DEFAULTS, pool: SHARED_ROOT, ...read?.value.spec as Partial<BackupJob> };
  const [choices, targets] = await Promise.all([backupPoolChoices(), ask("GET /backup-targets")]);
  const pools = choices.some(([path]) => path === job.pool)
    ? choices
    : [[job.pool, job.pool] as const, ...choices];
  const defaults = { pool: defaultPoolOf(choices), schedule: "02:30", daily: "7", compress: true };
  const before = {
    ...retentionValues(job),
    ...coverageValues(job),
    name: old ?? "",
    pool: job.pool,
    target: job.target,
    parallel: `${job.parallel}`,
    maxhosts: `${job.maxhosts}`,
    allowstall: job.allowstall ?? false,
    compress: job.compress ?? false,
    fullevery: `${job.fullevery ?? 0}`,
    testdays: `${job.testdays ?? 0}`,
  };
  const timezone = localTimeZone();
  showForm({
    title: old ? `Edit job ${old}` : "Add a backup job",
    action: old ? "Save" : "Add job",
    initial: old ? before : { ...before, ...defaults, timezone },
    fields: (values) => [
      !old && { ...NAME, isHalf: false },
      { key: "pool", label: "Pool", isHalf: true, options: pools },
      {
        key: "target",
        label: "Off-site target",
        isHalf: true,
        options: [["", "None"], ...targets.items.map(({ name }) => [name, name] as const)],
      },
      ...selectorFields(values, before),
      scheduleField(values.timezone),
      ...retentionFields().map((field) => ({ ...field, isHalf: !!field.isAdvanced })),
      { key: "parallel", label: "Parallel backups per host", isHalf: true, isAdvanced: true },
      { key: "fullevery", label: "Full backup every N runs (0: never)", isHalf: true, isAdvanced: true },
      { key: "testdays", label: "Drill every N days (0: never)", isHalf: true, isAdvanced: !job.testdays },
      { key: "maxhosts", label: "Hosts at a time (0: all)", isHalf: true, isAdvanced: true },
      {
        key: "allowstall",
        label: "Allow stalls",
        hint: "It also runs without staging space, so a hung pool stalls the guest.",
        isAdvanced: true,
      },
      { key: "compress", label: "Compress" },
      { key: "enabled", label: "Enabled", isAdvanced: !old },
    ],
    plan(v) {
      const edits = { ...!old && { selector: "" }, ...changed(before, v) }, shared = retentionChange(edits);
      const { name } = v;
      const { pool = old ? undefined : v.pool, target, compress, allowstall } = edits;
      const maxhosts = countIn(edits, "maxhosts", 0);
      const fullevery = countIn(edits, "fullevery", 0);
      const testdays = countIn(edits, "testdays", 0);
      const parallel = countIn(edits, "parallel", 1);
      const coverage = coverageChange(edits, v);
      const body = {
        ...shared.body,
        ...coverage.body,
        pool,
        target,
        parallel,
        compress,
        fullevery,
        testdays,
        maxhosts,
        allowstall,
      };
      const change = call("PUT /backup-jobs/{name}", { name, body }, read?.etag);
      const own = [
        ...coverage.words,
        ...flags({ pool, target: orNone(target), parallel }),
        ...flags({ compress, "no-compress": compress === false, "full-every": fullevery }),
        ...flags({
          "test-days": testdays,
          "max-hosts": maxhosts,
          "allow-stall": allowstall,
          "no-allow-stall": allowstall === false,
        }),
      ];
      return {
        call: old
          ? shownFirst(change)
          : unlessTaken(change, name, async () => (await ask("GET /backup-jobs")).items),
        words: ["backup", "job", "set", name, ...own, ...shared.words],
        effects: !v.enabled ? ["The job does not run."] : [
          `${coveredText(v)} are backed up to ${v.pool}.`,
          v.pool === SHARED_ROOT && !v.target && "The backups would be lost with the disks that are there.",
          v.target && `Each backup is also uploaded to ${v.target}.`,
          retentionEffect(v),
        ],
        done: `Job ${name} was saved.`,
      };
    },
  });
}
