// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";

/** `image prune`. */
export async function run(context: Context): Promise<ExitCode> {
  await (await context.cluster()).call("DELETE /uploads");
  context.printer.done({ name: "uploads" }, "Your uploads are deleted.");
  return ExitCode.ok;
}
