// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { amount } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { ImportCandidate } from "../../../model/api.gen.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { mountedDatastores } from "../client/plans.ts";
import { printPlan } from "./plan_file.ts";

const CANDIDATE_VIEW: View<ImportCandidate> = {
  name: ({ name }) => name,
  columns: [
    { heading: "NAME", text: ({ name }) => name },
    { heading: "STATE", text: ({ running }) => running ? "running" : "off" },
    { heading: "CPUS", text: ({ cpus }) => `${cpus}`, right: true },
    { heading: "MEMORY", text: ({ memory }) => amount(memory), right: true },
    { heading: "DISKS", text: ({ size }) => amount(size), right: true },
    {
      heading: "OBSTACLES",
      text: ({ obstacles, warnings }) => [...obstacles, ...warnings].join(". ") || "-",
      minWidth: 12,
      wraps: true,
    },
  ],
  record: (vm) => ({ ...vm }),
};

/** `import plan`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const body = {
    source: input.required("source"),
    datastores: mountedDatastores(input.strings("datastore")),
  };
  const survey = await (await context.cluster()).call("POST /import-surveys", { body });
  for (const warning of survey.warnings ?? []) context.err.line(sanitize(`warning: ${warning}`));
  if (survey.vms.length === 0) throw new VirtxError("not_found", `There are no VMs in ${survey.source}`);
  const unused = Object.keys(body.datastores).filter((name) =>
    survey.datastores.every((one) => one.name !== name)
  );
  for (const name of unused) context.err.line(sanitize(`warning: no VM uses datastore "${name}"`));
  const file = input.string("file") ?? "import-plan.yaml";
  if (file === "-") {
    const out = context.printer.raw();
    out.write(printPlan(survey));
    return ExitCode.ok;
  }
  await context.printer.list(CANDIDATE_VIEW, survey.vms);
  if (input.flag("dry-run")) return ExitCode.ok;
  using files = UserFiles.open();
  try {
    files.create(file, printPlan(survey));
  } catch (cause) {
    throw new VirtxError("invalid", `${errorMessage(cause)}; name another file with --file`, { cause });
  }
  if (!context.options.quiet) {
    context.err.line(sanitize(`Edit ${file}, then check it: virtx import run ${file} --dry-run`));
  }
  return ExitCode.ok;
}
