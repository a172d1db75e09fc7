// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../cluster/cluster.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { tapOf, unfilteredNic } from "../../../domain_xml/managed_nics.ts";
import type { DomainSummary } from "../../../domain_xml/mod.ts";
import { showDomain } from "../../../domain_xml/show.ts";
import type { HostMonitor, LocalDomain } from "../../../host/monitor.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { type ErrorCode, type FieldIssue, orRefusal, VirtxError } from "../../../model/error.ts";
import { type Assignment, bridgeOf } from "../../../model/network.ts";
import { Subnet } from "../../../model/definition/subnet.ts";
import type { Vmdef } from "../../../model/vm.ts";
import type { Libc } from "../../../posix/libc.ts";
import type { ObjectStore } from "../../../registry/cluster_objects.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { NetworkObjects } from "./objects.ts";
import type { RecordedDefinition, Registry } from "../../../registry/registry.ts";
import { Coalescer } from "../../../std/coalescer.ts";
import { isSameData } from "../../../std/json.ts";
import { Job } from "../../../std/regularly.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { Network, NetworkStep } from "../schema/networks.ts";
import { Addresses, type Claim } from "./addresses.ts";
import { AgentClient } from "./agent_client.ts";
import { readFacts } from "./facts.ts";
import { hostPlan, type Tenant } from "./host_plan.ts";
import { managedNic, managedNicsIn } from "../../../host/nics.ts";
import { onHost } from "./plan.ts";
import { fixedIndex, subnetsOf } from "../model/addresses.ts";

const LOOK_MS = 15_000, GATHER_MS = 500;
/** How long a migrated guest's TCP connections are picked up in mid-stream. */
const ARRIVAL_MS = 15 * 60_000;
/** How long a NIC that is being plugged in counts before the monitor shows it. */
const PLUG_MS = 60_000;

export interface HostNetworksOptions extends NetworkObjects {
  readonly store: ObjectStore;
  readonly libc: Pick<Libc, "findKernelFile">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domain" | "domains" | "hasBridge">;
  readonly inventory: Inventory;
  readonly cluster: Pick<Cluster, "member">;
  /** Whether the inventory may lack hosts or VMs. */
  readonly isUnsure: () => boolean;
  readonly registry: Pick<Registry, "everywhere">;
  /** The definitions of other hosts that may have an ID, or whose VM is wanted. See DefinitionIndex. */
  readonly search: (id: string, isVm?: (uuid: string) => boolean) => AsyncIterable<RecordedDefinition>;
  readonly storage: Pick<Storage, "refusal">;
  readonly testRoot: string | undefined;
  readonly health: Health;
  readonly log: Logger;
}

/** Claims addresses for this host's VMs, and keeps the agent's plan current. */
export class HostNetworks implements AsyncDisposable {
  readonly addresses: Addresses;
  readonly #o: HostNetworksOptions;
  readonly #agent: AgentClient;
  readonly #held = new DisposableStack();
  readonly #pushes = new Coalescer<void>(() => this.#push());
  readonly #nics = new WeakMap<DomainSummary, readonly ManagedNic[]>();
  /** NICs that a guest is about to have here, whatever its definition says. */
  readonly #expected = new Map<string, Tenant & { until: number }>();
  /** For each network of the last plan; empty if it works. */
  #problems: ReadonlyMap<string, string> = new Map();

