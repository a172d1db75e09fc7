// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../std/clock.ts";
import { Runstate } from "../../model/enums.ts";
import type { Host } from "../../model/cluster/host.ts";
import { HOST_VMS_MAX } from "../../model/limits.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { VmInfo } from "../../model/vm.ts";
import { toVmInfo } from "../inventory/claims.ts";
import { SetDigest } from "./digest.ts";
import type { OriginState, VectorEntry, Want } from "../../wire/origins.ts";
import { hostOf } from "../inventory/host_record.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import { ChangeLog } from "./change_log.ts";
import type { GossipRecord, HostRecord, VmEvent } from "../../wire/records.ts";
import { compareStamps, isBelievable, type Stamp } from "../../wire/stamp.ts";
import { stateFor } from "./state_answer.ts";
import type { Timers } from "../../std/timers.ts";

/** Records that overtake each other arrive within this time. One that is still missing then is lost. */
const REORDERING_MS = 200;

/** The number of records of one host that are kept until earlier ones arrive. */
const HELD_MAX = 64;

/** An outdated record that arrives this long after the last change was not merely overtaken. */
const CONTRADICTION_MS = 10_000;

/**
 * The pause before the next request, if the host itself has answered with its whole state or with nothing
 * new. It doubles with each further answer with nothing new.
 */
const REST_MS = 500;
const REST_MAX_MS = 10_000;

/** The epoch of a host of which no state is known yet. */
const UNKNOWN = 0;

/** The digest of no VMs. */
const NOTHING = new SetDigest().toString();

/** A record with a position in the order. */
type StampedRecord = GossipRecord & { readonly origin: Stamp };

/** A time on the clock of the timers. */
type Time = number;

interface Held {
  readonly record: StampedRecord;
  readonly heardAt: Time;
}

interface Origin {
  changeLog: ChangeLog;
  /** When the progress last changed. */
  changedAt: Time;
  /** Records of the latest epoch that wait for earlier ones, by sequence number. */
  readonly held: Map<number, Held>;
  /** The latest position that was heard of. */
  latest: Stamp;
  /**
   * Only a whole state can repair the copy: it does not match its digest, or a later epoch has superseded it.
   * Meanwhile it is neither changed nor passed on, and KnownHosts may overwrite it with registered VMs.
   */
  broken: boolean;
  /** A record contradicts the copy or cannot be believed. Only the host itself can settle that. */
  disputed: boolean;
  /** The position that the host itself gave last. */
  attested: Stamp | undefined;
  /** The number of consecutive answers of the host that brought nothing new. */
  vain: number;
  /** The time before which no request is made. */
  blockedUntil: Time;
}

/** When the host itself was asked, if the answer is its own. Undefined if it comes from another host. */
export type Witness = { readonly askedAt: Time } | undefined;

/** Dependencies of {@link Replicas}. */
export interface ReplicasOptions {
  readonly inventory: Inventory;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Logger;
  /** The last report of a host. */
  readonly reportOf?: (uuid: string) => HostReport | undefined;
  /** Called with each report. */
  readonly onReport?: (uuid: string, report: HostReport | undefined) => void;
  /** Called when something is missing, see {@link Replicas.missing}. */
  readonly onMissing: (uuid: string) => void;
  /** Called when a host's changes do not lead to its digest. Its whole state will be requested. */
  readonly onContradiction?: (uuid: string) => void;
  /** Called when a host's state cannot be understood. */
  readonly onNonsense?: (uuid: string, reason: string) => void;
}

/**
 * This host's copies of the other hosts' states. Records are applied in the order of their epoch and sequence
 * number. Outdated ones are dropped. A gap, a different digest or a new epoch shows that something is
 * missing.
 *
 * Anybody can broadcast in another host's name, so a record is only a hint. What the host itself answers over
 * HTTP is the truth, even if its epoch is earlier than one that was heard of. No forged record can make this
 * host refuse the true ones for good, nor request the state more often than {@link backoffMs} allows.
 */
export class Replicas {
  readonly #o: ReplicasOptions;
  readonly #origins = new Map<string, Origin>();

  constructor(options: ReplicasOptions) {
    this.#o = options;
  }

  /**
   * The versions of all copies. If only a later epoch was heard of, without a valid copy, just that epoch is
   * returned. It must be kept: otherwise the host could restart with an earlier epoch.
   */
  *entries(): Iterable<VectorEntry> {
    const { inventory } = this.#o;
    for (const [uuid, { changeLog, latest, broken }] of this.#origins) {
      if (Math.max(changeLog.epoch, latest.epoch) === UNKNOWN) continue;
      const entry = broken
        ? { uuid, epoch: latest.epoch, seq: 0, digest: NOTHING, count: 0 }
        : { uuid, ...changeLog.stamp, count: inventory.claimsOf(uuid).size };
      yield inventory.isStale(uuid) ? { ...entry, doubted: true } : entry;
    }
  }

