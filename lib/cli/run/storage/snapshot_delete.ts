// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `snapshot delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [vm, name] = [await findVm(cluster, input.required("vm")), input.required("name")];
  const question = sanitize(`Delete snapshot ${name} of ${vm.name} permanently?`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Deleting snapshot ${name} of ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}/snapshots", { uuid: vm.uuid, query: { name } }),
    done: (_result, warning) => `snapshot ${name} deleted${warning && `; ${warning}`}`,
    details: () => ({ snapshot: name }),
    begun: "deleting a snapshot",
  }));
}
