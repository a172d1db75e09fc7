// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { updating } from "../../../cli/changes/update.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { directoryOf } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { warningIn } from "../../../http/warning.ts";
import { NetType } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { bridgeOf, NETWORK_NAME, networkOf } from "../../../model/network.ts";
import type { Net, Vmdef } from "../../../model/vm.ts";

/** `network adopt`. Each step is complete in itself, so an interrupted run can be repeated. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const vms = await Array.fromAsync(input.words("vm"), async (name) => {
    const vm = await directory.vm(name);
    return { ...vm, read: await cluster.vm(vm.uuid) };
  });
  const bridges = new Set(vms.flatMap(({ read }) => plainNics(read.def)).map(({ name }) => name));
  const { items } = await cluster.call("GET /networks");
  const networks = new Map<string, string>();
  const creations = [];
  for (const uplink of bridges) {
    // A network with a subnet would give the guests other addresses.
    const found = items.find((one) => one.driver === "bridge" && one.uplink === uplink && !one.subnet);
    const name = found?.name ?? freeName(uplink, [...items.map(({ name }) => name), ...networks.values()]);
    networks.set(uplink, name);
    if (!found) creations.push({ name, body: { driver: "bridge", uplink, guard: !input.flag("no-guard") } });
  }
  for (const creation of creations) await cluster.dryRun(requestFor("POST /networks/{name}", creation));
  for (const creation of creations) {
    const warning = warningIn((await cluster.send("POST /networks/{name}", creation)).headers);
    if (!context.options.quiet) {
      context.err.line(`Created network ${creation.name} on ${creation.body.uplink}.`);
    }
    if (warning) context.err.line(sanitize(`Warning: ${warning}`));
  }
  return await changeEach({ context, input, cluster, vms }, ({ read, ...vm }) => {
    const nets = read.def.nets.map((net) => {
      const network = networks.get(net.name);
      return network ? { ...net, name: bridgeOf(network) } : net;
    });
    return updating(vm, read, { ...read.def, nets }, input, false);
  });
}

/** @throws VirtxError conflict if a NIC would be left unfiltered */
function plainNics({ name, nets, vlanid }: Vmdef): readonly Net[] {
  const plain = nets.filter((net) => !networkOf(net));
  for (const { mac, nettype, vlan = vlanid, trunk = [] } of plain) {
    const why = nettype !== NetType.bridge
      ? "is not on a bridge"
      : (vlan || trunk.length > 0) && "has VLAN tags";
    const remedy = `create a network for it, and run virtx vm update ${name} --net NETWORK,mac=${mac}`;
    if (why) throw new VirtxError("conflict", `Cannot adopt ${name}: NIC ${mac} ${why}; ${remedy}`);
  }
  return plain;
}

function freeName(bridge: string, taken: readonly string[]): string {
  let name = bridge;
  for (let number = 1; !NETWORK_NAME.test(name) || taken.includes(name); number++) name = `bridge${number}`;
  return name;
}
