// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `cluster secure`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const question =
    "Secure all hosts of this cluster? VMs keep running, but from elsewhere users and programs will need " +
    "tokens.";
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  await context.secureCluster();
  context.printer.done({ name: "cluster", result: "secured" });
  return ExitCode.ok;
}
