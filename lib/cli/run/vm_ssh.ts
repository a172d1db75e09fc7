// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../client/directory.ts";
import { VirtxError } from "../../model/error.ts";
import { reachableAddresses } from "../../model/guest.ts";
import { isUuid } from "../../model/uuid.ts";
import { handOver } from "../console/hand_over.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `vm ssh`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const [{ def }, guest] = await Promise.all([
    cluster.vm(vm.uuid),
    cluster.call("GET /vms/{uuid}/guest", { uuid: vm.uuid }),
  ]);
  // Nothing that a server says may become an option of ssh.
  const address = reachableAddresses(guest.interfaces, def.nets.map(({ mac }) => mac)).find((text) =>
    /^[0-9a-f.:]+$/.test(text)
  );
  if (address === undefined || !isUuid(vm.uuid)) {
    throw new VirtxError(
      "conflict",
      `Cannot log in to ${vm.name}: ${guest.noagent ?? "its NICs have no address"}`,
    );
  }
  const [user, identity] = [input.string("user") ?? def.cloud_init?.user, input.string("identity")];
  context.printer.raw();
  return await handOver(context, [
    "ssh",
    // A guest may tell the address of another machine. That one does not have its key.
    `-oHostKeyAlias=virtx-${vm.uuid}`,
    ...user === undefined ? [] : ["-l", user],
    ...identity === undefined ? [] : ["-i", identity],
    "--",
    address,
    ...input.words("command"),
  ]) as ExitCode;
}