  /** Returns the copy of a host's state, or undefined if there is no valid one. */
  state(want: Want): OriginState | undefined {
    const { uuid } = want;
    const origin = this.#origins.get(uuid);
    if (!origin || !this.hasTold(uuid)) return undefined;
    const { inventory } = this.#o;
    const claims = inventory.claimsOf(uuid);
    return stateFor(want, {
      uuid,
      changeLog: origin.changeLog,
      host: inventory.host(uuid),
      report: this.#o.reportOf?.(uuid),
      vm: (vm) => {
        const claim = claims.get(vm);
        return claim && toVmInfo(claim);
      },
      vms: () => claims.values().map(toVmInfo),
    });
  }

  /** The request for what is missing of a host, or undefined if nothing is. */
  missing(uuid: string): Want | undefined {
    const origin = this.#origins.get(uuid);
    if (!origin) return undefined;
    const { epoch, seq } = origin.changeLog;
    const { latest, broken, disputed } = origin;
    const isLacking = broken || disputed || (latest.epoch === epoch && latest.seq > seq);
    return isLacking ? this.want(uuid) : undefined;
  }

  /** Whether all VMs of a host are known, apart from changes of the last moments. */
  hasTold(uuid: string): boolean {
    const origin = this.#origins.get(uuid);
    return origin !== undefined && origin.changeLog.epoch !== UNKNOWN && !origin.broken;
  }

  /** The request for the latest state of a host, whether or not anything is missing. */
  want(uuid: string): Want {
    const origin = this.#origins.get(uuid);
    const { epoch = UNKNOWN, seq = 0 } = origin?.changeLog ?? {};
    return { uuid, since: this.hasTold(uuid) ? { epoch, seq } : undefined };
  }

