// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { excludedDisks } from "../../changes/disk_names.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { selectVms } from "../../changes/select.ts";
import { VirtxError } from "../../../model/error.ts";

/** `snapshot create`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  if (input.words("vm").length === 0 && !input.flag("selector")) {
    throw new VirtxError("invalid", "Specify VMs or --selector, and then the name of the snapshot");
  }
  const { cluster, vms } = await selectVms(context, input);
  const excluded = new Map<string, readonly string[]>();
  for (const vm of vms) excluded.set(vm.uuid, await excludedDisks(input, cluster, vm));
  return await changeEach({ context, input, cluster, vms, parallel: 4 }, (vm) => ({
    vm,
    title: `Taking a snapshot of ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/snapshots", {
      uuid: vm.uuid,
      body: {
        name,
        description: input.string("description"),
        memory: input.flag("memory"),
        exclude: excluded.get(vm.uuid),
      },
    }),
    done: (_result, warning) => `snapshot ${name} taken${warning && `; ${warning}`}`,
    details: () => ({ snapshot: name }),
    begun: "taking a snapshot",
  }));
}
