// SPDX-License-Identifier: GPL-2.0-or-later
import type { NetworkPermissions } from "../../../api/pipeline/feature_ports.ts";
import { unlessDefect } from "../../../diagnostics/defect.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import type { MessageLike } from "../../../model/message.ts";
import { type Assignment, networkOf, type Weakening } from "../../../model/network.ts";
import { type CustomField, tagsIn, type Vmdef } from "../../../model/vm.ts";
import type { ManagedNetworks } from "../../../vm/interfaces/hooks.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import { inBackground } from "../../../std/background.ts";
import type { Administration } from "./administration.ts";
import type { FirewallObjects } from "./protection.ts";
import type { AskHosts } from "./rollout.ts";
import type { VmFirewall } from "../schema/reports.ts";
import { agentPaths } from "../../../model/network_agent.ts";
import type { HostNetworks } from "./host_networks.ts";
import type { HostNetworksOptions, NetworkObjects } from "./options.ts";
import { managedNic, managedNicsIn } from "../../../host/nics.ts";
import type { User } from "../../../model/access/principal.ts";
import { mayUseNetwork } from "../../../model/access/network_grant.ts";

/** The way into managed networks. Their code is only loaded on hosts of a cluster that has one. */
export class Networks implements ManagedNetworks, NetworkPermissions, AsyncDisposable {
  #host: Promise<HostNetworks> | undefined;

  constructor(private readonly o: HostNetworksOptions) {}

  get objects(): NetworkObjects {
    return this.o;
  }

  /** Begins to follow the networks if there are any. @param isStart also if the agent may have old ones */
  wake(isStart: boolean = false): void {
    const { testRoot, log } = this.o;
    if (this.#host || this.#isUnused && !(isStart && exists(agentPaths(testRoot).socket))) return;
    inBackground(this.host().catch(unlessDefect(log, "cannot follow the networks")));
  }

  /** Groups count too: without a network, they filter none of the VMs that have their tags. */
  get #isUnused(): boolean {
    return this.o.networks.cached.size === 0 && this.o.firewalls.cached.size === 0;
  }

  /** What this host enforces for a VM. It lists no NICs in a cluster without networks and groups. */
  async firewallOf(vm: string): Promise<VmFirewall> {
    return !this.#host && this.#isUnused ? { nics: [], log: [] } : await (await this.host()).firewallOf(vm);
  }

  host(): Promise<HostNetworks> {
    return this.#host ??= import("./host_networks.ts").then(({ HostNetworks }) => new HostNetworks(this.o));
  }

  async administration(ask: AskHosts): Promise<Administration> {
    const { Administration } = await import("./administration.ts");
    return new Administration(this.o, (await this.host()).addresses, ask);
  }

  /** See {@link HostNetworks.obstacles}. */
  async obstacles(
    vm: string,
    def: Vmdef,
    old?: Vmdef,
    isRecovery?: boolean,
  ): ReturnType<HostNetworks["obstacles"]> {
    return def.nets.some(networkOf) ? await (await this.host()).obstacles(vm, def, old, isRecovery) : [];
  }

  async droppedAddresses(def: Vmdef): Promise<readonly string[]> {
    const nic = managedNic(def, 0);
    return nic?.guest_ips ? (await this.host()).claims.warnings(nic) : [];
  }

  /** See {@link HostNetworks.admit}. @param cannot how an error begins */
  async admit(vm: string, xml: string, cannot: MessageLike, mode?: Mode): Promise<void> {
    if (managedNicsIn(xml).length === 0) return;
    await (await this.host()).admit(vm, xml, mode).catch((error) => {
      throw VirtxError.wrap(error, cannot);
    });
  }

  async whyNot(network: string, vm?: string): Promise<string | undefined> {
    return await (await this.host()).whyNot(network, vm);
  }

  async receive(vm: string, nics: readonly ManagedNic[]): Promise<void> {
    await (await this.host()).receive(vm, nics);
  }

  async usableBy(user: User): Promise<readonly string[]> {
    const all = await this.o.networks.all(() => undefined);
    return [...all.values()].filter(({ name, users }) => mayUseNetwork(user, name, users)).map(({ name }) =>
      name
    ).sort();
  }

  async visibleTo(user: User): Promise<ReadonlySet<string>> {
    return await (await import("./visibility.ts")).visibleTo(user, this.o);
  }

  /** The registered definitions that have a NIC on a network. */
  definitionsOn(network: string): ReturnType<HostNetworksOptions["search"]> {
    return this.o.search(`network ${network}`);
  }

  localDomains(): ReturnType<HostNetworksOptions["monitor"]["domains"]> {
    return this.o.monitor.domains();
  }

  async firewallsByTag(tags: readonly CustomField[]): Promise<ReadonlyMap<string, string>> {
    const { originsOf } = await import("./membership.ts");
    const groups = await this.o.firewalls.all(() => undefined);
    return originsOf([], undefined, tagsIn(tags), [...groups.values()]);
  }

  async namingTeam(team: string): Promise<readonly string[]> {
    const all = await this.o.networks.all(() => undefined);
    return [...all.values()].filter(({ users }) => users.includes(`team:${team}`)).map(({ name }) => name)
      .sort();
  }

  async dropTeam(network: string, team: string): Promise<void> {
    await this.o.networks.change(
      network,
      (now) => now && { ...now, users: now.users.filter((user) => user !== `team:${team}`) },
    );
  }

  async hasFirewall(group: string): Promise<boolean> {
    return await this.o.firewalls.find(group) !== undefined;
  }

  async permissionsOf(name: string): ReturnType<NetworkPermissions["permissionsOf"]> {
    const network = await this.o.networks.of(name);
    if (!network) return undefined;
    const { guestIndex, isInRange } = await import("../model/addresses.ts");
    return {
      users: network.users,
      assigns: (address) => guestIndex(network, address) !== undefined,
      allowsAddress: (address) => !network.range || isInRange(network, address),
    };
  }

  async protectionOf(def: Vmdef): Promise<unknown> {
    if (!def.nets.some(networkOf)) return undefined;
    return (await import("./protection.ts")).protectionOf(def, await this.#objectsFor(def));
  }

  /** It reads only new groups, as a start does. Changes to the others are pushed to all hosts. */
  async groupTags(): Promise<ReadonlySet<string>> {
    const { firewalls } = this.o;
    await firewalls.stored.readNew([]);
    return new Set(firewalls.cached.values().flatMap(({ tags }) => tags));
  }

  async weakenings(protection: unknown, def: Vmdef): Promise<readonly Weakening[]> {
    if (protection === undefined) return [];
    return (await import("./protection.ts")).weakenings(protection, def, await this.#objectsFor(def));
  }

  /** The cached objects are those that this host enforces. A new host may not have read them yet. */
  async #objectsFor({ nets }: Vmdef): Promise<FirewallObjects> {
    const { networks, firewalls, sets } = this.o;
    if (nets.map(networkOf).some((name) => name && !networks.cached.has(name))) {
      await Promise.all([networks, firewalls, sets].map((objects) => objects.all(() => undefined)));
    }
    return { networks: networks.cached, groups: firewalls.cached, sets: sets.cached };
  }

  async assignments(vm: string): Promise<readonly Assignment[]> {
    return (await this.#host)?.assignments(vm) ?? [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (await this.#host)?.[Symbol.asyncDispose]();
  }
}

/** As existsSync of node:fs, which would take 10 ms of each start to load. */
function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}
