// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `notify delete`. */
export async function run({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  for (const name of input.words("name")) {
    await (await cluster()).call("DELETE /notify/targets/{name}", { name });
    printer.done({ name }, `${name}: deleted`);
  }
  return ExitCode.ok;
}
