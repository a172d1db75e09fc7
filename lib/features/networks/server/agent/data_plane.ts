// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../../../../model/error.ts";
import { bridgeOf } from "../../../../model/network.ts";
import { isSameData } from "../../../../std/json.ts";
import { hasRouter } from "../../model/addresses.ts";
import { addressesOf, type Facts, factsByNetwork, foreignDevice, linkNamed, misfit } from "../facts.ts";
import { HostDevices, type Neighbour } from "../host_devices.ts";
import {
  activeNetworks,
  type AgentNotes,
  EMPTY_PLAN,
  type NetworkProblems,
  type Plan,
  UPLINK_PREFIX,
} from "../plan.ts";
import { output, TOOLS } from "../tools.ts";
import { completed } from "./completed_plan.ts";
import { deviceCommands, floodCommands, neighbourCommands, removals } from "./devices.ts";
import { Dnsmasq, dnsmasqConfig, whyNoDns } from "./dnsmasq.ts";
import { enableForwarding, endForwarding } from "./forwarding.ts";
import { TransitLimits } from "./transit_limits.ts";
import { Tables } from "./tables.ts";
import { Connections } from "./connections.ts";

/** Without a notification, only a VXLAN device's destinations can drift. Few repairs look for that. */
const FULL_REPAIR_EVERY = 6;

type Network = Plan["networks"][number];

/** What the networks share while one plan is applied. Each part is read at most once, when needed. */
interface Pass {
  readonly tables: Map<"vxlan" | "static", ReadonlyMap<string, readonly Neighbour[]>>;
  /** Whether the hosts, or the VXLAN devices' destinations, may have changed. */
  readonly checksFlooding: boolean;
  routesIpv6?: Promise<boolean>;
  isDnsPortFree?: boolean;
}

/** Makes the kernel and dnsmasq follow a plan. Calls must not overlap. Devices and rules outlive it. */
export class DataPlane implements AsyncDisposable {
  readonly devices: HostDevices = new HostDevices();
  readonly tables: Tables;
  readonly connections: Connections;
  readonly #transit = new TransitLimits();
  readonly #servers = new Map<string, Dnsmasq>();
  /** The networks that work, with what they were set up from. */
  #working = new Map<string, { readonly network: Network; readonly ports: string }>();
  #shared = { epoch: 0, settings: "" };
  #repairs = 0;
  /** What the rules in force were made from. */
  #source: { readonly wanted: Plan; readonly facts: Facts } | undefined;
  #repaired: AgentNotes["repaired"];