  constructor(options: HostNetworksOptions) {
    const { inventory, registry, storage, log } = this.#o = options;
    this.#agent = new AgentClient(options.testRoot);
    this.addresses = new Addresses(
      options.store,
      async (vm) => !inventory.vm(vm) && !options.isUnsure() && (await registry.everywhere(vm)).length === 0,
      () => [...inventory.hosts()].flatMap(({ uuid }) => options.cluster.member(uuid)?.peer.address ?? []),
      (vm) => inventory.vm(vm)?.name,
    );
    const onFailure = (error: unknown): void => logPeriodicFailure(log, "cannot update the networks", error);
    const job = (task: () => unknown, everyMs: number): Job =>
      this.#held.use(new Job(task, { everyMs, onFailure }));
    const onStorage = (task: () => Promise<void>) => async (): Promise<unknown> =>
      await storage.refusal({ atGlance: true }) ?? await task();
    // Separate jobs, so that members and tags are followed while the storage hangs.
    const push = job(() => orRefusal(this.#pushes.run()), LOOK_MS).runIn(0);
    const claim = job(onStorage(() => this.#claimAll().then(() => void push.run())), LOOK_MS).runIn(0);
    job(onStorage(() => this.addresses.read(true)), LOOK_MS);
    const members = new Map<string, string | undefined>();
    this.#held.use(inventory.watch({
      vm(_, entry) {
        claim.runIn(GATHER_MS);
        if (entry?.host === options.monitor.uuid) push.runIn(GATHER_MS);
      },
      host(uuid, entry) {
        const address = entry && options.cluster.member(uuid)?.peer.address;
        if (members.get(uuid) !== address) push.runIn(GATHER_MS);
        members.set(uuid, address);
      },
    }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#held.dispose();
    await this.#pushes.idle();
    this.#agent[Symbol.dispose]();
  }

  /** Does this host's part of what one host asks of all. */
  async step(request: NetworkStep): Promise<unknown> {
    if (request.step === "facts") {
      const { links, routes } = await readFacts();
      return { routes, links: links.filter(({ linkinfo }) => linkinfo?.info_kind !== "tun") };
    }
    if (request.step === "sync" || request.step === "listen") await this.#sync();
    return request.step === "sync"
      ? { problem: this.#problems.get(request.network ?? "") ?? "" }
      : await this.#agent.probe(request);
  }

  /** Why a network does not work here. A VM that is here already may start as long as there is a bridge. */
  async whyNot(name: string, vm: string = ""): Promise<string | undefined> {
    const { networks, monitor } = this.#o;
    const network = networks.cached.get(name) ?? await networks.of(name);
    if (!network) return "the cluster has no such network";
    if (!onHost(network, this.#hostName)) return "it has no uplink on this host";
    if (this.#problems.get(name) !== "") await orRefusal(this.#pushes.run());
    if (monitor.domain(vm) && monitor.hasBridge(bridgeOf(name))) return undefined;
    return this.#problems.get(name) || undefined;
  }

  /** Why a VM cannot get the new or changed managed NICs of a definition. */
  async obstacles(vm: string, def: Vmdef, old?: Vmdef): Promise<(FieldIssue & { code: ErrorCode })[]> {
    await this.#read();
    const nicsOf = (def?: Vmdef) => def?.nets.map((_, at) => managedNic(def, at)) ?? [];
    const nics = nicsOf(def), had = nicsOf(old), obstacles = [];
    for (const [at, nic] of nics.entries()) {
      if (!nic || had.some((one) => isSameData(one, nic))) continue;
      const check = async (): Promise<void> => {
        const network = this.#require(nic), { ip } = nic;
        if (ip && def.nets[at]?.ip) fixedIndex(network, ip);
        if (ip && nics.slice(0, at).some((one) => one?.ip === ip && one.network === nic.network)) {
          throw new VirtxError("invalid", `two NICs cannot both have ${ip}`);
        }
        if (network.subnet) await this.addresses.choose(network, vm, nic);
      };
      const error = await orRefusal(check());
      if (error) obstacles.push({ code: error.code, field: `vmdef.nets[${at}]`, message: error.message });
    }
    return obstacles;
  }

  /** Puts addresses and rules in force for a guest that starts, or gets NICs, with this definition. */
  async admit(uuid: string, xml: string, { isDryRun }: Mode = {}): Promise<void> {
    const stray = unfilteredNic(xml), nics = managedNicsIn(xml);
    if (stray) {
      const why = `another tool put NIC ${stray.mac} on ${stray.name}, so no rules would apply to it`;
      throw new VirtxError("conflict", `${why}; remove it, and add it with virtx vm update`);
    }
    // A start does not otherwise need the storage, if the disks are local.
    if (await this.#o.storage.refusal({ atGlance: true }) === undefined) await this.#read();
    for (const nic of nics) {
      const network = this.#require(nic);
      if (!network.subnet) continue;
      if (!isDryRun) {
        await this.#release(
          network,
          this.addresses.of(network).filter(({ vm }) => vm === uuid),
          nics,
        );
      }
      await this.addresses[isDryRun ? "choose" : "claim"](network, uuid, this.#wish(nic));
    }
    if (isDryRun) return;
    const { custom } = showDomain(uuid, xml).def;
    const isNew = nics.some((nic) => this.#isPlugged(nic)) && (this.#expected.get(uuid)?.isNew ?? false);
    await this.#expect({ uuid, nics, custom, isNew });
  }

  /** The same for a guest that migrates here. It has its addresses already. */
  async receive(uuid: string, nics: readonly ManagedNic[]): Promise<void> {
    const vm = this.#o.inventory.vm(uuid);
    if (!vm) throw new VirtxError("unavailable", "this host does not know the VM's tags yet; try again");
    await this.#read();
    for (const nic of nics) this.#require(nic);
    await this.#expect({ uuid, nics, custom: vm.custom, isNew: true });
  }

  /** The addresses of a VM's NICs. */
  assignments(vm: string): readonly Assignment[] {
    return [...this.#o.networks.cached.values()].flatMap((network) =>
      this.addresses.of(network).filter((claim) => claim.vm === vm).map(({ mac, index }) => ({
        mac,
        addresses: subnetsOf(network).map((subnet) => `${subnet.at(index)}/${subnet.prefix}`),
        hasDhcp: network.driver === "overlay",
        gateways: network.gateways,
        dns: network.dns,
        mtu: network.mtu,
      }))
    );
  }

  get #hostName(): string {
    return this.#o.inventory.host(this.#o.monitor.uuid)?.def.name ?? "";
  }

  #require({ network: name, firewall }: ManagedNic): Network {
    const network = this.#o.networks.cached.get(name);
    if (!network) {
      throw new VirtxError(
        "invalid",
        `there is no managed network "${name}" (virtx network list); for a bridge, use bridge=${name}`,
      );
    }
    // Its tags may be this VM's.
    const { gap } = this.#o.firewalls;
    if (gap) {
      throw new VirtxError("conflict", `a firewall group cannot be read: ${gap}; see virtx problem list`);
    }
    for (const group of firewall.length > 0 ? new Set(firewall).difference(this.#o.firewalls.cached) : []) {
      throw new VirtxError("invalid", `there is no firewall group "${group}"; see virtx firewall list`);
    }
    return network;
  }

  #isPlugged({ network, mac }: Pick<ManagedNic, "network" | "mac">): boolean {
    return this.#o.libc.findKernelFile(`/sys/class/net/${tapOf(network, mac)}/ifindex`) !== undefined;
  }

  /** A running guest keeps its address until its next start. */
  #wish(nic: ManagedNic): ManagedNic {
    return nic.ip && this.#isPlugged(nic) ? { ...nic, ip: undefined } : nic;
  }

  #nicsOf({ summary, xml }: LocalDomain): readonly ManagedNic[] {
    return this.#nics.getOrInsertComputed(summary, () => managedNicsIn(xml));
  }

  async #expect(tenant: Tenant): Promise<void> {
    this.#expected.set(tenant.uuid, {
      ...tenant,
      until: performance.now() + (tenant.isNew ? ARRIVAL_MS : PLUG_MS),
    });
    await this.#pushes.run();
  }

  async #read(): Promise<void> {
    const { networks, firewalls } = this.#o, skip = (): undefined => undefined;
    await Promise.all([networks.all(skip), firewalls.all(skip), this.addresses.read()]);
  }

  async #sync(): Promise<void> {
    await this.#read();
    await this.#pushes.run();
  }

