// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `snapshot forget`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const question = sanitize(`Forget all snapshots of ${vm.name}? You can no longer revert to them.`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Forgetting the snapshots of ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/snapshots/forget", { uuid: vm.uuid }),
    done: (_result, warning) => `it has no snapshots any more${warning && `; ${warning}`}`,
    begun: "forgetting its snapshots",
  }));
}
