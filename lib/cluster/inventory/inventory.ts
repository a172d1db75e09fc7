// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostCondition } from "../../model/api.gen.ts";
import { HostState } from "../../model/enums.ts";
import type { Host } from "../../model/cluster/host.ts";
import { hidesVms } from "../../model/cluster/host_condition.ts";
import type { VmInfo } from "../../model/vm.ts";
import { type ClaimSource, compareClaims, isSettled, toVmEntry, toVmInfo, type VmEntry } from "./claims.ts";
import { deepFreeze } from "../../std/freeze.ts";
import { type ReadonlyTable, Table } from "./table.ts";

export type { VmEntry } from "./claims.ts";

/** A host with its details. `conditions` is what it lacks, as far as is known. */
export interface HostEntry extends Host {
  readonly conditions?: readonly HostCondition[] | undefined;
}

/** The sort keys of VMs. */
export type VmKey = "name" | "host" | "runstate" | "vlanid" | "ts" | "uuid";

/** The sort keys of hosts. */
export type HostKey = "name" | "cstate" | "memoryavailable" | "hpavailable" | "osid" | "ts" | "uuid";

/** Called synchronously for each change. Must not throw. */
export interface InventoryWatcher {
  /** The shown entry of a host has changed, or was removed if undefined. */
  host?(uuid: string, entry: HostEntry | undefined): void;
  /** The shown entry of a VM has changed, or was removed if undefined. */
  vm?(uuid: string, entry: VmEntry | undefined): void;
  /** The claim of a host to a VM has changed, whether it is shown or not. Undefined if it was withdrawn. */
  claim?(host: string, uuid: string, claim: VmEntry | undefined): void;
}

const NO_CLAIMS: ReadonlyMap<string, VmEntry> = new Map();
const NO_HOSTS: readonly string[] = [];

/**
 * All known hosts and VMs, in memory. The lists and VmRunstateGet are answered from it (protocol.md §1).
 * Entries are frozen and replaced, never changed, so that data derived from an entry can be cached with it.
 *
 * If several hosts claim a VM, the inventory decides which claim is shown (see {@link compareClaims}). The
 * others are kept, so that the next one is shown when the first is withdrawn.
 */