  /** Follows the definitions, whoever has changed them. */
  async #claimAll(): Promise<void> {
    const { monitor, inventory, networks, log } = this.#o;
    await this.addresses.read();
    if (this.#o.isUnsure()) return; // other hosts may have taken these VMs over
    for (const network of networks.cached.values().filter(({ subnet }) => subnet !== "")) {
      const claims = Map.groupBy(this.addresses.of(network), ({ vm }) => vm), v4 = new Subnet(network.subnet);
      for (const { uuid } of [...inventory.vmsOf(monitor.uuid)]) {
        const domain = monitor.domain(uuid), own = claims.get(uuid) ?? [];
        if (!domain?.xml || domain.flaw || domain.arriving) continue;
        const nics = this.#nicsOf(domain).filter((nic) => nic.network === network.name);
        const expected = this.#expected.get(uuid);
        await this.#release(network, own, [...nics, ...expected && !expected.isNew ? expected.nics : []]);
        for (const nic of nics) {
          if (own.some(({ mac, index }) => mac === nic.mac && (!nic.ip || v4.at(index) === nic.ip))) continue;
          // Its start reports a refusal.
          const error = await orRefusal(this.addresses.claim(network, uuid, this.#wish(nic)));
          if (error) log.debug("cannot claim an address", { vm: uuid, reason: error.message });
        }
      }
    }
  }

  /** Frees those of a VM's addresses that neither these NICs nor its guest have. */
  async #release(network: Network, claims: readonly Claim[], nics: readonly ManagedNic[]): Promise<void> {
    for (const claim of claims) {
      const isUsed = nics.some((nic) => nic.mac === claim.mac && nic.network === network.name) ||
        this.#isPlugged({ network: network.name, mac: claim.mac });
      if (!isUsed) await this.addresses.release(network, claim);
    }
  }

  #tenants(): readonly Tenant[] {
    const { monitor } = this.#o, now = performance.now();
    for (const [uuid, expected] of this.#expected) {
      if (monitor.domain(uuid)?.arriving) expected.until = now + ARRIVAL_MS;
      if (now > expected.until) this.#expected.delete(uuid);
    }
    const defined = [...monitor.domains()].flatMap((domain) => {
      const { uuid, summary: { custom }, arriving } = domain, expected = this.#expected.get(uuid);
      // The metadata of an arriving guest is that of its start, and may be outdated.
      if (arriving && expected) return [];
      return [{ uuid, custom, nics: this.#nicsOf(domain), isNew: expected?.isNew ?? arriving }];
    });
    return [...this.#expected.values(), ...defined];
  }

  async #push(): Promise<void> {
    const { monitor: { uuid: self }, inventory, cluster, networks, firewalls, health, log } = this.#o;
    const plan = hostPlan({
      self,
      hosts: Object.fromEntries(
        Array.from(inventory.hosts(), ({ uuid }) => [uuid, cluster.member(uuid)?.peer.address ?? null]),
      ),
      isPartial: this.#o.isUnsure(),
      networks: [...networks.cached.values()].flatMap((network) => onHost(network, this.#hostName) ?? []),
      firewalls: [...firewalls.cached.values()],
      tenants: this.#tenants(),
      claimsOf: (network) => this.addresses.of(network),
      nameOf: (vm) => inventory.vm(vm)?.name,
    });
    const outcome = await orRefusal(this.#agent.apply(plan).then((told) => new Map(Object.entries(told))));
    const before = this.#problems;
    this.#problems = new Map(plan.networks.map(({ name, isolated }) => {
      const checked = isolated.includes(self)
        ? "it reached no other host in the last virtx network check"
        : "";
      return [name, outcome instanceof VirtxError ? outcome.message : outcome.get(name) ?? checked];
    }));
    for (const name of new Set([...before.keys(), ...this.#problems.keys()])) {
      const problem = this.#problems.get(name), subject = `object:networks/${name}` as const;
      const reason = `network "${name}" does not work on ${this.#hostName}: ${problem}`;
      if (!problem) health.clear(subject);
      else if (health.report(subject, { code: "network_failed", subject, reason })) {
        log.warn("a network needs attention", { reason });
      }
    }
    if (outcome instanceof VirtxError) throw outcome;
  }
}
