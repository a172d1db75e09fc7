// SPDX-License-Identifier: GPL-2.0-or-later
import { useProblemsColumn } from "../../../page/parts/object_problems.tsx";
import type { JSX } from "preact";
import { counted } from "../../../cli/output/human.ts";
import type { SnapshotJob } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { shownFirst } from "../../../page/live/effects.ts";
import { useListed } from "../../../page/live/listed.ts";
import { parameter } from "../../../page/live/location.ts";
import { confirmed, unlessTaken } from "../../../page/objects/common.tsx";
import {
  coverageChange,
  coverageValues,
  coveredText,
  JOB_COLUMNS,
  KEEP_FIELDS,
  keepChange,
  keepEffect,
  keepValues,
  scheduleField,
  selectorFields,
  vmText,
} from "../../../page/objects/jobs.tsx";
import { changed, NAME } from "../../../page/objects/values.ts";
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { localTimeZone } from "../../../page/widgets/schedule.tsx";
import { JOB_DEFAULTS } from "../model/job.ts";
import { screen } from "../../../page/remedies/kinds.ts";

const ADD_JOB: Offer = { label: "Add snapshot job", may: "admin", run: () => edit() };

export const TABS: FeatureTabs = {
  remedies: { "snapshot job list": screen("Snapshot jobs", "backups/snapshot-jobs") },
  tabs: [{
    path: "backups/snapshot-jobs",
    title: "Snapshot jobs",
    Screen: SnapshotJobs,
    command: "snapshot job list",
    keywords: "scheduled snapshots hourly retention",
    needs: "all VMs",
    forms: [[ADD_JOB, "snapshot job set"]],
  }],
};

function SnapshotJobs(): JSX.Element {
  const { value, error } = useListed("GET /snapshot-jobs", {});
  const problems = useProblemsColumn<{ readonly name: string }>(({ name }) => `snapshot-jobs/${name}`);
  return (
    <List
      title="Snapshot jobs"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No jobs yet. A job takes snapshots on a schedule. They stay beside the disks, so they are not backups."
      columns={[...JOB_COLUMNS, problems]}
      actions={[ADD_JOB]}
      rowActions={({ name, vms, enabled }) => [
        confirmed("Run", `${name} now`, {
          may: enabled && "admin",
          call: call("POST /snapshot-jobs/{name}/run", { name }),
          words: ["snapshot", "job", "run", name],
          effects: [`The job takes a snapshot of ${counted(vms, "VM")}, and applies its retention.`],
          done: `${name} starts within 30 seconds. See Operations.`,
        }),
        { label: "Edit", may: "admin", run: () => edit(name) },
        confirmed("Delete", `job ${name}`, {
          isDangerous: true,
          call: call("DELETE /snapshot-jobs/{name}", { name }),
          words: ["snapshot", "job", "delete", name],
          effects: ["Its snapshots stay until you delete them."],
          done: `Job ${name} was deleted.`,
        }),
      ]}
    />
  );
}

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /objects/snapshot-jobs/{name}", { name: old }) : undefined;
  const job = { ...JOB_DEFAULTS, keep: {}, ...read?.value.spec as Partial<SnapshotJob> };
  const before = { ...keepValues(job), ...coverageValues(job), name: old ?? "" };
  // A VM's Snapshots tab links here.
  const proposed = {
    only: vmText(parameter("vm")),
    schedule: "06:00",
    timezone: localTimeZone(),
    daily: "7",
  };
  showForm({
    title: old ? `Edit job ${old}` : "Add a snapshot job",
    action: old ? "Save" : "Add job",
    initial: old ? before : { ...before, ...proposed },
    fields: (values) => [
      !old && { ...NAME, isHalf: false },
      ...selectorFields(values, before),
      scheduleField(values.timezone),
      ...KEEP_FIELDS,
      { key: "enabled", label: "Enabled", isAdvanced: !old },
    ],
    plan(values) {
      const { name } = values;
      const edits = { ...!old && { selector: "" }, ...changed(before, values) };
      const coverage = coverageChange(edits, values);
      const retention = keepChange(edits);
      const body = { ...coverage.body, ...retention.body };
      const change = call("PUT /snapshot-jobs/{name}", { name, body }, read?.etag);
      const words = [...coverage.words, ...retention.words];
      return {
        call: old
          ? shownFirst(change)
          : unlessTaken(change, name, async () => (await ask("GET /snapshot-jobs")).items),
        words: ["snapshot", "job", "set", name, ...words],
        effects: !values.enabled ? ["The job does not run."] : [
          `${coveredText(values)} get a snapshot at each run.`,
          keepEffect(values, "This job's older snapshots"),
        ],
        done: `Job ${name} was saved.`,
      };
    },
  });
}