export class Inventory {
  readonly #hosts = new Table<HostEntry, HostKey>({
    name: (host) => host.def.name,
    cstate: (host) => host.cstate,
    memoryavailable: (host) => host.resources.memory.availablevms,
    hpavailable: (host) => host.resources.hp.availablevms,
    osid: (host) => host.def.osid,
    ts: (host) => host.ts,
    uuid: (host) => host.uuid,
  });
  readonly #vms = new Table<VmEntry, VmKey>({
    name: (vm) => vm.name,
    host: (vm) => vm.host,
    runstate: (vm) => vm.runstate,
    vlanid: (vm) => vm.vlanid,
    ts: (vm) => vm.ts,
    uuid: (vm) => vm.uuid,
  });
  /** The claims of each host, by the UUID of the VM. The shown ones are the same objects as in the table. */
  readonly #claims = new Map<string, Map<string, VmEntry>>();
  /** The hosts that claim a VM, if there are several. */
  readonly #rivals = new Map<string, Set<string>>();
  readonly #hostStates = new Map<string, HostState>();
  /** The sources of claims that are not "host". */
  readonly #sources = new Map<string, ClaimSource>();
  /** Hosts that were away, are back, and have not confirmed their state yet. */
  readonly #stale = new Set<string>();
  /** What hosts lack. */
  readonly #conditions = new Map<string, readonly HostCondition[]>();
  readonly #seen = new Map<string, number>();
  readonly #watchers = new Set<InventoryWatcher>();
  #contests = 0;

  /** Increases with each change of a shown entry. */
  get version(): number {
    return this.#hosts.version + this.#vms.version;
  }

  /** The hosts with their orders, for searches. */
  get hostTable(): ReadonlyTable<HostEntry, HostKey> {
    return this.#hosts;
  }

  /** The VMs with their orders, for searches. The version only increases when a VM changes. */
  get vmTable(): ReadonlyTable<VmEntry, VmKey> {
    return this.#vms;
  }

  /** Increases with each change of a claim to a VM that several hosts claim, whether it is shown or not. */
  get contests(): number {
    return this.#contests;
  }

  host(uuid: string): HostEntry | undefined {
    return this.#hosts.get(uuid);
  }

  hosts(): Iterable<HostEntry> {
    return this.#hosts.values();
  }

  vm(uuid: string): VmEntry | undefined {
    return this.#vms.get(uuid);
  }

  vms(): Iterable<VmEntry> {
    return this.#vms.values();
  }

  /** The VMs that are shown on a host. */
  *vmsOf(host: string): Iterable<VmEntry> {
    for (const claim of this.claimsOf(host).values()) {
      if (this.#vms.get(claim.uuid) === claim) yield claim;
    }
  }

  /** The claims to each VM that several hosts claim. */
  *contested(): Iterable<readonly VmEntry[]> {
    for (const [vm, hosts] of this.#rivals) {
      yield [...hosts].flatMap((host) => this.claimsOf(host).get(vm) ?? []);
    }
  }

  /**
   * The other hosts that have a shown VM as well, so that each of them could start it. Hosts of the prototype
   * do not count, since they do not tell that a VM has left them.
   * @param among only these hosts count. By default all
   */
  otherHostsOf({ uuid, host }: VmEntry, among?: readonly string[]): readonly string[] {
    if (!this.#rivals.has(uuid)) return NO_HOSTS;
    const hosts = [...this.claimsTo(uuid)]
      .filter((claim) =>
        claim.runstate === claim.lastrunstate && isSettled(claim) &&
        this.#sourceOf(claim.host) !== "prototype"
      )
      .map((claim) => claim.host);
    if (!hosts.includes(host)) return NO_HOSTS;
    return hosts.filter((other) => other !== host && (among?.includes(other) ?? true)).sort();
  }

  /** All claims of a host by the UUID of the VM, shown or not. */
  claimsOf(host: string): ReadonlyMap<string, VmEntry> {
    return this.#claims.get(host) ?? NO_CLAIMS;
  }

  /** All claims to a VM, in no order. */
  *claimsTo(vm: string): Generator<VmEntry, void> {
    const shown = this.#vms.get(vm);
    if (!shown) return;
    for (const host of this.#rivals.get(vm) ?? [shown.host]) {
      const claim = this.claimsOf(host).get(vm);
      if (claim) yield claim;
    }
  }

  /** All claims to a VM, the shown one first. */
  rankedClaimsTo(vm: string): readonly VmEntry[] {
    return [...this.claimsTo(vm)].sort((a, b) => compareClaims(a, b, this.#sourceOf));
  }

  /**
   * When a host last confirmed its state, in UTC milliseconds of this host's clock. Undefined if it has not
   * since this daemon started.
   */
  seen(host: string): number | undefined {
    return this.#seen.get(host);
  }

  /** Adds a watcher. Disposing the result removes it. */
  watch(watcher: InventoryWatcher): Disposable {
    this.#watchers.add(watcher);
    return { [Symbol.dispose]: () => this.#watchers.delete(watcher) };
  }

  /** Sets the source of a host's claims, which is "host" by default. */
  setSource(host: string, source: ClaimSource): void {
    if (this.#sourceOf(host) === source) return;
    this.#sources.set(host, source);
    for (const vm of this.claimsOf(host).keys()) this.#show(vm, host);
  }

  readonly #sourceOf = (host: string): ClaimSource => this.#sources.get(host) ?? "host";

  /** Adds or replaces a host. Its state is the one from {@link setHostState}, if that was called. */
  putHost(entry: HostEntry): void {
    const cstate = this.#hostStates.get(entry.uuid) ?? entry.cstate;
    const conditions = this.#conditions.get(entry.uuid);
    const isSame = cstate === entry.cstate && conditions === entry.conditions;
    const put = deepFreeze(isSame ? entry : { ...entry, cstate, conditions });
    this.#hosts.put(put);
    for (const watcher of this.#watchers) watcher.host?.(put.uuid, put);
  }

  /** Removes a host and its claims. */
  removeHost(uuid: string): void {
    for (const vm of [...this.claimsOf(uuid).keys()]) this.#drop(uuid, vm);
    this.#hostStates.delete(uuid);
    this.#sources.delete(uuid);
    this.#conditions.delete(uuid);
    this.#stale.delete(uuid);
    this.#seen.delete(uuid);
    if (!this.#hosts.get(uuid)) return;
    this.#hosts.delete(uuid);
    for (const watcher of this.#watchers) watcher.host?.(uuid, undefined);
  }

  /**
   * Sets the state of a host according to Serf. While it is not active, the state of its VMs is unknown. When
   * it is back, that lasts until its state is confirmed ({@link confirm}, {@link clearStale}).
   */
  setHostState(uuid: string, cstate: HostState): void {
    const before = this.#hostStates.get(uuid);
    if (before === cstate) return;
    this.#hostStates.set(uuid, cstate);
    if (before !== undefined && cstate === HostState.active) this.#stale.add(uuid);
    const host = this.#hosts.get(uuid);
    if (host) this.putHost({ ...host, cstate });
    this.#showAllOf(uuid);
  }

  /** Sets what a host lacks. Some conditions make the state of its VMs unknown ({@link hidesVms}). */
  setConditions(uuid: string, conditions: readonly HostCondition[]): void {
    const wasHiding = this.#isHiding(uuid);
    if (conditions.length > 0) this.#conditions.set(uuid, conditions);
    else this.#conditions.delete(uuid);
    const host = this.#hosts.get(uuid);
    if (host) this.putHost(host);
    if (this.#isHiding(uuid) !== wasHiding) this.#showAllOf(uuid);
  }

  #isHiding(host: string): boolean {
    return this.#conditions.get(host)?.some(hidesVms) ?? false;
  }

  /** Whether the known state of a host may be outdated, because it was or is away. */
  isStale(host: string): boolean {
    return this.#stale.has(host) || (this.#hostStates.get(host) ?? HostState.active) !== HostState.active;
  }

  /** Marks the known state of a host as possibly outdated. */
  markStale(host: string): void {
    if (this.#stale.has(host)) return;
    this.#stale.add(host);
    this.#showAllOf(host);
  }

  /** Removes that mark: another host has a confirmed state, and it is the same. */
  clearStale(host: string): void {
    if (this.#stale.delete(host)) this.#showAllOf(host);
  }

  /** Records that the host itself has confirmed its state at this time. */
  confirm(host: string, at: number): void {
    this.#seen.set(host, at);
    this.clearStale(host);
  }

  /** Adds or replaces a host's claim to a VM. An equal claim is no change. */
  putVm(info: VmInfo): void {
    const { uuid, host } = info;
    const claims = this.#claims.get(host) ?? new Map<string, VmEntry>();
    const before = claims.get(uuid);
    if (before && isSameReport(before, info)) return;
    const claim = this.#claimOf(info);
    claims.set(uuid, claim);
    this.#claims.set(host, claims);
    const shown = this.#vms.get(uuid);
    if (shown && shown.host !== host) {
      const rivals = this.#rivals.get(uuid);
      if (rivals) rivals.add(host);
      else this.#rivals.set(uuid, new Set([shown.host, host]));
    }
    this.#show(uuid, host);
    for (const watcher of this.#watchers) watcher.claim?.(host, uuid, claim);
  }

  /**
   * Removes a host's claim to a VM, unless it is newer than `ts`.
   * @param host by default the one on which the VM is shown
   */
  removeVm(uuid: string, ts: number, host = this.#vms.get(uuid)?.host): void {
    const claim = host === undefined ? undefined : this.claimsOf(host).get(uuid);
    if (claim && claim.ts <= ts) this.#drop(claim.host, uuid);
  }

  /** Replaces all claims of a host. */
  replaceVmsOf(host: string, infos: readonly VmInfo[]): void {
    const present = new Set(infos.map((info) => info.uuid));
    for (const uuid of [...this.claimsOf(host).keys()]) if (!present.has(uuid)) this.#drop(host, uuid);
    for (const info of infos) this.putVm(info);
  }

  /** Updates the shown VMs of a host after its state has changed. */
  #showAllOf(host: string): void {
    const claims = this.#claims.get(host);
    for (const claim of claims?.values() ?? []) {
      claims?.set(claim.uuid, this.#claimOf(toVmInfo(claim)));
      this.#show(claim.uuid, host);
    }
  }

  #claimOf(said: VmInfo): VmEntry {
    const cstate = this.#hostStates.get(said.host) ?? HostState.active;
    return deepFreeze(toVmEntry(said, cstate, this.#stale.has(said.host) || this.#isHiding(said.host)));
  }

  #drop(host: string, uuid: string): void {
    const claims = this.#claims.get(host);
    if (!claims?.delete(uuid)) return;
    if (claims.size === 0) this.#claims.delete(host);
    const rivals = this.#rivals.get(uuid);
    rivals?.delete(host);
    this.#show(uuid, host);
    if (rivals?.size === 1) this.#rivals.delete(uuid);
    for (const watcher of this.#watchers) watcher.claim?.(host, uuid, undefined);
  }

  /** Shows the best claim to a VM after one of them has changed. */
  #show(uuid: string, changed: string): void {
    if (this.#rivals.has(uuid)) this.#contests++;
    let best: VmEntry | undefined;
    for (const host of this.#rivals.get(uuid) ?? [changed]) {
      const claim = this.#claims.get(host)?.get(uuid);
      if (claim && (!best || compareClaims(claim, best, this.#sourceOf) < 0)) best = claim;
    }
    if (best === this.#vms.get(uuid)) return;
    if (best) this.#vms.put(best);
    else this.#vms.delete(uuid);
    for (const watcher of this.#watchers) watcher.vm?.(uuid, best);
  }
}

function isSameReport(claim: VmEntry, info: VmInfo): boolean {
  return claim.lastrunstate === info.runstate && claim.ts === info.ts && claim.name === info.name &&
    claim.vlanid === info.vlanid && claim.vcpus === info.vcpus && claim.memory === info.memory &&
    claim.managedsave === info.managedsave &&
    claim.custom.length === info.custom.length &&
    claim.custom.every((field, at) =>
      field.name === info.custom[at]?.name && field.value === info.custom[at]?.value
    );
}
