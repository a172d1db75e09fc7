// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logPeriodicFailure } from "../../../../diagnostics/defect.ts";
import { Renewals } from "../../../../lease/renewals.ts";
import type { HaFreeze } from "../../../../model/api.gen.ts";
import { HostState } from "../../../../model/enums.ts";
import { errorDetail, errorMessage } from "../../../../model/error.ts";
import type { HaRecord, Incarnation } from "../../../../model/cluster/ha_record.ts";
import type { HostSettings } from "../../../../model/cluster/host_settings.ts";
import { deadAfterS, type LeaseHost, mayHold } from "../../../../model/lease.ts";
import { vmLeaseKey } from "../../../../model/storage/lease_key.ts";
import type { Found, FoundFreeze, StoredHaRecord } from "../../../../registry/ha_records.ts";
import { forEachConcurrently } from "../../../../std/concurrently.ts";
import {
  DEFAULT_HA_SETTINGS,
  type HostView,
  type Observation,
  type Testimony,
  type VmView,
} from "../../model/decide/types.ts";
import { LocalGuests } from "./guests.ts";
import { type HaParts, hostName, vmName, whyNoHa } from "./parts.ts";
import { Placers } from "./placer.ts";
import { QuietRecords } from "./quiet_records.ts";
import { type StartRule, startRuleOf } from "../../../../model/definition/start_order.ts";
import { type Message } from "../../../../model/message.ts";

/** How often records are swept, see QuietRecords. Those of VMs in trouble are looked at each time. */
const SWEEP_MS = 10_000;
/** How many VMs are looked at at a time. */
const LOOKERS = 8;
/**
 * An eviction that is so old is not accepted. Whoever can write to the storage could bring back a signed one
 * that was withdrawn while this host was away.
 */
const EVICTION_MS = 600_000;
/** For a host that has never been in the lockspace. It acts on nothing, so only countdowns use it. */
const NO_TIMING = { ioTimeoutS: 0, fireTimeoutS: 0 };

/** An observation, with what the executor and people need beside it. */
export interface ObservedState {
  readonly observation: Observation;
  /** The records from which it was made, by VM. */
  readonly found: ReadonlyMap<string, Found<StoredHaRecord>>;
  /** Why nothing is done about a VM: one of its files cannot be read. By VM. */
  readonly unreadable: ReadonlyMap<string, Message>;
  readonly freeze: HaFreeze | undefined;
  /** Why this host does nothing. Undefined if it is a member. */
  readonly objection: string | undefined;
}

/** Collects what the decision core needs. A VM that is in order costs no access to the storage. */
export class Observer {
  readonly #o: HaParts;
  readonly #guests: LocalGuests;
  readonly #placers: Placers;
  readonly #renewals: Renewals;
  readonly #quiet: QuietRecords;
  readonly #startRules = new Map<string, StartRule>();
  #sweptAt = -Infinity;
  #settingsAt = -Infinity;
  #leases: ReadonlyMap<string, LeaseHost> = new Map();
  #settings: ReadonlyMap<string, HostSettings> = new Map();
  #testimonies: ReadonlyMap<string, Testimony> = new Map();
  #freeze: FoundFreeze | undefined;

  constructor(parts: HaParts) {
    this.#o = parts;
    this.#guests = new LocalGuests(parts);
    this.#placers = new Placers(parts);
    this.#quiet = new QuietRecords(parts);
    this.#renewals = new Renewals(parts.self);
  }

