// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { excludedDisks } from "../../changes/disk_names.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `snapshot create`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [vm, name] = [await findVm(cluster, input.required("vm")), input.required("name")];
  const exclude = await excludedDisks(input, cluster, vm);
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Taking a snapshot of ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/snapshots", {
      uuid: vm.uuid,
      body: { name, description: input.string("description"), memory: input.flag("memory"), exclude },
    }),
    done: (_result, warning) => `snapshot ${name} taken${warning && `; ${warning}`}`,
    details: () => ({ snapshot: name }),
    begun: "taking a snapshot",
  }));
}
