// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm pause`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Pausing ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/runstate/pause", { uuid: vm.uuid }),
    done: (_result, warning) => `paused${warning && `; ${warning}`}`,
    begun: "pausing",
  }));
}
