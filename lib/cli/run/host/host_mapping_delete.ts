// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `host mapping delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const host = await cluster.findHost(input.required("host"));
  const name = input.required("name");
  await cluster.call("DELETE /hosts/{uuid}/mappings", { uuid: host.uuid, query: { name } });
  context.printer.done({ name, host: host.name }, `${host.name}: ${name} deleted`);
  return ExitCode.ok;
}
