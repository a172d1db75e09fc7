// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `token revoke`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  for (const token of input.words("token")) {
    await cluster.call("DELETE /tokens/{name}", { name: token });
    context.printer.done({ name: token }, `${token}: revoked`);
  }
  return ExitCode.ok;
}
