// SPDX-License-Identifier: GPL-2.0-or-later
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { vmListView } from "../../views/vm_list.ts";

/** `--dry-run` of a bulk command: lists the selected VMs. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { vms, directory: { hostName } } = await selectVms(context, input);
  await context.printer.list(vmListView({ hostName, now: context.now() }), vms);
  return ExitCode.ok;
}
