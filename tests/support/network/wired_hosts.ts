// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../lib/domain_xml/managed_nics.ts";
import { bridgeOf } from "../../../lib/model/network.ts";
import { agentPaths } from "../../../lib/model/network_agent.ts";
import { judge } from "../../../lib/features/networks/server/check.ts";
import {
  EMPTY_PLAN,
  type Enforced,
  type Plan,
  type Port,
} from "../../../lib/features/networks/server/plan.ts";
import { newNetwork } from "../../../lib/features/networks/server/settings.ts";
import type { Network } from "../../../lib/features/networks/schema/networks.ts";
import { must } from "../../../scripts/command.ts";
import { Realm } from "../../../scripts/lab/realm.ts";
import { VIRTXD } from "../program.ts";
import { subnetsOf } from "../../../lib/features/networks/model/addresses.ts";
import type { NetworkRequest } from "../../../lib/features/networks/model/settings.ts";
import type { HostConnections } from "../../../lib/features/networks/schema/reports.ts";

/** A root shell on a machine whose /run and network are the test's. */
export interface Machine extends AsyncDisposable {
  must(script: string, options?: { stdin?: string; timeoutMs?: number }): Promise<string>;
}

/** Namespaces of this machine, connected to nothing. */
export async function privateMachine(): Promise<Machine> {
  const realm = await Realm.start(`wired-${crypto.randomUUID()}`, ["mount", "net"]);
  const machine: Machine = {
    must: (script, options) => must(realm.enter(["mount", "pid", "net"], ["sh", "-ec", script]), options),
    [Symbol.asyncDispose]: () => realm.end(),
  };
  await machine.must("mount -t proc proc /proc; mount -t tmpfs run /run");
  return machine;
}

export function network(name: string, request: NetworkRequest = {}): Plan["networks"][number] {
  return { ...newNetwork(name, request, [], []), names: [] };
}

/** The NIC of the guest `g<index>`. */
export function port({ name }: Network, index: number, ...groups: string[]): Port {
  return { network: name, mac: `52:54:00:00:00:${`${index}`.padStart(2, "0")}`, index, groups, isNew: false };
}

export const UUIDS: readonly string[] = [1, 2].map((n) => `00000000-0000-4000-8000-00000000000${n}`);

/**
 * The namespaces h1 and h2 at 198.18.0.1 and 2, each with a real agent, on the switch and router `sw`. Guests
 * are namespaces too, with a veth pair for a tap.
 */
export class WiredHosts {
  private constructor(private readonly machine: Machine) {}

  static async on(machine: Machine): Promise<WiredHosts> {
    const hosts = new WiredHosts(machine);
    await hosts.sh(`ip netns add sw
      ip -n sw link add br0 up address 02:00:00:00:00:fe type bridge
      ip -n sw address add 198.18.0.254/24 dev br0
      ip -n sw link set lo up
      for n in 1 2; do
        ip netns add h$n
        ip -n sw link add p$n up master br0 type veth peer name eth0 netns h$n
        printf '%s\\n' 'link set lo up' 'link add br0 up type bridge' 'link set eth0 up master br0' \\
          "address add 198.18.0.$n/24 dev br0" 'route add default via 198.18.0.254' | ip -n h$n -batch -
      done
      # Distributions do not load br_netfilter, but this kernel may have it built in.
      for name in sw h1 h2; do
        ip netns exec $name sysctl -ew net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0
      done`);
    await Promise.all([1, 2].map((n) => hosts.startAgent(n)));
    return hosts;
  }

  async sh(script: string, stdin: string = ""): Promise<string> {
    return (await this.machine.must(script, { stdin, timeoutMs: 900_000 })).trim();
  }

  /** Runs a script in a namespace. */
  in(namespace: string, script: string): Promise<string> {
    return this.sh(`ip netns exec ${namespace} sh -ec '${script.replaceAll("'", `'\\''`)}'`);
  }

  async startAgent(n: number, program: readonly string[] = VIRTXD): Promise<void> {
    const { socket } = agentPaths(`/run/h${n}`);
    await this.sh(`mkdir -p /run/h${n}; rm -f ${socket}
      export VIRTX_TEST_ROOT=/run/h${n} DENO_DIR=${Deno.env.get("DENO_DIR")} DENO_NO_UPDATE_CHECK=1
      ip netns exec h${n} ${program.join(" ")} --network-agent >/run/h${n}/log 2>&1 &
      echo $! >/run/h${n}/pid
      until [ -S ${socket} ]; do kill -0 $! || { cat /run/h${n}/log >&2; exit 1; }; sleep 0.2; done`);
  }

  async stopAgent(n: number): Promise<void> {
    await this.sh(`pid=$(cat /run/h${n}/pid); kill $pid; while kill -0 $pid; do sleep 0.1; done`);
  }

  /** Sends a plan to a host, and returns its problems. */
  apply(n: number, plan: Partial<Plan>): Promise<Record<string, string>> {
    const hosts = Object.fromEntries(UUIDS.map((uuid, at) => [uuid, `198.18.0.${at + 1}`]));
    return this.#ask(n, "PUT", { ...EMPTY_PLAN, self: UUIDS[n - 1], hosts, ...plan });
  }

  /** What a host's agent has in force for the ports that name no VM. */
  enforced(n: number): Promise<Enforced> {
    return this.#ask(n, "POST", { step: "enforced", vm: crypto.randomUUID() });
  }

  connections(n: number, step: "blocked" | "disconnect"): Promise<HostConnections> {
    return this.#ask(n, "POST", { step });
  }

  /** The findings of a check, as "h1 h2 mtu". */
  async check(network: Network): Promise<readonly string[]> {
    const probe = crypto.randomUUID(), heard = new Map<string, Record<string, number>>();
    for (const step of ["listen", "send", "collect"]) {
      await Promise.all(
        UUIDS.map(async (uuid, at) =>
          heard.set(uuid, await this.#ask(at + 1, "POST", { step, network: network.name, probe }))
        ),
      );
    }
    return judge(network, heard, (uuid) => `h${uuid.at(-1)}`).findings.map((f) =>
      `${f.from} ${f.to} ${f.cause}`
    );
  }

  /** Starts the guest `g<index>` on a host, with its addresses and with servers on the ports 22 and 80. */
  async boot(n: number, network: Network, index: number): Promise<void> {
    const { mac } = port(network, index), guest = `g${index}`, subnets = subnetsOf(network);
    await this.sh(`ip netns add ${guest}
      ip -n h${n} link add ${tapOf(network.name, mac)} up mtu ${network.mtu} master ${
        bridgeOf(network.name)
      } \\
        type veth peer name eth0 address ${mac} mtu ${network.mtu} netns ${guest}`);
    await this.in(
      guest,
      `echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_dad; ip link set eth0 up
      ${subnets.map((one) => `ip address add ${one.at(index)}/${one.prefix} dev eth0`).join("\n")}
      ip route add default via ${subnets[0]?.at(1)}`,
    );
    await this.serve(guest);
  }

  async serve(namespace: string): Promise<void> {
    await this.in(namespace, "for port in 22 80; do busybox httpd -p $port -h /run/netns; done");
  }

  async #ask<T>(n: number, method: string, body: unknown): Promise<T> {
    const curl = `curl -s --noproxy '*' --fail-with-body --unix-socket ${agentPaths(`/run/h${n}`).socket}`;
    return JSON.parse(
      await this.sh(
        `${curl} -X ${method} -H Expect: --data-binary @- http://localhost/`,
        JSON.stringify(body),
      ),
    );
  }
}
