// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `preset delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  await (await context.cluster()).call("DELETE /defaults/presets/{name}", { name });
  context.printer.done({ name }, `${name}: deleted`);
  return ExitCode.ok;
}
