// SPDX-License-Identifier: GPL-2.0-or-later
import { bySeverity, type Severity } from "../../model/problem_codes.ts";
import { groupProblems } from "../../model/problem_groups.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { groupView, problemView } from "../views/problem_list.ts";

/** `problem list`. */
export async function run({ cluster, printer, err, options, now }: Context, input: Input): Promise<ExitCode> {
  const severity = (input.string("severity") ?? "info") as Severity;
  const { items } = await (await cluster()).call("GET /problems");
  const shown = items.filter((problem) => bySeverity(problem, { severity }) <= 0);
  if (shown.length === 0 && options.format.kind === "table" && !options.quiet) err.line("No problems.");
  else if (options.format.kind === "table") {
    await printer.list(groupView(now()), groupProblems(shown));
  } else await printer.list(problemView(now()), shown);
  return ExitCode.ok;
}
