// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `ha disable`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Disabling HA for ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}/ha", { uuid: vm.uuid }),
    done: () => "has no high availability",
    shown: () => "HA disabled",
    begun: "is losing its high availability",
  }));
}
