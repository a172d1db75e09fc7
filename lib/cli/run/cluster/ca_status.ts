// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { printCa } from "../../views/ca_status.ts";

/** `ca status`. */
export async function run(context: Context): Promise<ExitCode> {
  await printCa(context, await (await context.cluster()).call("GET /cluster/ca"));
  return ExitCode.ok;
}
