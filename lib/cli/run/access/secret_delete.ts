// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `secret delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  for (const name of input.words("secret")) {
    await cluster.call("DELETE /secrets/{name}", {
      name,
      query: { force: input.flag("force") || undefined },
    });
    context.printer.done({ name }, `${name}: deleted`);
  }
  return ExitCode.ok;
}
