// SPDX-License-Identifier: GPL-2.0-or-later
import { problemsIfKnown, withProblems } from "../../../cli/views/object_problems.ts";
import { coverageIn, retentionIn } from "../../../cli/changes/job_input.ts";
import { sendConfirmingLosses } from "../../../cli/changes/losses.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { jobView, reportJob } from "../../../cli/changes/job_output.ts";

/** `snapshot job set`. */
export async function set(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const coverage = await coverageIn(input, cluster);
  // Each way to choose the VMs replaces the other, unless both are given.
  const only = coverage.only ?? (coverage.selector && []);
  const body = { ...retentionIn(input), ...coverage, only };
  await sendConfirmingLosses(context, name, "PUT /snapshot-jobs/{name}", { name, body });
  reportJob(context.printer, name, (await cluster.call("GET /snapshot-jobs")).items);
  return ExitCode.ok;
}

/** `snapshot job list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  const { items } = await (await cluster()).call("GET /snapshot-jobs");
  const problems = await problemsIfKnown(await cluster());
  await printer.list(withProblems(jobView(), problems, ({ name }) => `snapshot-jobs/${name}`), items);
  return ExitCode.ok;
}

/** `snapshot job run`. */
export async function start({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await cluster()).call("POST /snapshot-jobs/{name}/run", { name });
  printer.done({ name }, `${name}: starts within 30 seconds; see virtx operation list`);
  return ExitCode.ok;
}

/** `snapshot job delete`. */
export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await cluster()).call("DELETE /snapshot-jobs/{name}", { name });
  printer.done({ name }, `${name}: deleted; its snapshots stay`);
  return ExitCode.ok;
}
