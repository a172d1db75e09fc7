// SPDX-License-Identifier: GPL-2.0-or-later
import { showWarning } from "../../changes/answer_warning.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `token revoke`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  for (const token of input.words("token")) {
    const query = input.flag("keep") ? { keep: true } : {};
    const warning = showWarning(context, await cluster.send("DELETE /tokens/{name}", { name: token, query }));
    context.printer.done({ name: token, warning }, `${token}: revoked`);
  }
  return ExitCode.ok;
}
