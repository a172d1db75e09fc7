// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { Fault } from "../../../diagnostics/health.ts";
import { tapOf, unfilteredNics } from "../../../domain_xml/managed_nics.ts";
import type { DomainSummary } from "../../../domain_xml/mod.ts";
import { showDomain } from "../../../domain_xml/show.ts";
import type { LocalDomain } from "../../../host/monitor.ts";
import { acceptedBridges } from "../../../model/definition/unfiltered_nics.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { type ErrorCode, type FieldIssue, fieldIssue, orRefusal, VirtxError } from "../../../model/error.ts";
import { type Assignment, bridgeOf, networkOf } from "../../../model/network.ts";
import { tagsIn, type Vmdef } from "../../../model/vm.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import { isWildcard, type Listener, listenersOverlap, listenerText } from "../model/forwards.ts";
import { peersOf } from "../model/rules.ts";
import type { NicState, VmFirewall } from "../schema/reports.ts";
import { GuestNics } from "./guest_nics.ts";
import { blockade, HostFaults } from "./host_faults.ts";
import { exposedListeners } from "./host_services.ts";
import type { TaggedGroup } from "./membership.ts";
import { nicStates, vmFirewall } from "./nic_states.ts";
import { Coalescer } from "../../../std/coalescer.ts";
import { isSameData } from "../../../std/json.ts";
import { Job } from "../../../std/regularly.ts";
import type { AddressSet, Forward, Network, NetworkStep } from "../schema/networks.ts";
import { Addresses } from "./addresses.ts";
import { AgentClient } from "./agent_client.ts";
import { readFacts } from "./host_devices.ts";
import { hostPlan, type Tenant } from "./host_plan.ts";
import { managedNic, managedNicsIn } from "../../../host/nics.ts";
import { EMPTY_PLAN, type Enforced, onHost, type Plan } from "./plan.ts";
import { fixedIndex, subnetsOf } from "../model/addresses.ts";
import { joined, messageAt, type MessageLike, msg } from "../../../model/message.ts";
import { isActive } from "../../../host/local_domains.ts";
import { hostFirewallName, hostFirewallRemedy } from "./host_firewall.ts";
import { addressesOf } from "./facts.ts";
import type { HostNetworksOptions } from "./options.ts";
import { LocalClaims } from "./local_claims.ts";
import { readNeededObjects } from "./needed_objects.ts";
import type { Hindrance } from "../../../api/pipeline/feature_ports.ts";

const LOOK_MS = 15_000, GATHER_MS = 500;
/** How long a migrated guest's TCP connections are picked up in mid-stream. */
const ARRIVAL_MS = 15 * 60_000;
/** How long a NIC that is being plugged in counts before the monitor shows it. */
const PLUG_MS = 60_000;
/** By then, the host of a changed VM has usually recorded its addresses and groups. */
const CLAIMED_MS = 2_000;
/** How long repaired drift stays in the problem list. */
const REPAIRED_MS = 3_600_000;

/** Claims addresses for this host's VMs, and keeps the agent's plan current. */
export class HostNetworks implements AsyncDisposable {
  readonly addresses: Addresses;
  readonly claims: LocalClaims;
  readonly #o: HostNetworksOptions;
  readonly #agent: AgentClient;
  readonly #guests: GuestNics;
  readonly #faults: HostFaults;
  readonly #held = new DisposableStack();
  readonly #pushes = new Coalescer<void>(() => this.#push());
  readonly #nics = new WeakMap<DomainSummary, readonly ManagedNic[]>();
  /** NICs that a guest is about to have here, whatever its definition says. */
  readonly #expected = new Map<string, Tenant & { until: number }>();
  /** For each network of the last plan; empty if it works. */
  #problems: ReadonlyMap<string, MessageLike> = new Map();

  /** The names of the port forwards that the agent has confirmed. */
  #forwarded: readonly string[] = [];
  /** Whether the last plan depends on the VMs of other hosts. */
  #followsOthers = false;