  /**
   * Whether sanlock is about to call a host dead. It dates a renewal by its own next one, so it says that up
   * to 2 × io_timeout + 2 s later than the lease has ended.
   */
  get isProofDue(): boolean {
    const lateMs = 1_000 * (2 * (this.#o.storage.leases.member?.timing.ioTimeoutS ?? 0) + 2);
    return this.#leases.entries().some(([host, { state }]) =>
      state === "failing" && this.#overdueMs(host) > -1_000 && this.#overdueMs(host) < lateMs
    );
  }

  /** Makes the next look read all records. */
  sweepSoon(): void {
    this.#sweptAt = -Infinity;
  }

  /** Never fails but for a defect. What cannot be found out makes this host stop acting. */
  async look(): Promise<ObservedState> {
    try {
      return await this.#look();
    } catch (error) {
      if (isDefect(error)) throw error;
      logPeriodicFailure(this.#o.log, "high availability cannot look", error);
      return this.blind(errorMessage(error));
    }
  }

  /** What is known without the storage and sanlock. */
  blind(objection: string): ObservedState {
    const found = new Map(this.#o.records.known);
    const vms = [...found].flatMap(([uuid, file]) => this.#unseen(uuid, file) ?? []);
    this.#guests.doubt();
    this.sweepSoon();
    return {
      observation: this.#observation(found, vms, undefined),
      found,
      unreadable: new Map(),
      freeze: this.#freeze?.order,
      objection,
    };
  }

  /** @param mayRepeat whether to look once more if a VM turns out to need a host, so that it is prepared */
  async #look(mayRepeat = true): Promise<ObservedState> {
    const { self, records, storage, restarts } = this.#o;
    const { leases } = storage;
    const refusal = await storage.refusal({ atGlance: true });
    if (refusal !== undefined) return this.blind(refusal.message);
    this.#freeze = await records.freeze();
    await restarts.catchUp();
    if (performance.now() - this.#sweptAt >= SWEEP_MS) {
      const isFull = this.#sweptAt === -Infinity, quiet = this.#quiet.pick();
      this.#sweptAt = performance.now();
      await records.all(isFull ? undefined : quiet);
      if (isFull) await this.#readSettings();
    }
    if (leases.member === undefined) {
      return this.blind(leases.fault ?? await leases.objection() ?? "this host is not in the lockspace");
    }
    const found = new Map<string, Found<StoredHaRecord>>();
    const vms: VmView[] = [], unreadable = new Map<string, Message>();
    await forEachConcurrently(LOOKERS, [...records.known.keys()], async (vm) => {
      // One damaged file must not keep all other VMs from being restarted.
      const view = await this.#vm(vm, found).catch(async (error) => {
        if (isDefect(error) || await storage.refusal({ atGlance: true })) throw error;
        unreadable.set(vm, errorDetail(error));
        const view = this.#unseen(vm, found.get(vm));
        return view && { ...view, isBusy: true };
      });
      if (view !== undefined) vms.push(view);
    });
    const astray = () => vms.filter(({ record }) => this.#isAstray(record)).length;
    const wereAstray = astray();
    const areSettingsOld = performance.now() - this.#settingsAt >= SWEEP_MS;
    if (wereAstray > 0 || areSettingsOld && !vms.every((vm) => this.#isInOrder(vm))) {
      await this.#readSettings();
    }
    const sectors = await leases.hostLeases();
    this.#renewals.observe(sectors, performance.now());
    const testified = this.#testimonies;
    this.#testimonies = new Map(
      Array.from(
        await leases.deaths(sectors),
        ([host, { proof, generation }]) => [host, { proof, hostGeneration: generation }],
      ),
    );
    if (this.#testimonies.keys().some((host) => !testified.has(host))) this.sweepSoon();
    this.#takeLeases(await leases.knownHosts());
    if (mayRepeat && astray() > wereAstray) return await this.#look(false);
    const own = this.#leases.get(self), { member } = leases;
    if (own?.state !== "live" || member === undefined) {
      return this.blind("sanlock does not report the hosts yet");
    }
    const observation = await this.#withPromises(
      this.#observation(found, vms, { generation: own.generation, joinedAt: member.joinedAt }),
    );
    return { observation, found, unreadable, freeze: this.#freeze?.order, objection: undefined };
  }

  /** This comes last: a promise that was given before a proof must be seen with it. */
  async #withPromises(observation: Observation): Promise<Observation> {
    const { self, storage: { leases } } = this.#o;
    const { quietForS } = leases;
    if (quietForS === 0) return observation;
    const quietUntil = performance.now() + 1_000 * quietForS;
    // A host that Serf has lost would only delay each look, and with it a failover by testimony.
    const reachable = new Set(observation.hosts.flatMap(({ uuid, serf }) => serf === "alive" ? [uuid] : []));
    const homes = observation.vms.flatMap(({ record }) => this.#isAstray(record) ? [record.host] : []);
    const asked = [...new Set(homes)].filter((host) => host !== self && reachable.has(host));
    const clear = await leases.holds?.holdingNothing(asked);
    const hosts = observation.hosts.map((host) => ({ ...host, holdsNoGuests: clear?.has(host.uuid) }));
    return { ...observation, hosts, quietUntil };
  }

  /** A host whose settings are damaged keeps those that were last read. */
  async #readSettings(): Promise<void> {
    const { hostSettings, log } = this.#o;
    this.#settingsAt = performance.now();
    this.#settings = await hostSettings.all((host, error) => {
      logPeriodicFailure(log, "high availability cannot read the settings of a host", error, { host });
      return this.#settings.get(host) ?? {};
    });
  }

