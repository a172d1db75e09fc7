// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";

/** `host mapping set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const host = await cluster.findHost(input.required("host"));
  const [name, kind, source] = ["name", "kind", "source"].map((word) => input.required(word));
  await cluster.server.request("POST", `/hosts/${host.uuid}/mappings`, { name, kind, source });
  if (!context.options.quiet) context.out.line(sanitize(`${host.name}: ${name} is ${source}`));
  return ExitCode.ok;
}
