// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf, findVm } from "../../../client/directory.ts";
import type { BackupJob } from "../../../model/api.gen.ts";
import { keepText, sharedSettings } from "./backup_flags.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import { selectorOf, selectorText } from "./stored_selector.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { counted, instant, instantOrNull } from "../../../cli/output/human.ts";
import { countOf } from "../../../cli/output/units.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";

/** `backup job set`. */
export async function set(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), pool = input.string("pool"), cluster = await context.cluster();
  const isAll = eitherFlag(input, "all", "selector"),
    excluded = input.strings("exclude").filter((vm) => vm !== "none");
  const body = {
    ...sharedSettings(input),
    selector: isAll === false
      ? await selectorOf(await directoryOf(cluster), input.strings("selector").join(","))
      : isAll && {},
    exclude: input.flag("exclude")
      ? await Array.fromAsync(excluded, async (vm) => (await findVm(cluster, vm)).uuid)
      : undefined,
    schedule: input.string("schedule"),
    pool: pool && await pathOfPool(pool, cluster, "--pool"),
    target: input.string("target")?.replace(/^none$/, ""),
    parallel: countOf(input.string("parallel"), "--parallel"),
    maxhosts: countOf(input.string("max-hosts"), "--max-hosts"),
    allowstall: eitherFlag(input, "allow-stall", "no-allow-stall"),
    enabled: eitherFlag(input, "enable", "disable"),
  };
  await cluster.call("PUT /backup-jobs/{name}", { name, body });
  const { vms = 0, next = 0 } =
    (await cluster.call("GET /backup-jobs")).items.find((job) => job.name === name) ?? {};
  const said = next ? `covers ${counted(vms, "VM")}, next run ${instant(next)}` : "disabled";
  context.printer.done({ name, vms, next: instantOrNull(next) }, `${name}: ${said}`);
  return ExitCode.ok;
}

/** `backup job list`. */
export async function list({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const { items, uncovered } = await (await cluster()).call("GET /backup-jobs");
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "SELECTOR", text: coverage, spare: 2 },
      { heading: "VMS", text: ({ vms }) => String(vms), right: true },
      { heading: "SCHEDULE", text: ({ schedule, timezone }) => `${schedule} ${timezone}` },
      { heading: "NEXT", text: ({ next }) => next ? instant(next) : "disabled" },
      { heading: "KEEP", text: keepText, spare: 1 },
      { heading: "POOL", text: ({ pool }) => pool, spare: 3 },
      { heading: "TARGET", text: ({ target }) => target || "-" },
    ],
    record: (job) => ({
      ...job,
      next: instantOrNull(job.next),
      since: instantOrNull(job.since),
      requested: instantOrNull(job.requested),
    }),
  }, items);
  if (uncovered.length > 0 && isForPeople(options.format) && !options.quiet) {
    err.line(`No job covers ${counted(uncovered.length, "VM")}; see virtx backup job uncovered.`);
  }
  return ExitCode.ok;
}

/** `backup job uncovered`. */
export async function uncovered({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [{ heading: "NAME", text: ({ name }) => name }, { heading: "UUID", text: ({ uuid }) => uuid }],
    record: (vm) => ({ ...vm }),
  }, (await (await cluster()).call("GET /backup-jobs")).uncovered);
  return ExitCode.ok;
}

/** `backup job run`. */
export async function start({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await cluster()).call("POST /backup-jobs/{name}/run", { name });
  printer.done({ name }, `${name}: starts within 30 seconds; see virtx operation list`);
  return ExitCode.ok;
}

/** `backup job delete`. */
export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await cluster()).call("DELETE /backup-jobs/{name}", { name });
  printer.done({ name }, `${name}: deleted; its backups stay`);
  return ExitCode.ok;
}

function coverage({ selector, exclude }: BackupJob): string {
  return selectorText(selector) + (exclude.length > 0 ? ` except ${exclude.length}` : "");
}