  /** The view of a VM of which only the record is known. */
  #unseen(uuid: string, file: Found<StoredHaRecord> | undefined): VmView | undefined {
    if (file?.value === undefined || file.value.isDisabled) return undefined;
    const { value: record, generation } = file;
    return { uuid, name: vmName(this.#o, uuid), record, generation, guest: "unknown", isBusy: false };
  }

  #takeLeases(hosts: readonly LeaseHost[]): void {
    const before = this.#leases;
    this.#leases = new Map(hosts.flatMap((host) => host.uuid === undefined ? [] : [[host.uuid, host]]));
    for (const [uuid, { state, generation }] of this.#leases) {
      if (before.get(uuid)?.state === state && before.get(uuid)?.generation === generation) continue;
      if (state === "dead" && before.get(uuid)?.state === "failing") {
        const silent_ms = Math.round(this.#renewals.silenceMs(uuid));
        this.#o.log.info("sanlock calls the lease of a host dead", { host: uuid, silent_ms });
      }
      // VMs may have gone to that host since the last sweep.
      this.sweepSoon();
      if (uuid === this.#o.self) this.#guests.doubt();
    }
  }

  /** For how long the lease of a host has been over, by this host's own looks. Negative if it is not. */
  #overdueMs(host: string): number {
    const timing = this.#o.storage.leases.member?.timing, lease = this.#renewals.leaseOf(host);
    if (timing === undefined || lease === undefined) return -Infinity;
    return this.#renewals.silenceMs(host) - 1_000 * deadAfterS({ ...timing, ioTimeoutS: lease.ioTimeoutS });
  }

  /** @param found gets the record on which the view is based */
  async #vm(uuid: string, found: Map<string, Found<StoredHaRecord>>): Promise<VmView | undefined> {
    const { records, restarts } = this.#o;
    let view = await this.#view(uuid, records.known.get(uuid), found);
    if (view === undefined || this.#isInOrder(view)) {
      this.#placers.forget(uuid);
      return view;
    }
    const current = await records.read(uuid);
    if (current?.value === undefined) return await this.#view(uuid, current, found);
    const holder = await this.#holder(uuid);
    const migratingTo = await restarts.migrationTarget(uuid, current.value.host);
    const { desired, phase, host } = current.value;
    const isStartingHere = host === this.#o.self && (phase === "claimed" || phase === "starting") &&
      current.value.hostGeneration === this.#leases.get(host)?.generation;
    if (desired === "running" && !isStartingHere) await this.#placers.prepare(uuid, current.value);
    view = await this.#view(uuid, current, found);
    return view && { ...view, holder, migratingTo };
  }

