// SPDX-License-Identifier: GPL-2.0-or-later
import { changeEach } from "../../changes/bulk.ts";
import { stopping } from "../../changes/power.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";

/** `vm kill`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  if (vms.length === 0) return ExitCode.ok;
  const question = `Power off ${nameList(vms)}? Data not yet written to disk will be lost.`;
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms }, (vm) => stopping(vm, 2, cluster));
}
