// SPDX-License-Identifier: GPL-2.0-or-later
import { fieldsOf } from "../../client/fields.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { isForPeople } from "../output/format.ts";

/** `image dependents`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { server } = await context.cluster();
  const { body } = await server.request(
    "GET",
    `/images/${encodeURIComponent(input.required("name"))}/dependents`,
  );
  const vms = fieldsOf(body, "the list of VMs").list("items").map((vm) => ({
    name: vm.text("name"),
    uuid: vm.text("uuid"),
  }));
  if (vms.length === 0 && isForPeople(context.options.format) && !context.options.quiet) {
    context.err.line("No VM needs it.");
    return ExitCode.ok;
  }
  await context.printer.list({
    name: ({ name }) => name,
    columns: [{ heading: "NAME", text: ({ name }) => name }, { heading: "UUID", text: ({ uuid }) => uuid }],
    record: (vm) => vm,
  }, vms);
  return ExitCode.ok;
}
