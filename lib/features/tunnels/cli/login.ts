// SPDX-License-Identifier: GPL-2.0-or-later
/** Chooses how OpenSSH reaches a guest: directly, by a tunnel, or by a jump host. */
import type { Context } from "../../../cli/core/command.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { findVm } from "../../../client/directory.ts";
import type { VmItem } from "../../../client/vms.ts";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { reachableAddresses } from "../../../model/guest.ts";
import { networkOf } from "../../../model/network.ts";
import { isUuid } from "../../../model/uuid.ts";
import type { Net, Vmdef } from "../../../model/vm.ts";
import { IS_WINDOWS, starterNode } from "../../../posix/platform.ts";
import { calledAs } from "../../../posix/program_path.ts";
import { ownAddresses } from "../../../posix/this_machine.ts";
import { bracketed } from "../../../std/address.ts";
import { shellWord, windowsWord } from "./arguments.ts";

/** Nothing that a server says may become an option of ssh. */
const ADDRESS = /^[0-9a-f.:]+$/;

const CONNECT_S = 15;

interface Route {
  readonly address: string;
  /** For both ssh and scp. */
  readonly options: readonly string[];
}

export interface Login extends Route {
  readonly user: string | undefined;
  /** Whether the VM's host has confirmed that the address is the VM's. */
  readonly isConfirmed: boolean;
}

/**
 * @param o.triesDirect whether a direct connection comes before a tunnel. It outlives migrations and restarts
 * of virtxd, but on this machine's network the address may be somebody else's
 * @throws VirtxError conflict: the guest has no known address
 */
export async function loginTo(
  name: string,
  context: Context,
  input: Input,
  { triesDirect = false }: { readonly triesDirect?: boolean } = {},
): Promise<Login> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, name);
  const { uuid } = vm;
  if (!isUuid(uuid)) throw new VirtxError("conflict", `Cannot log in to ${vm.name}: its UUID is invalid`);
  const jump = input.string("jump");
  const [{ def }, target] = await Promise.all([
    cluster.vm(uuid),
    jump === undefined ? orRefusal(cluster.call("GET /vms/{uuid}/tunnel/target", { uuid })) : undefined,
  ]);
  const isConfirmed = target !== undefined && !(target instanceof VirtxError) && ADDRESS.test(target.address);
  // Viewers get no tunnel, nor do guests on openSUSE/virtx or in a VLAN that their host is not in.
  const { address, options } = isConfirmed
    ? {
      address: target.address,
      options: await isOnItsHost(cluster, vm, def)
        ? []
        : [await proxyOption(uuid, input, triesDirect && !target.overlay ? target.address : undefined)],
    }
    : await plainRoute(cluster, vm, def, jump);
  if (target instanceof VirtxError && options.includes("-J") && !context.options.quiet) {
    context.err.line(sanitize(`No tunnel, so ssh jumps through the VM's host. ${target.message}`));
  }
  const identity = input.string("identity");
  return {
    address,
    isConfirmed,
    user: input.string("user") ?? def.cloud_init?.user,
    options: [
      // ssh picks a shared connection by the address alone, and VMs of other networks or clusters may have
      // the same one. Not even the UUID would do: a VM keeps it at another site.
      "-oControlPath=none",
      // A guest may tell the address of another machine. That one does not have its key.
      `-oHostKeyAlias=virtx-${uuid}`,
      ...identity === undefined ? [] : ["-i", identity],
      // A tunnel has a limit of its own. Without one, ssh waits over two minutes for a guest that is silent.
      ...options.some((option) => option.startsWith("-oProxyCommand"))
        ? []
        : [`-oConnectTimeout=${CONNECT_S}`],
      ...options,
    ],
  };
}

async function isOnItsHost(cluster: Cluster, vm: VmItem, { nets }: Vmdef): Promise<boolean> {
  const bridge = cluster.server.endpoint.startsWith("unix:") ? nets.find(networkOf)?.name : undefined;
  return (await hostOf(cluster, vm, bridge)).isHere;
}

/** Makes OpenSSH run this program for the tunnel. @param direct an address to try first */
async function proxyOption(vm: string, input: Input, direct: string | undefined): Promise<string> {
  const node = starterNode();
  const words = [
    ...node ? [node] : [],
    await calledAs(),
    ...["vm", "port-forward", "--stdio", vm],
    ...direct === undefined ? [] : ["--direct", direct],
    ...["server", "profile"].flatMap((flag) => input.strings(flag).map((value) => `--${flag}=${value}`)),
  ];
  return `-oProxyCommand=${
    words.map(IS_WINDOWS ? windowsWord : shellWord).join(" ").replaceAll("%", "%%")
  } %p`;
}

async function plainRoute(
  cluster: Cluster,
  vm: VmItem,
  { nets }: Vmdef,
  wantedJump?: string,
): Promise<Route> {
  const { interfaces, noagent } = await cluster.call("GET /vms/{uuid}/guest", { uuid: vm.uuid }).catch(
    (error) => {
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
      // The host does not know what its answer was wanted for.
      throw new VirtxError(error.code, error.message.replace(/^Cannot [a-z ]+ VM /, "Cannot log in to VM "));
    },
  );
  const address = reachableAddresses(interfaces, nets.map(({ mac }) => mac)).find((text) =>
    ADDRESS.test(text)
  );
  if (address === undefined) {
    throw new VirtxError("conflict", `Cannot log in to ${vm.name}: ${noagent ?? "its NICs have no address"}`);
  }
  const mac = interfaces.find(({ addresses }) => addresses.includes(address))?.mac;
  const jump = wantedJump ?? await jumpHost(cluster, vm, nets.find((net) => net.mac === mac));
  return { address, options: jump === undefined ? [] : ["-J", jump] };
}

/** Only its own host reaches a guest on an overlay. Undefined if no jump is needed. */
async function jumpHost(cluster: Cluster, vm: VmItem, nic: Net | undefined): Promise<string | undefined> {
  const name = nic && networkOf(nic);
  // A token for certain hosts may not read networks.
  const network = name && await orRefusal(cluster.call("GET /networks/{name}", { name }));
  if (!network || network instanceof VirtxError || network.driver !== "overlay") return undefined;
  const host = await hostOf(cluster, vm, network.bridge);
  return host.isHere ? undefined : /^[\w[][\w.:\]-]*$/.exec(host.address)?.[0];
}

/** @param bridge tells a single host, which announces no address */
async function hostOf(
  cluster: Cluster,
  vm: VmItem,
  bridge?: string,
): Promise<{ readonly address: string; readonly isHere: boolean }> {
  const { api, def } = await cluster.call("GET /hosts/{uuid}", { uuid: vm.host });
  const host = URL.parse(api ?? "")?.hostname;
  const isHere = ownAddresses().some(({ address, device }) =>
    host ? bracketed(address) === host : device === bridge
  );
  return { address: host ?? def.name, isHere };
}
