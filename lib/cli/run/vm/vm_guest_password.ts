// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { readPassword } from "../../changes/password_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm guest password`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const user = input.string("user") ?? (await cluster.vm(vm.uuid)).def.cloud_init?.user ?? "root";
  const password = await readPassword(context, input.string("file"));
  await cluster.call("POST /vms/{uuid}/guest/password", { uuid: vm.uuid, body: { user, password } });
  context.printer.done({ name: vm.name, uuid: vm.uuid, user }, `${vm.name}: the password of ${user} is set`);
  return ExitCode.ok;
}
