// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `host mapping set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const host = await cluster.findHost(input.required("host"));
  const [name, kind, source] = [input.required("name"), input.required("kind"), input.required("source")];
  await cluster.call("POST /hosts/{uuid}/mappings", { uuid: host.uuid, body: { name, kind, source } });
  context.printer.done({ name, host: host.name, kind, source }, `${host.name}: ${name} is ${source}`);
  return ExitCode.ok;
}
