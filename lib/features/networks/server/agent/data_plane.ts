// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../../domain_xml/managed_nics.ts";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { bridgeOf } from "../../../../model/network.ts";
import { type Facts, foreignDevice, isOurs, linkNamed, misfit, readFacts } from "../facts.ts";
import { EMPTY_PLAN, type NetworkProblems, type Plan, type Port, UPLINK_PREFIX } from "../plan.ts";
import { output, TOOLS } from "../tools.ts";
import { deviceCommands, floodCommands, removals } from "./devices.ts";
import { Dnsmasq, dnsmasqConfig } from "./dnsmasq.ts";
import { enableForwarding } from "./forwarding.ts";
import { ruleset, strayRule, TABLES, type Tracking } from "./ruleset.ts";

/** Makes the kernel and dnsmasq follow a plan. Calls must not overlap. Devices and rules outlive it. */
export class DataPlane implements AsyncDisposable {
  readonly #servers = new Map<string, Dnsmasq>();
  #tracking: Tracking | undefined;
  #closesStrays = false;
  #rules = { written: "", listed: "" };

  /** @param plan the one that was applied last */
  constructor(private readonly directory: string, public plan: Plan = EMPTY_PLAN) {}

  /** Changes whatever differs from the plan. @throws VirtxError if the rules are not in force */
  async apply(wanted: Plan): Promise<NetworkProblems> {
    let facts = await readFacts();
    const plan = completed(wanted, this.plan, facts);
    // A network that was deleted and created again shares only its name with the old one.
    const networks = plan.networks.filter(({ name, id }) =>
      !this.plan.networks.some((old) => old.name === name && old.id !== id)
    );
    for (const [name, server] of this.#servers) {
      if (networks.some((network) => network.name === name)) continue;
      await server[Symbol.asyncDispose]();
      this.#servers.delete(name);
    }
    // No device may exist without its rules.
    if (await this.#batch("ip", removals({ ...plan, networks }, facts))) facts = await readFacts();
    await this.#filter(plan, facts);
    this.plan = plan;
    const problems: Record<string, string> = {};
    for (const network of plan.networks) {
      const failure = await this.#connect(network, facts).then(() => undefined, errorMessage);
      const uplink = linkNamed(facts, network.uplink);
      const isDown = uplink && !uplink.flags.includes(network.driver === "vlan" ? "LOWER_UP" : "UP");
      const problem = misfit(network, facts, plan.hosts[plan.self] ?? "") ??
        (isDown ? `${network.uplink} is down` : failure);
      if (problem) problems[network.name] = problem;
    }
    return problems;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers.values()) await server[Symbol.asyncDispose]();
  }

  async #filter(plan: Plan, { routes }: Facts): Promise<void> {
    if (plan.ports.some(({ groups }) => groups.length > 0)) this.#tracking ??= await findTracking();
    // A "no" is not cached: nft may have failed for another reason, or the module may be loaded later.
    this.#closesStrays ||= await supports(strayRule("i"));
    const written = ruleset(plan, routes, this.#tracking ?? "bridge", this.#closesStrays);
    const list = async (): Promise<string> =>
      (await Promise.all(TABLES.map((table) => output(TOOLS.nft, `list table ${table}`).catch(() => ""))))
        .join();
    if (written === this.#rules.written && await list() === this.#rules.listed) return;
    await Deno.writeTextFile(`${this.directory}/rules.nft`, written, { mode: 0o600 });
    await output(TOOLS.nft, "-f", `${this.directory}/rules.nft`);
    const listed = await list();
    // Somebody may have flushed the rules in between.
    const isLoaded = plan.networks.length === 0 || TABLES.every((table) => listed.includes(table));
    this.#rules = { written: isLoaded ? written : "", listed };
  }

  async #connect(network: Plan["networks"][number], facts: Facts): Promise<void> {
    const { plan } = this, { name, nat } = network, device = UPLINK_PREFIX + name;
    await this.#batch("ip", deviceCommands(network, plan, facts, this.#tracking === "br_netfilter"));
    if (network.driver !== "overlay" || foreignDevice(network, facts)) return;
    if (plan.hosts[plan.self]) {
      const entries = JSON.parse(await output(TOOLS.bridge, "-json", "fdb", "show", "dev", device));
      await this.#batch("bridge", floodCommands(device, plan, entries));
    }
    const routesIpv6 = nat && await enableForwarding(network);
    const server = this.#servers.getOrInsertComputed(name, () => new Dnsmasq(`${this.directory}/${name}`));
    // Its sockets are bound to the bridge, which may have been replaced.
    if (!facts.links.some((link) => isOurs(link) && link.ifname === bridgeOf(name))) {
      await server[Symbol.asyncDispose]();
    }
    await server.serve(dnsmasqConfig(network, plan.ports, routesIpv6));
  }

  /** Returns whether there was anything to do. */
  async #batch(tool: "ip" | "bridge", lines: readonly string[]): Promise<boolean> {
    if (lines.length === 0) return false;
    await Deno.writeTextFile(`${this.directory}/batch`, lines.join("\n") + "\n", { mode: 0o600 });
    await output(TOOLS[tool], "-batch", `${this.directory}/batch`);
    return true;
  }
}

function works(run: Promise<string>): Promise<boolean> {
  return run.then(() => true, () => false);
}

/** Whether the kernel has what a rule of the bridge family needs. */
function supports(rule: string): Promise<boolean> {
  const table = "bridge virtxd-test";
  return works(
    output(TOOLS.nft, "--check", `add table ${table}; add chain ${table} c; add rule ${table} c ${rule}`),
  );
}

async function findTracking(): Promise<Tracking> {
  if (await supports("ct state new")) return "bridge";
  if (await works(output(TOOLS.sysctl, "net.bridge.bridge-nf-call-iptables"))) return "br_netfilter";
  throw new VirtxError("conflict", "firewall groups need the kernel module nf_conntrack_bridge");
}

/** Adds what running guests still need of the old plan, and what virtxd does not know at the moment. */
function completed(plan: Plan, old: Plan, { links }: Facts): Plan {
  const devices = new Set(links.map(({ ifname }) => ifname));
  const key = ({ network, mac }: Port): string => `${network} ${mac}`;
  const wanted = new Set(plan.ports.map(key));
  const kept = old.ports.filter((port) =>
    !wanted.has(key(port)) && devices.has(tapOf(port.network, port.mac))
  );
  const lacking = <T extends { name: string }>(
    now: readonly T[],
    before: readonly T[],
    names: string[],
  ): T[] => before.filter(({ name }) => names.includes(name) && now.every((one) => one.name !== name));
  const hosts = Object.keys({ ...plan.isPartial && old.hosts, ...plan.hosts }).sort();
  return {
    ...plan,
    hosts: Object.fromEntries(hosts.map((host) => [host, plan.hosts[host] ?? old.hosts[host] ?? null])),
    networks: [
      ...plan.networks.map((network) => {
        const before = plan.isPartial && old.networks.find(({ id }) => id === network.id);
        return before ? { ...network, names: [...new Map([...before.names, ...network.names])] } : network;
      }),
      ...lacking(plan.networks, old.networks, kept.map(({ network }) => network)),
    ],
    groups: [...plan.groups, ...lacking(plan.groups, old.groups, kept.flatMap(({ groups }) => groups))],
    ports: [...plan.ports, ...kept.map((port) => ({ ...port, isNew: false }))],
  };
}
