// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { findVm } from "../../../client/directory.ts";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { reachableAddresses } from "../../../model/guest.ts";
import { networkOf } from "../../../model/network.ts";
import { isUuid } from "../../../model/uuid.ts";
import type { Net } from "../../../model/vm.ts";
import { ownAddresses } from "../../../posix/this_machine.ts";
import { bracketed } from "../../../std/address.ts";
import { handOver } from "../../console/hand_over.ts";
import { guestUser } from "../../changes/guest_user.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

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
  const [user, identity] = [guestUser(input, def), input.string("identity")];
  const mac = guest.interfaces.find(({ addresses }) => addresses.includes(address))?.mac;
  const jump = input.string("jump") ??
    await jumpHost(cluster, vm.host, def.nets.find((net) => net.mac === mac));
  context.printer.raw();
  return await handOver(context, [
    "ssh",
    // A guest may tell the address of another machine. That one does not have its key.
    `-oHostKeyAlias=virtx-${vm.uuid}`,
    ...user === undefined ? [] : ["-l", user],
    ...identity === undefined ? [] : ["-i", identity],
    ...jump === undefined ? [] : ["-J", jump],
    "--",
    address,
    ...input.words("command"),
  ]) as ExitCode;
}

/** Only its own host reaches a guest on an overlay. Undefined if no jump is needed. */
async function jumpHost(cluster: Cluster, uuid: string, nic: Net | undefined): Promise<string | undefined> {
  const name = nic && networkOf(nic);
  // A token for certain hosts may not read networks.
  const network = name && await orRefusal(cluster.call("GET /networks/{name}", { name }));
  if (!network || network instanceof VirtxError || network.driver !== "overlay") return undefined;
  const { api, def } = await cluster.call("GET /hosts/{uuid}", { uuid });
  const host = URL.parse(api ?? "")?.hostname; // a host that is alone announces none
  const isHere = ownAddresses().some(({ address, device }) =>
    host ? bracketed(address) === host : device === network.bridge
  );
  return isHere ? undefined : /^[\w[][\w.:\]-]*$/.exec(host ?? def.name)?.[0];
}
