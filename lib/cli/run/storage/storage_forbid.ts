// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `storage forbid`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  for (const pattern of input.words("lun")) {
    await cluster.call("DELETE /devices/allowed/{name}", { name: pattern });
    context.printer.done({ name: pattern }, `${pattern}: no other VM gets it`);
  }
  return ExitCode.ok;
}
