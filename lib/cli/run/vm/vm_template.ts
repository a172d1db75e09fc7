// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm template`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [vm, name] = [await findVm(cluster, input.required("vm")), input.required("name")];
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Making template ${name}`,
    ...requestFor("POST /vms/{uuid}/template", { uuid: vm.uuid, body: { name } }),
    done: (_result, warning) => `template ${name} made${warning && `; ${warning}`}`,
    details: () => ({ template: name }),
    begun: "making a template",
  }));
}
