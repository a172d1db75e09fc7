// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm guest trim`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  await cluster.call("POST /vms/{uuid}/guest/trim", { uuid: vm.uuid });
  context.printer.done({ name: vm.name, uuid: vm.uuid }, `${vm.name}: its file systems are trimmed`);
  return ExitCode.ok;
}
