// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm dump`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vms = [await findVm(cluster, input.required("vm"))];
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Dumping ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/dump", { uuid: vm.uuid }),
    done: (path) => `its memory is on its host in ${path}`,
    details: (result) => ({ path: result ?? null }),
    begun: "dumping",
  }));
}
