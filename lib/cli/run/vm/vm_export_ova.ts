// SPDX-License-Identifier: GPL-2.0-or-later
import { resolve } from "node:path/posix";
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm export-ova`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const path = resolve(input.required("file")), tpm_state = input.flag("tpm-state") || undefined;
  const vms = [await findVm(cluster, input.required("vm"))];
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Exporting ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/ova", { uuid: vm.uuid, body: { path, tpm_state } }),
    done: (_, warning) => `exported to ${path}${warning && `; ${warning}`}`,
    details: () => ({ path }),
    begun: "exporting",
  }));
}