  /**
   * Milliseconds until a host's state may be requested again, because requests have brought nothing new. 0 if
   * it may be now.
   */
  backoffMs(uuid: string): number {
    return Math.max(0, (this.#origins.get(uuid)?.blockedUntil ?? -Infinity) - this.#o.timers.now());
  }

  /** Processes a record that was broadcast. */
  receive(uuid: string, record: StampedRecord): void {
    const { origin: stamp } = record;
    const origin = this.#originOf(uuid);
    const order = compareStamps(stamp, origin.changeLog.stamp);
    if (order < 0 ? this.#contradicts(stamp, origin) : !this.#isCredible(stamp, origin)) {
      origin.disputed = true;
    }
    if (origin.disputed) this.#o.onMissing(uuid);
    if (order < 0 || !this.#isCredible(stamp, origin)) return;
    if (!this.observe(uuid, stamp)) { // a repetition, or the first record of a new epoch with the same VMs
      if (order > 0 && record.kind === "host") this.#applyHost(record);
      return this.#confirm(uuid);
    }
    if (stamp.epoch === origin.latest.epoch && this.#makeRoom(stamp, origin)) {
      origin.held.set(stamp.seq, { record, heardAt: this.#o.timers.now() });
      this.#takeHeld(uuid, origin);
    }
    if (!this.missing(uuid)) return;
    const isGap = stamp.epoch === origin.changeLog.epoch && !origin.broken;
    const tell = () => this.missing(uuid) && this.#o.onMissing(uuid);
    if (isGap) this.#o.timers.after(REORDERING_MS, tell);
    else tell();
  }

  /**
   * Learns the latest version of a host's state, as far as it can be believed.
   * @param witness who gave the version
   * @returns whether something is missing now
   */
  observe(uuid: string, stamp: Stamp, witness?: Witness): boolean {
    const origin = this.#originOf(uuid);
    const { changeLog } = origin;
    const known = changeLog.stamp;
    const order = compareStamps(stamp, known);
    if (order < 0 || !this.#isCredible(stamp, origin)) {
      if (witness && origin.changedAt < witness.askedAt) origin.disputed = true;
      return origin.disputed;
    }
    // A host without a valid copy lists an epoch as if it had begun without VMs, see entries().
    const hasDigest = witness !== undefined || stamp.seq > 0 || stamp.digest !== NOTHING;
    const isSame = hasDigest && stamp.digest === known.digest && !origin.broken;
    if (order === 0) {
      if (hasDigest && !isSame) origin.broken = true;
      return origin.broken;
    }
    if (isSame && stamp.epoch > known.epoch && known.epoch !== UNKNOWN) { // only the epoch is new
      changeLog.renew(stamp.epoch, stamp.seq);
      origin.held.clear();
      origin.changedAt = this.#o.timers.now();
      origin.latest = stamp;
      return false;
    }
    if (compareStamps(stamp, origin.latest) > 0) {
      if (stamp.epoch > origin.latest.epoch) origin.held.clear();
      origin.latest = stamp;
    }
    this.#breakIfSuperseded(origin);
    return true;
  }

  /**
   * Merges a received state. From another host, it is used if it is newer than the copy. From the host
   * itself, it is used if it differs, unless the copy has changed since the request.
   */
  merge(state: OriginState, witness?: Witness): void {
    const { uuid, host } = state;
    const origin = this.#originOf(uuid);
    const order = compareStamps(state, origin.changeLog.stamp);
    const isOutdated = order < 0 && !(witness && origin.changedAt < witness.askedAt);
    if (isOutdated || (!witness && !this.#isCredible(state, origin))) return;
    const wasMissing = this.missing(uuid) !== undefined;
    const fits = (order !== 0 || origin.broken) && this.#mergeState(state, origin);
    if (witness) {
      this.#settle(state, origin, witness);
      if (wasMissing) this.#backOff(state, origin);
    }
    this.#breakIfSuperseded(origin);
    if (!fits) return;
    if (host) this.#putHost(host);
    if (state.report || witness) this.#o.onReport?.(uuid, state.report);
    this.#takeHeld(uuid, origin);
    this.#o.log.debug("received the state of a host", {
      host: uuid,
      epoch: state.epoch,
      vms: state.vms.length,
    });
  }

  /** Deletes the copy of a host's state. */
  forget(uuid: string): void {
    this.#origins.delete(uuid);
  }

  #originOf(uuid: string): Origin {
    const known = this.#origins.get(uuid);
    if (known) return known;
    const changeLog = new ChangeLog(UNKNOWN, 0, []);
    const origin: Origin = {
      changeLog,
      changedAt: -Infinity,
      held: new Map(),
      latest: changeLog.stamp,
      broken: false,
      disputed: false,
      attested: undefined,
      vain: 0,
      blockedUntil: -Infinity,
    };
    this.#origins.set(uuid, origin);
    return origin;
  }

  #breakIfSuperseded(origin: Origin): void {
    if (origin.latest.epoch > origin.changeLog.epoch) origin.broken = true;
  }

  /** Whether the epoch can be believed without a confirmation of the host itself. */
  #isCredible({ epoch }: Stamp, { changeLog }: Origin): boolean {
    return epoch <= changeLog.epoch || isBelievable(epoch, this.#o.clock());
  }

  /** Whether an outdated record cannot merely have been overtaken. */
  #contradicts({ epoch }: Stamp, { changeLog, changedAt }: Origin): boolean {
    return epoch !== changeLog.epoch || changedAt < this.#o.timers.now() - CONTRADICTION_MS;
  }

  /**
   * Whether there is room for a record that waits. The next ones take precedence over those that are far
   * ahead.
   */
  #makeRoom({ seq }: Stamp, { held }: Origin): boolean {
    if (held.size < HELD_MAX || held.has(seq)) return true;
    const farthest = held.keys().reduce((a, b) => Math.max(a, b));
    return seq < farthest && held.delete(farthest);
  }

  /** Merges a whole state, or the changes in it. False if that is impossible or the digest does not match. */
  #mergeState(state: OriginState, origin: Origin): boolean {
    const { uuid, epoch, seq, base } = state;
    if (base === undefined) return this.#replaceState(state, origin);
    const { changeLog } = origin;
    if (origin.broken || changeLog.epoch !== epoch || changeLog.seq < base) return false;
    if (seq < changeLog.seq) { // the copy contains records that the host never sent
      origin.broken = true;
      this.#o.onMissing(uuid);
      return true;
    }
    this.#mergeChanges(state, origin);
    return !origin.broken;
  }