  constructor(options: HostNetworksOptions) {
    const { inventory, registry, storage, log } = this.#o = options;
    this.#agent = new AgentClient(options.testRoot);
    this.#guests = new GuestNics(
      options.hypervisor,
      options.monitor,
      (vm) => this.#expected.get(vm)?.nics ?? [],
    );
    this.#faults = new HostFaults(options.health, log);
    this.addresses = new Addresses(
      options.store,
      async (vm) =>
        !inventory.vm(vm) && !options.isUnsure() && (await registry.everywhere(vm)).length === 0 &&
        !await options.remoteVms.of(vm),
      () => [...inventory.hosts()].flatMap(({ uuid }) => options.cluster.member(uuid)?.peer.address ?? []),
      (vm) => inventory.vm(vm)?.name ?? options.remoteVms.cached.get(vm)?.name,
    );
    this.claims = new LocalClaims(options, this.addresses, (nic) => this.#isPlugged(nic));
    const onFailure = (error: unknown): void => logPeriodicFailure(log, "cannot update the networks", error);
    const job = (task: () => unknown, everyMs: number): Job =>
      this.#held.use(new Job(task, { everyMs, onFailure }));
    const onStorage = (task: () => Promise<void>) => async (): Promise<unknown> =>
      await storage.refusal({ atGlance: true }) ?? await task();
    // Separate jobs, so that members and tags are followed while the storage hangs.
    const push = job(() => orRefusal(this.#pushes.run()), LOOK_MS).runIn(0);
    const claim = job(onStorage(() => this.#claimAll().then(() => void push.run())), LOOK_MS).runIn(0);
    job(onStorage(() => this.addresses.read(true)), LOOK_MS);
    let changed = 0;
    const reread: Job = this.#held.use(
      new Job(() => {
        claim.run();
        if (performance.now() - changed < CLAIMED_MS / 2) reread.runIn(CLAIMED_MS);
      }, {}),
    );
    const members = new Map<string, string | undefined>();
    this.#held.use(inventory.watch({
      vm: (_, entry) => {
        changed = performance.now();
        claim.runIn(GATHER_MS);
        if (this.#followsOthers) reread.runIn(CLAIMED_MS);
        if (this.#followsOthers || !entry || entry.host === options.monitor.uuid) push.runIn(GATHER_MS);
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
      const { links, routes } = readFacts();
      return { routes, links: links.filter(({ linkinfo }) => linkinfo?.info_kind !== "tun") };
    }
    if (request.step === "listeners") {
      const networks = [...this.#o.networks.cached.values()];
      return {
        listeners: [
          ...this.#ownListeners,
          ...exposedListeners("tcp", networks),
          ...exposedListeners("udp", networks),
        ],
        forwards: this.#forwarded,
        addresses: addressesOf(readFacts()),
      };
    }
    if (request.step === "enforced") return await this.#inspect(request);
    if (request.step === "nics") {
      // A group that was just taken off a NIC must not count as in use.
      if (!request.tags) await orRefusal(this.#pushes.run());
      const { nics, enforced } = await this.#inspect(request);
      const isWanted = ({ network, groups }: NicState): boolean =>
        network === request.network || groups.some(({ name }) => name === request.group);
      return { nics: nics.filter(isWanted), counters: enforced?.counters ?? {} };
    }
    if (request.step === "blocked" || request.step === "disconnect") {
      await this.#sync();
      if (this.#problems.size === 0) return { items: [], total: 0, unattributed: 0 };
    }
    if (request.step === "sync" || request.step === "listen") await this.#sync();
    if (request.step !== "sync") return await this.#agent.probe(request);
    const network = this.#o.networks.cached.get(request.network ?? "");
    const blocked = network && onHost(network, this.#hostName) && blockade(this.#agent.notes, network);
    const { networks, firewalls, sets, forwards } = this.#o;
    return {
      rejected: networks.flaw ?? firewalls.stored.flaw ?? sets.flaw ?? forwards.flaw ??
        (this.#forwarded.length > 0 && this.#agent.notes?.staleConnections || undefined),
      problem: String(this.#problems.get(request.network ?? "") ?? ""),
      blocked: blocked && `${blocked}; ${this.#firewallRemedy}`,
    };
  }

  /** What is in force for one of this host's VMs. */
  async firewallOf(vm: string): Promise<VmFirewall> {
    const { nics, enforced } = await this.#inspect({ vm });
    return vmFirewall(nics, enforced, this.#o.firewalls.cached);
  }

  /** How this host's own firewall is in the way of a network, which may be an overlay yet to be created. */
  async hindrance(name: string, { isDryRun }: Mode): Promise<Hindrance | undefined> {
    const network = await this.#o.networks.of(name);
    const tables = !network || network.driver === "overlay" ? await this.#agent.dhcpBlockers(!isDryRun) : [];
    if (tables.length > 0) {
      const what = `${hostFirewallName(tables)} drops guests' DHCP requests`;
      return { dropsDhcp: true, message: `on ${this.#hostName}, ${what}; ${hostFirewallRemedy(tables)}` };
    }
    if (!network || !blockade(this.#agent.notes, network)) return undefined;
    await orRefusal(this.#pushes.run()); // it may just have been opened
    const blocked = blockade(this.#agent.notes, network);
    return blocked
      ? { dropsDhcp: false, message: `on ${this.#hostName}, ${blocked}; ${this.#firewallRemedy}` }
      : undefined;
  }

  get #firewallRemedy(): string {
    return hostFirewallRemedy(this.#agent.notes?.blockers ?? []);
  }

  /** Why a network does not work here. A VM that is here already may start as long as there is a bridge. */
  async whyNot(name: string, vm: string = ""): Promise<string | undefined> {
    const { networks, monitor } = this.#o;
    const network = networks.cached.get(name) ?? await networks.of(name);
    if (!network) return "the cluster has no such network";
    if (!onHost(network, this.#hostName)) return "it has no uplink on this host";
    if (this.#problems.get(name)?.toString() !== "") await orRefusal(this.#pushes.run());
    if (monitor.domain(vm) && monitor.hasBridge(bridgeOf(name))) return undefined;
    return this.#problems.get(name)?.toString() || undefined;
  }

  /** Why a VM cannot get the new or changed managed NICs of a definition. */
  async obstacles(
    vm: string,
    def: Vmdef,
    old?: Vmdef,
    isRecovery = false,
  ): Promise<(FieldIssue & { code: ErrorCode })[]> {
    const nicsOf = (def?: Vmdef) => def?.nets.map((_, at) => managedNic(def, at)) ?? [];
    const nics = nicsOf(def), had = nicsOf(old), obstacles = [];
    await this.#readFor({ nics: nics.flatMap((nic) => nic ?? []), custom: def.custom });
    for (const [at, nic] of nics.entries()) {
      if (!nic || had.some((one) => isSameData(one, nic))) continue;
      const check = async (): Promise<void> => {
        const network = this.#require(nic), { ip } = nic;
        if (!isRecovery) this.#requireGroups(nic);
        if (ip && def.nets[at]?.ip) fixedIndex(network, ip);
        const before = had.find((one) => one?.mac === nic.mac && one.network === nic.network);
        await this.claims.check(network, vm, nic, nics.slice(0, at), before);
      };
      const error = await orRefusal(check());
      if (error) obstacles.push({ code: error.code, ...fieldIssue(`vmdef.nets[${at}]`, error.detail) });
    }
    return obstacles;
  }

  /** Puts addresses and rules in force for a guest that starts, or gets NICs, with this definition. */
  async admit(uuid: string, xml: string, { isDryRun }: Mode = {}): Promise<void> {
    const [stray] = unfilteredNics(xml);
    const nics = managedNicsIn(xml);
    if (stray) {
      const why = msg`another tool put NIC ${stray.mac} on ${stray.name}, so no rules would apply to it`;
      throw new VirtxError("conflict", msg`${why}; remove it, and add it with [virtx vm update]`);
    }
    const { custom } = showDomain(uuid, xml).def;
    // A start does not otherwise need the storage, if the disks are local.
    if (await this.#o.storage.refusal({ atGlance: true }) === undefined) {
      await this.#readFor({ nics, custom });
    }
    for (const nic of nics) {
      const network = this.#require(nic);
      if (!network.subnet) continue;
      if (isDryRun) {
        await this.addresses.choose(network, uuid, this.claims.wish(network, nic));
        continue;
      }
      await this.claims.release(network, this.addresses.of(network).filter(({ vm }) => vm === uuid), nics);
      await this.claims.claim(network, uuid, nic, nics);
    }
    if (isDryRun) return;
    const isNew = nics.some((nic) => this.#isPlugged(nic)) && (this.#expected.get(uuid)?.isNew ?? false);
    await this.#expect({ uuid, nics, custom, isNew });
  }

  /** The same for a guest that migrates here. It has its addresses already. */
  async receive(uuid: string, nics: readonly ManagedNic[]): Promise<void> {
    const vm = this.#o.inventory.vm(uuid);
    if (!vm) throw new VirtxError("unavailable", msg`this host does not know the VM's tags yet; try again`);
    await this.#readFor({ nics, custom: vm.custom });
    for (const nic of nics) this.#require(nic);
    await this.#expect({ uuid, nics, custom: vm.custom, isNew: true });
  }

  /** The addresses of a VM's NICs. */
  assignments(vm: string): readonly Assignment[] {
    return [...this.#o.networks.cached.values()].flatMap((network) =>
      this.addresses.of(network).filter((claim) => claim.vm === vm && !claim.extraOf).map((
        { mac, index },
      ) => ({
        mac,
        extras: this.claims.heldExtras(network, mac),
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

  get #ownListeners(): readonly Listener[] {
    const listen = this.#o.cluster.member(this.#o.monitor.uuid)?.peer.address ?? "";
    return this.#o.ownPorts.filter(Boolean).map((port) => ({ protocol: "tcp", ports: `${port}`, listen }));
  }

  /** The NICs of one VM or of all. With `tags`, as if `group` had those. */
  async #inspect(
    { vm, group, tags }: Omit<NetworkStep, "step">,
  ): Promise<{ readonly nics: readonly NicState[]; readonly enforced: Enforced | undefined }> {
    await this.#guests.refresh(vm);
    const groups = group && tags ? [{ name: group, tags }] : undefined;
    const unenforced = this.#states(EMPTY_PLAN, vm, groups);
    if (groups || unenforced.every(({ network }) => !network)) {
      return { nics: unenforced, enforced: undefined };
    }
    // A change of its tags reaches the agent only a moment later, or with the next start.
    if (vm) await orRefusal(this.#pushes.run());
    const enforced = await orRefusal(this.#agent.enforced(vm));
    return enforced instanceof VirtxError
      ? { nics: this.#states(enforced.message, vm), enforced: undefined }
      : { nics: this.#states(enforced.plan, vm).map((nic) => this.#unlessUnread(nic)), enforced };
  }

  /** Until libvirt tells a guest's NICs, its definition stands in for them, and may differ. */
  #unlessUnread(nic: NicState): NicState {
    const domain = this.#o.monitor.domain(nic.vm);
    if (nic.running || !nic.network || !domain || !isActive(domain)) return nic;
    const problem =
      `NIC ${nic.mac} of ${nic.name} has unknown rules: libvirt has not listed the guest's NICs`;
    return { ...nic, running: true, state: "unknown", problem };
  }

  #states(plan: Plan | string, vm?: string, groups?: readonly TaggedGroup[]): readonly NicState[] {
    const { monitor, networks, firewalls } = this.#o;
    const host = {
      plan,
      networks: networks.cached,
      groups: groups ?? [...firewalls.cached.values()],
    };
    return [...monitor.domains()].filter(({ uuid, arriving }) => vm ? uuid === vm : !arriving).flatMap(
      (domain) => {
        const { uuid, summary: { name, custom } } = domain;
        const nets = {
          defined: this.#guests.defined(domain),
          running: this.#guests.running(domain),
          strays: this.#guests.strays(domain),
        };
        const fields = { tags: tagsIn(custom), acceptedBridges: acceptedBridges(custom) };
        return nicStates({ uuid, name, ...fields, ...nets }, host);
      },
    );
  }

  /** A group that is missing prevents nothing here: the agent closes the NIC until it exists. */
  #require({ network: name }: ManagedNic): Network {
    const network = this.#o.networks.cached.get(name);
    if (!network) {
      throw new VirtxError(
        "invalid",
        msg`there is no managed network "${name}" ([virtx network list]); for a bridge, use
          bridge=${name}`,
      );
    }
    // Its tags may be this VM's.
    const { gap } = this.#o.firewalls.stored;
    if (gap) {
      throw new VirtxError(
        "conflict",
        msg`a firewall group cannot be read: ${gap}; see [virtx problem list]`,
      );
    }
    return network;
  }

  #requireGroups({ firewall }: ManagedNic): void {
    for (const group of firewall.length > 0 ? new Set(firewall).difference(this.#o.firewalls.cached) : []) {
      throw new VirtxError("invalid", msg`there is no firewall group "${group}"; see [virtx firewall list]`);
    }
  }

  #isPlugged({ network, mac }: Pick<ManagedNic, "network" | "mac">): boolean {
    return this.#o.libc.findKernelFile(`/sys/class/net/${tapOf(network, mac)}/ifindex`) !== undefined;
  }

  #definedNics({ summary, xml }: LocalDomain): readonly ManagedNic[] {
    return this.#nics.getOrInsertComputed(summary, () => managedNicsIn(xml));
  }

  /** The managed NICs of its definition, and those that only its running guest still has. */
  #nicsOf(domain: LocalDomain): readonly ManagedNic[] {
    const defined = this.#definedNics(domain);
    const leftOver = (this.#guests.running(domain) ?? []).flatMap((net) => {
      const network = networkOf(net);
      const isDefined = defined.some((nic) => nic.mac === net.mac && nic.network === network);
      if (!network || isDefined) return [];
      const on = this.#o.networks.cachedOf(network);
      const guest_ips = on && this.claims.heldExtras(on, net.mac);
      return [{ network, mac: net.mac, firewall: net.firewall ?? [], guest_ips }];
    });
    return [...defined, ...leftOver];
  }

  async #expect(tenant: Tenant): Promise<void> {
    this.#expected.set(tenant.uuid, {
      ...tenant,
      until: performance.now() + (tenant.isNew ? ARRIVAL_MS : PLUG_MS),
    });
    await this.#pushes.run();
  }

  async #readFor(vm: Pick<Tenant, "nics" | "custom">): Promise<void> {
    await Promise.all([readNeededObjects(this.#o, vm), this.addresses.read()]);
  }

  async #sync(): Promise<void> {
    const { networks, firewalls, sets, forwards } = this.#o;
    const skip = (): undefined => undefined;
    await Promise.all([
      networks.all(skip),
      firewalls.all(skip),
      sets.all(skip),
      forwards.all(skip),
      this.addresses.read(),
    ]);
    await this.#pushes.run();
  }

  /** Follows the definitions, whoever has changed them. */
  async #claimAll(): Promise<void> {
    const { monitor, inventory, networks, log } = this.#o;
    await this.addresses.read();
    if (this.#o.isUnsure()) return; // other hosts may have taken these VMs over
    for (const network of networks.cached.values().filter(({ subnet }) => subnet !== "")) {
      const claims = Map.groupBy(this.addresses.of(network), ({ vm }) => vm);
      for (const { uuid } of [...inventory.vmsOf(monitor.uuid)]) {
        const domain = monitor.domain(uuid), own = claims.get(uuid) ?? [];
        if (!domain?.xml || domain.flaw || domain.arriving) continue;
        const nics = this.#nicsOf(domain).filter((nic) => nic.network === network.name);
        const expected = this.#expected.get(uuid);
        await this.claims.release(network, own, [
          ...nics,
          ...expected && !expected.isNew ? expected.nics : [],
        ]);
        for (const nic of nics) {
          if (this.addresses.isClaimed(network, own, nic)) continue;
          // Its start reports a refusal.
          const error = await orRefusal(this.claims.claim(network, uuid, nic, this.#definedNics(domain)));
          if (error) log.debug("cannot claim an address", { vm: uuid, reason: error.message });
        }
      }
    }
  }

  #tenants(): readonly Tenant[] {
    const { monitor } = this.#o, now = performance.now();
    for (const [uuid, expected] of this.#expected) {
      if (monitor.domain(uuid)?.arriving) expected.until = now + ARRIVAL_MS;
      if (now > expected.until) this.#expected.delete(uuid);
    }
    // A stopped copy with the same MAC address must not decide a running guest's rules.
    const domains = [...monitor.domains()].sort((a, b) => Number(isActive(a)) - Number(isActive(b)));
    const defined = domains.flatMap((domain) => {
      const { uuid, summary: { custom }, arriving } = domain, expected = this.#expected.get(uuid);
      // The metadata of an arriving guest is that of its start, and may be outdated.
      if (arriving && expected) return [];
      return [{ uuid, custom, nics: this.#nicsOf(domain), isNew: expected?.isNew ?? arriving }];
    });
    return [...this.#expected.values(), ...defined];
  }

  async #push(): Promise<void> {
    const { monitor: { uuid: self }, inventory, cluster, networks, firewalls, sets } = this.#o;
    await this.#guests.refresh();
    const allNetworks = [...networks.cached.values()];
    const forwards = [...this.#o.forwards.cached.values()];
    let knownSets: ReadonlyMap<string, AddressSet> | undefined;
    const plan = hostPlan({
      self,
      hosts: Object.fromEntries(
        Array.from(inventory.hosts(), ({ uuid }) => [uuid, cluster.member(uuid)?.peer.address ?? null]),
      ),
      isPartial: this.#o.isUnsure(),
      allNetworks,
      networks: allNetworks.flatMap((network) => onHost(network, this.#hostName) ?? []),
      firewalls: [...firewalls.cached.values()],
      tenants: this.#tenants(),
      claimsOf: (network) => this.addresses.of(network),
      vmOf: (vm) => inventory.vm(vm),
      setOf: (name) => (knownSets ??= sets.cached).get(name),
      // A host that has joined since must not lose its API to a forward.
      forwards: forwards.filter((forward) =>
        !this.#ownListeners.some((own) =>
          listenersOverlap(own, forward) && (own.listen || isWildcard(forward.listen))
        )
      ),
    });
    this.#followsOthers = forwards.length > 0 || peersOf(plan.groups).length > 0 ||
      plan.networks.some(({ published }) => published?.length);
    const outcome = await orRefusal(this.#agent.apply(plan).then((told) => new Map(Object.entries(told))));
    this.#problems = new Map(plan.networks.map(({ name, isolated }) => {
      const checked = isolated.includes(self)
        ? msg`it reached no other host in the last [virtx network check]`
        : "";
      return [
        name,
        outcome instanceof VirtxError ? outcome.detail : outcome.get(name) ?? checked,
      ];
    }));
    const works = (network: string): boolean => !(outcome instanceof VirtxError) && !outcome.has(network);
    this.#forwarded = (plan.forwards ?? []).filter(({ network }) => works(network)).map(({ name }) => name);
    this.#faults.replace([...this.#faultsOf(plan, forwards)]);
    if (outcome instanceof VirtxError) throw outcome;
  }

  *#faultsOf(plan: Plan, forwards: readonly Forward[]): Generator<Fault> {
    const host = this.#hostName;
    for (const [name, problem] of this.#problems) {
      const reason = msg`network "${name}" does not work on ${host}: ${problem}`;
      if (problem) yield { code: "network_failed", subject: `object:networks/${name}`, reason, cause: host };
    }
    const blocked = plan.networks.filter((network) => blockade(this.#agent.notes, network));
    if (blocked[0]) {
      const objects = blocked.map(({ name }) => `networks/${name}`);
      yield {
        code: "network_blocked",
        objects,
        reason: msg`on ${host}, ${blockade(this.#agent.notes, blocked[0])}`,
        causes: blocked.map((network) => ({
          key: network.name,
          reason: msg`on ${host}, ${blockade(this.#agent.notes, network)} in network "${network.name}"`,
        })),
      };
    }
    const { repaired } = this.#agent.notes ?? {};
    if (repaired && Date.now() - repaired.at < REPAIRED_MS) {
      yield {
        code: "network_repaired",
        since: repaired.at,
        reason: msg`${host} restored ${repaired.what}, which another program had changed`,
      };
    }
    for (
      const [vm, nics] of Map.groupBy(this.#states(plan).filter(({ problem }) => problem), ({ vm }) => vm)
    ) {
      const areDisconnected = nics.every(({ network, state }) => !network && state === "closed");
      yield {
        code: areDisconnected ? "nic_disconnected" : "nic_unfiltered",
        subject: `vm:${vm}`,
        reason: joined(nics.map((nic) => messageAt(nic, "problem")), "; "),
        causes: nics.map((nic) => ({ key: nic.mac, reason: messageAt(nic, "problem") })),
      };
    }
    // UDP is left out, because a client's socket looks like a server's.
    const listeners = forwards.length > 0 ? exposedListeners("tcp", plan.networks) : [];
    for (const forward of forwards) {
      const taken = listeners.find((listener) => listenersOverlap(listener, forward));
      if (!taken) continue;
      const reason = msg`port forward "${forward.name}" and a service of ${host} both use ${
        listenerText(taken)
      }`;
      yield { code: "forward_conflict", subject: `object:port-forwards/${forward.name}`, reason };
    }
  }
}
