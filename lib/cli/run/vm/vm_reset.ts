// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";

const RESET = { verb: "Reset", path: "reset", begun: "resetting", done: "reset" } as const;
const NMI = { verb: "Interrupt", path: "nmi", begun: "interrupting", done: "interrupted" } as const;

/** `vm reset`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  if (vms.length === 0) return ExitCode.ok;
  const { verb, path, begun, done } = input.flag("nmi") ? NMI : RESET;
  const question = `${verb} ${nameList(vms)} at once? Data that was not written to disk yet may be lost.`;
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `${verb} ${vm.name}`,
    ...requestFor(`POST /vms/{uuid}/runstate/${path}`, { uuid: vm.uuid }),
    done: () => done,
    begun,
  }));
}