  async #view(
    uuid: string,
    file: Found<StoredHaRecord> | undefined,
    found: Map<string, Found<StoredHaRecord>>,
  ): Promise<VmView | undefined> {
    if (file === undefined) return void found.delete(uuid);
    found.set(uuid, file);
    const { value: record, generation } = file;
    if (record === undefined || record.isDisabled) return void this.#startRules.delete(uuid);
    // An operation that ends during the look must not leave the guest's earlier state without its mark.
    const wasBusy = this.#guests.isBusy(uuid);
    const guest = wasBusy ? "unknown" : await this.#guests.of(uuid, record);
    const isBusy = wasBusy || this.#guests.isBusy(uuid);
    const { eviction } = record;
    const isOld = eviction?.isBegun === false && Math.abs(this.#o.clock() - eviction.at) > EVICTION_MS;
    const shown = isOld ? { ...record, eviction: undefined } : record;
    // A VM that changes hosts can be missing from the inventory for a moment.
    const custom = this.#o.inventory.vm(uuid)?.custom;
    const startRule = custom ? startRuleOf(custom) : this.#startRules.get(uuid) ?? startRuleOf([]);
    this.#startRules.set(uuid, startRule);
    return { uuid, name: vmName(this.#o, uuid), record: shown, generation, guest, isBusy, startRule };
  }

  /** Whether the record, the leases of the last look and the guest here all agree. */
  #isInOrder({ record, guest }: VmView): boolean {
    const { self } = this.#o;
    if (record.formerHosts.includes(self) || record.eviction !== undefined) return false;
    if (record.desired === "stopped") return guest === "off";
    return !this.#isAstray(record) && guest === (record.host === self ? "running" : "off");
  }

  /** Whether a VM that should run may need a host. */
  #isAstray({ desired, phase, host, hostGeneration }: HaRecord): boolean {
    const lease = this.#leases.get(host);
    const isLive = lease?.state === "live" && lease.generation === hostGeneration &&
      !this.#testimonies.has(host);
    return desired === "running" && (phase !== "running" || !isLive);
  }

  async #holder(vm: string): Promise<Incarnation | undefined> {
    const holder = await this.#o.storage.leases.holder(vmLeaseKey(vm));
    if (holder === undefined || !mayHold(holder) || holder.uuid === undefined) return undefined;
    return { host: holder.uuid, hostGeneration: holder.generation };
  }

  #observation(
    found: ReadonlyMap<string, Found<StoredHaRecord>>,
    vms: readonly VmView[],
    member: Observation["member"],
  ): Observation {
    const { self, inventory, storage, settings, restarts } = this.#o;
    const uuids = new Set([self, ...vms.map(({ record }) => record.host)]);
    for (const { uuid } of inventory.hosts()) uuids.add(uuid);
    // Somebody may have removed the dead target of a migration from the cluster.
    for (const { uuid } of vms) uuids.add(restarts.stalledTarget(uuid) ?? self);
    const records = () => new Map([...found].flatMap(([vm, { value }]) => value ? [[vm, value]] : []));
    return {
      self,
      member,
      hosts: Array.from(uuids, (uuid) => this.#host(uuid)),
      vms,
      frozenUntil: this.#freeze?.endsAt,
      timing: storage.leases.member?.timing ?? NO_TIMING,
      settings: { ...DEFAULT_HA_SETTINGS, ...settings },
      placer: () => this.#placers.make(records(), this.#settings),
    };
  }

  #host(uuid: string): HostView {
    const { self, cluster, inventory } = this.#o;
    const member = cluster.member(uuid), entry = inventory.host(uuid);
    const hasLeft = member === undefined ? entry === undefined : member.cstate === HostState.left;
    return {
      uuid,
      name: hostName(this.#o, uuid),
      serf: uuid === self || member?.cstate === HostState.active ? "alive" : hasLeft ? "left" : "failed",
      lease: this.#leases.get(uuid),
      isSilent: this.#overdueMs(uuid) > 0,
      unable: whyNoHa(this.#o, uuid) ?? entry?.conditions?.[0]?.reason,
      isInMaintenance: this.#settings.get(uuid)?.maintenance !== undefined,
      isShuttingDown: uuid === self && this.#o.monitor.isShuttingDown,
      testimony: this.#testimonies.get(uuid),
    };
  }
}
