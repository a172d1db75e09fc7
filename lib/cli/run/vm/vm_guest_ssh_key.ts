// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { readPublicKeys } from "../../changes/text_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm guest ssh-key`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const [user, remove] = [
    input.string("user") ?? (await cluster.vm(vm.uuid)).def.cloud_init?.user ?? "root",
    input.flag("remove"),
  ];
  const keys = await readPublicKeys(input.required("file"));
  await cluster.call("POST /vms/{uuid}/guest/sshkeys", { uuid: vm.uuid, body: { user, keys, remove } });
  const done = `${remove ? "no longer accepts" : "accepts"} ${
    keys.length === 1 ? "the key" : `${keys.length} keys`
  }`;
  context.printer.done({ name: vm.name, uuid: vm.uuid, user }, `${vm.name}: ${user} ${done}`);
  return ExitCode.ok;
}
