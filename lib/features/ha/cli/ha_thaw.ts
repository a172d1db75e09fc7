// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";

/** `ha thaw`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  await cluster.call("DELETE /ha/freeze");
  context.printer.done({ name: "active" }, "VMs are restarted again.");
  return ExitCode.ok;
}