  #replaceState(state: OriginState, origin: Origin): boolean {
    const { uuid, epoch, seq, vms } = state;
    const changeLog = origin.changeLog = new ChangeLog(epoch, seq, vms);
    origin.changedAt = this.#o.timers.now();
    if (origin.latest.epoch !== epoch) origin.held.clear();
    if (compareStamps(origin.latest, state) < 0) origin.latest = changeLog.stamp;
    origin.broken = changeLog.stamp.digest !== state.digest;
    this.#o.inventory.replaceVmsOf(uuid, vms.map((vm) => ({ ...vm, host: uuid }))); // all share one string
    if (!origin.broken) return true;
    this.#o.onNonsense?.(uuid, "its VMs are not what its digest says");
    return false;
  }

  #mergeChanges({ uuid, seq, digest, vms, gone }: OriginState, origin: Origin): void {
    for (const vm of vms) this.#put(uuid, vm, origin.changeLog, seq);
    for (const vm of gone) this.#put(uuid, vm, origin.changeLog, seq);
    this.#reach(origin, seq);
    this.#verify(uuid, origin, digest);
  }

  /**
   * Applies the version that the host itself gave. Records that claim a later version, but arrived before the
   * request, were forged.
   */
  #settle(state: OriginState, origin: Origin, { askedAt }: { readonly askedAt: Time }): void {
    origin.disputed = false;
    origin.latest = { epoch: state.epoch, seq: state.seq, digest: state.digest };
    for (const [seq, { record, heardAt }] of origin.held) {
      if (record.origin.epoch !== state.epoch || heardAt < askedAt) origin.held.delete(seq);
      else if (compareStamps(record.origin, origin.latest) > 0) origin.latest = record.origin;
    }
  }

  /** Delays the next request after an answer of the host itself. */
  #backOff(state: OriginState, origin: Origin): void {
    const { attested } = origin;
    const isNews = !attested || compareStamps(attested, state) !== 0;
    origin.attested = { epoch: state.epoch, seq: state.seq, digest: state.digest };
    origin.vain = isNews ? 0 : origin.vain + 1;
    if (isNews && state.base !== undefined) return;
    origin.blockedUntil = this.#o.timers.now() +
      Math.min(REST_MAX_MS, REST_MS * 2 ** Math.min(origin.vain, 16));
  }

  #reach(origin: Origin, seq: number): void {
    origin.changeLog.reach(seq);
    origin.changedAt = this.#o.timers.now();
  }

  /** Applies the next records, as far as they have arrived. */
  #takeHeld(uuid: string, origin: Origin): void {
    const { changeLog, held } = origin;
    // the records belong to an epoch whose state is requested
    if (origin.latest.epoch !== changeLog.epoch) return;
    for (const seq of held.keys()) if (seq <= changeLog.seq) held.delete(seq);
    while (!origin.broken) {
      const next = held.get(changeLog.seq + 1);
      if (!next) return;
      const { record } = next;
      held.delete(record.origin.seq);
      this.#apply(uuid, record, changeLog);
      this.#reach(origin, record.origin.seq);
      this.#verify(uuid, origin, record.origin.digest);
      if (!origin.broken) this.#confirm(uuid);
    }
  }

  #apply(uuid: string, record: StampedRecord, changeLog: ChangeLog): void {
    if (record.kind === "host") return this.#applyHost(record);
    const { seq } = record.origin;
    const vm = record.kind === "vm" ? record.vm : this.#after(uuid, record.event);
    if (vm?.runstate === Runstate.deleted) this.#put(uuid, vm.uuid, changeLog, seq);
    else if (vm) this.#put(uuid, vm, changeLog, seq);
  }

  /** The VM after an event. Undefined if the VM is unknown, which the digest will show. */
  #after(uuid: string, event: VmEvent): VmInfo | undefined {
    const claim = this.#o.inventory.claimsOf(uuid).get(event.uuid);
    return claim && { ...toVmInfo(claim), runstate: event.runstate, ts: event.ts };
  }

  #applyHost({ host: info, report }: HostRecord): void {
    this.#o.onReport?.(info.uuid, report);
    this.#putHost(hostOf(info, this.#o.inventory.host(info.uuid), info.cstate));
  }

  /** Limits the time to now, because the host's clock may be ahead. */
  #putHost(host: Host): void {
    const { inventory, clock } = this.#o;
    inventory.putHost({ ...host, ts: Math.min(host.ts, clock()) });
  }

  #confirm(uuid: string): void {
    this.#o.inventory.confirm(uuid, this.#o.clock());
  }

  /** Stores what a host sent about one of its VMs. A UUID alone means that the host no longer has the VM. */
  #put(origin: string, vm: VmInfo | string, changeLog: ChangeLog, seq: number): void {
    const { inventory } = this.#o;
    const uuid = typeof vm === "string" ? vm : vm.uuid;
    const claim = inventory.claimsOf(origin).get(uuid);
    const after = typeof vm === "string" ? undefined : { ...vm, host: origin };
    changeLog.change(uuid, claim && toVmInfo(claim), after, seq);
    if (after && (claim || inventory.claimsOf(origin).size < HOST_VMS_MAX)) inventory.putVm(after);
    else inventory.removeVm(uuid, Infinity, origin);
  }

  #verify(uuid: string, origin: Origin, digest: string): void {
    if (origin.changeLog.stamp.digest === digest) return;
    origin.broken = true;
    this.#o.onContradiction?.(uuid);
  }
}
