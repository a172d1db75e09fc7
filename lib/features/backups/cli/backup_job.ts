// SPDX-License-Identifier: GPL-2.0-or-later
import { problemsIfKnown, withProblems } from "../../../cli/views/object_problems.ts";
import type { BackupJob } from "../../../model/api.gen.ts";
import { sharedSettings } from "./backup_flags.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import { coverageIn } from "../../../cli/changes/job_input.ts";
import { jobView, reportJob } from "../../../cli/changes/job_output.ts";
import { sendConfirmingLosses } from "../../../cli/changes/losses.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { counted } from "../../../cli/output/human.ts";
import { countOf } from "../../../cli/output/units.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";
import { showWarning } from "../../../cli/changes/answer_warning.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";

/** `backup job set`. */
export async function set(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), pool = input.string("pool"), cluster = await context.cluster();
  const body = {
    ...sharedSettings(input),
    ...await coverageIn(input, cluster),
    pool: pool && await pathOfPool(pool, cluster, "--pool"),
    target: input.string("target")?.replace(/^none$/, ""),
    parallel: countOf(input.string("parallel"), "--parallel"),
    maxhosts: countOf(input.string("max-hosts"), "--max-hosts"),
    allowstall: eitherFlag(input, "allow-stall", "no-allow-stall"),
    compress: eitherFlag(input, "compress", "no-compress"),
    fullevery: countOf(input.string("full-every"), "--full-every"),
    testdays: countOf(input.string("test-days"), "--test-days"),
  };
  showWarning(context, await sendConfirmingLosses(context, name, "PUT /backup-jobs/{name}", { name, body }));
  reportJob(context.printer, name, (await cluster.call("GET /backup-jobs")).items);
  return ExitCode.ok;
}

/** `backup job list`. */
export async function list({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const { items, uncovered } = await (await cluster()).call("GET /backup-jobs");
  const view = jobView<BackupJob>([
    { heading: "POOL", text: ({ pool }) => pool, spare: 3 },
    { heading: "TARGET", text: ({ target }) => target || "-" },
  ]);
  const problems = await problemsIfKnown(await cluster());
  await printer.list(withProblems(view, problems, ({ name }) => `backup-jobs/${name}`), items);
  if (uncovered.length > 0 && isForPeople(options.format) && !options.quiet) {
    err.line(`No job covers ${counted(uncovered.length, "VM")}; see virtx backup job uncovered.`);
  }
  return ExitCode.ok;
}

/** `backup job uncovered`. */
export async function uncovered({ cluster: connect, printer, err, options }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const { uncovered, skipped = [] } = await cluster.call("GET /backup-jobs", { query: { skipped: true } });
  await printer.list({
    name: ({ name }) => name,
    columns: [{ heading: "NAME", text: ({ name }) => name }, { heading: "UUID", text: ({ uuid }) => uuid }],
    record: (vm) => ({ ...vm }),
  }, uncovered);
  for (const { name, disks } of options.quiet ? [] : skipped) {
    err.line(sanitize(`The backups of ${name} skip ${disks.join(" and ")}.`));
  }
  return ExitCode.ok;
}

/** `backup job delete`. */
export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await cluster()).call("DELETE /backup-jobs/{name}", { name });
  printer.done({ name }, `${name}: deleted; its backups stay`);
  return ExitCode.ok;
}