  /** @param plan the one that was applied last */
  constructor(
    private readonly paths: Readonly<Record<"run" | "dnsmasq", string>>,
    private readonly log: (line: string) => void,
    public plan: Plan = EMPTY_PLAN,
  ) {
    this.tables = new Tables(`${paths.run}/rules.nft`, (what) => this.#noteRepair(what));
    this.connections = new Connections(this.tables);
  }

  get notes(): AgentNotes {
    return {
      ...this.tables.hostFirewall,
      repaired: this.#repaired,
      staleConnections: this.connections.failure ?? "",
    };
  }

  /** Puts a plan's rules in force, also for open UDP flows. @throws VirtxError */
  async enforce(plan: Plan, facts: Facts): Promise<void> {
    const { repairs, changesSeen } = this.tables;
    await this.tables.enforce(plan, facts);
    await this.#transit.follow({
      wasRepaired: this.tables.repairs > repairs,
      wasChanged: this.tables.changesSeen > changesSeen,
    });
    this.connections.follow(plan, addressesOf(facts));
  }

  /**
   * Changes whatever differs from the plan.
   * @param isRepair whether to look at the networks that have not changed, too
   * @throws VirtxError if the rules are not in force
   */
  async apply(wanted: Plan, isRepair: boolean): Promise<NetworkProblems> {
    const isFull = isRepair && (++this.#repairs % FULL_REPAIR_EVERY === 0 || !this.devices.isQuiet);
    let facts = this.devices.read(isFull);
    // At rest, only dnsmasq and the forwarding need a look.
    const isAtRest = wanted === this.#source?.wanted && facts === this.#source.facts &&
      !this.connections.failure;
    if (isAtRest && !this.tables.mayHaveDrifted) return await this.#connectAll(facts, isRepair);
    this.#source = undefined;
    const plan = completed(wanted, this.plan, facts);
    // A network that was deleted and created again shares only its name with the old one.
    const oldIds = new Map(this.plan.networks.map(({ name, id }) => [name, id]));
    const networks = plan.networks.filter(({ name, id }) => (oldIds.get(name) ?? id) === id);
    const served = new Set(plan.ports.map(({ network }) => network)).intersection(
      new Set(networks.map(({ name }) => name)),
    );
    for (const [name, server] of this.#servers) {
      if (served.has(name)) continue;
      await server.remove();
      this.#servers.delete(name);
    }
    // No device may exist without its rules.
    if (await this.#batch("ip", removals({ ...plan, networks }, facts))) facts = this.devices.read();
    if (plan.networks.length === 0) {
      await endForwarding(this.#transit, facts.links.map(({ ifname }) => ifname));
    }
    await this.enforce(plan, facts);
    this.plan = plan;
    this.#source = { wanted, facts };
    return await this.#connectAll(this.devices.read(), isRepair);
  }

  /** See {@link Dnsmasq.dropStaleLeases}. */
  async dropStaleLeases(): Promise<void> {
    for (const server of this.#servers.values()) await server.dropStaleLeases();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers.values()) await server.remove();
    this.tables[Symbol.dispose]();
    this.devices[Symbol.dispose]();
  }

  async #connectAll(all: Facts, isRepair: boolean): Promise<NetworkProblems> {
    const { plan } = this;
    const shared = {
      epoch: this.devices.epoch,
      settings: JSON.stringify([plan.self, plan.hosts, this.tables.tracking]),
    };
    const checksAll = !isSameData(shared, this.#shared);
    const before = shared.settings === this.#shared.settings ? this.#working : undefined;
    this.#shared = shared;
    this.#working = new Map();
    const factsOf = factsByNetwork(all);
    const portsOf = Map.groupBy(plan.ports, ({ network }) => network);
    const pass: Pass = { tables: new Map(), checksFlooding: checksAll };
    const problems: Record<string, string> = {};
    for (const network of plan.networks) {
      const { name, driver } = network;
      const state = {
        network,
        ports: portsOf.get(name)?.map(({ mac, index }) => `${mac} ${index}`).join() ?? "",
      };
      const old = before?.get(name);
      const isUnchanged = old?.ports === state.ports && (old.network === network || isSameData(old, state));
      let problem: string | undefined;
      // Nothing notifies of a dnsmasq that has ended, or of forwarding that was turned off.
      const isActive = portsOf.has(name) || network.published?.length;
      if (checksAll || !isUnchanged || isRepair && isActive) {
        const facts = factsOf(name);
        try {
          if (await this.#connect(network, facts, pass) && isUnchanged) {
            this.#noteRepair(`the devices of network "${name}"`);
          }
          problem = await this.#serve(network, facts, pass, portsOf.has(name));
        } catch (error) {
          problem = errorMessage(error);
        }
        const uplink = linkNamed(facts, network.uplink);
        if (uplink && !uplink.flags.includes(driver === "vlan" ? "LOWER_UP" : "UP")) {
          problem = `${network.uplink} is down`;
        }
        problem = misfit(network, facts, plan.hosts[plan.self] ?? "") ?? problem;
      }
      if (problem) problems[name] = problem;
      else this.#working.set(name, state);
    }
    return problems;
  }

  /** Sets up a network's devices, and returns whether that changed any. */
  async #connect(network: Network, facts: Facts, pass: Pass): Promise<boolean> {
    const { plan } = this;
    const commands = deviceCommands(network, plan, facts, this.tables.tracking === "br_netfilter");
    const isChanged = await this.#batch("ip", commands);
    if (network.driver !== "overlay" || foreignDevice(network, facts)) return isChanged;
    const isNew = (device: string): boolean =>
      commands.some((line) => line.startsWith(`link add name ${device} `));
    const entries = (table: "vxlan" | "static", device: string): readonly Neighbour[] =>
      isNew(device)
        ? []
        : pass.tables.getOrInsertComputed(table, () => this.devices.neighbours(table)).get(device) ?? [];
    const uplink = UPLINK_PREFIX + network.name;
    const floods = plan.hosts[plan.self] && (pass.checksFlooding || isNew(uplink))
      ? floodCommands(uplink, plan, entries("vxlan", uplink))
      : [];
    await this.#batch("bridge", floods);
    await this.#batch("ip", neighbourCommands(network, entries("static", bridgeOf(network.name))));
    return isChanged || floods.length > 0;
  }

  /** Provides an overlay's routing, DHCP and DNS as far as this host needs them. Returns a problem. */
  async #serve(network: Network, facts: Facts, pass: Pass, hasGuests: boolean): Promise<string | undefined> {
    const { name, driver, published = [] } = network;
    if (driver !== "overlay" || foreignDevice(network, facts)) return undefined;
    const isNew = !linkNamed(facts, bridgeOf(name));
    const routesIpv6 = hasRouter(network) && (hasGuests || published.length > 0) &&
      await (isNew ? enableForwarding([network], this.#transit) : pass.routesIpv6 ??= enableForwarding(
        activeNetworks(this.plan).filter((one) => hasRouter(one)),
        this.#transit,
      ));
    if (!hasGuests) {
      // A resolver that is in the way listens on all addresses, so one success stands for all networks.
      const problem = pass.isDnsPortFree ? undefined : whyNoDns(network);
      pass.isDnsPortFree = !problem;
      return problem;
    }
    const server = this.#servers.getOrInsertComputed(name, () => new Dnsmasq(this.paths.dnsmasq + name));
    // Its sockets are bound to the bridge that was replaced.
    if (isNew) await server[Symbol.asyncDispose]();
    await server.serve(dnsmasqConfig(network, this.plan.ports, routesIpv6));
    return undefined;
  }

  #noteRepair(what: string): void {
    this.#repaired = { at: Date.now(), what };
    this.log(`restored ${what}, which another program had changed`);
  }

  /** Returns whether there was anything to do. */
  async #batch(tool: "ip" | "bridge", lines: readonly string[]): Promise<boolean> {
    if (lines.length === 0) return false;
    await Deno.writeTextFile(`${this.paths.run}/batch`, lines.join("\n") + "\n", { mode: 0o600 });
    await output(TOOLS[tool], "-batch", `${this.paths.run}/batch`);
    return true;
  }
}
