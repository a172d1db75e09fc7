// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";

/** `image dependents`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { items: vms } = await cluster.call("GET /images/{name}/dependents", {
    name: input.required("name"),
  });
  if (vms.length === 0 && isForPeople(context.options.format) && !context.options.quiet) {
    context.err.line("No VM needs it.");
    return ExitCode.ok;
  }
  await context.printer.list({
    name: ({ name }) => name,
    columns: [{ heading: "NAME", text: ({ name }) => name }, { heading: "UUID", text: ({ uuid }) => uuid }],
    record: ({ name, uuid }) => ({ name, uuid }),
  }, vms);
  return ExitCode.ok;
}
