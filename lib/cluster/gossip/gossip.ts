// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../std/clock.ts";
import { Runstate } from "../../model/enums.ts";
import type { Host } from "../../model/cluster/host.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Budget } from "./budget.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { LocalOrigin, Publication } from "../replication/local_origin.ts";
import {
  encodeHostInfo,
  encodeVmEvent,
  encodeVmInfo,
  EVENT_OVERHEAD,
  type HostInfo,
  hostInfoOf,
  RECORD_LIMIT,
  RECORD_NAMES,
} from "../../wire/records.ts";
import type { Seal } from "../../pki/seal.ts";
import { Job } from "../../std/regularly.ts";
import { jittered, type Random, type Timers } from "../../std/timers.ts";

/** The usual size of an encoded event, to estimate how long many of them take. */
const USUAL_EVENT_BYTES = 160;
const USUAL_HOST_BYTES = 280;

/** If the pending changes would take longer than this to send, the other hosts request them instead. */
const PATIENCE_MS = 2000;

/** A host's record is sent again when this share of its memory has been taken or freed. */
const NOTICEABLE = 0.05;
/**
 * The shortest time between two records with new figures, and the longest without any record. Large clusters
 * have longer ones, so that only one or two hosts send per second.
 */
const FIGURES_MS = 15_000;
const SILENCE_MS = 60_000;
const FIGURES_MS_PER_MEMBER = 500;
const SILENCE_MS_PER_MEMBER = 1000;

/** Dependencies of {@link Gossip}. */
export interface GossipOptions {
  readonly inventory: Inventory;
  readonly origin: LocalOrigin;
  readonly budget: Budget;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Logger;
  /** The report that is sent with the host's record. */
  readonly report?: (() => HostReport) | undefined;
  /** The number of live members, this host included. */
  readonly members: () => number;
  /** Signs the records. Undefined if this host is not secured. */
  readonly seal?: Seal | undefined;
  /** Broadcasts a record. */
  readonly broadcast: (name: string, payload: Uint8Array) => void;
  /** Called when a record that the other hosts need cannot be sent. */
  readonly onUnsent?: (reason: string) => void;
}

/**
 * Decides what this host broadcasts, and when. Within the budget a change of a VM is sent at once. Beyond it,
 * changes wait, and only the last state of each VM is sent. If too many wait, all are published together, and
 * a single host record is sent. Its version shows the other hosts that they miss something, and they request
 * it. If even that record has to wait, the periodic comparison finds the difference.
 */
export class Gossip implements Disposable {
  readonly #o: GossipOptions;
  readonly #watch: Disposable;
  #silent = true;
  /** Collects simultaneous changes. */
  readonly #changes: Job;
  /** Sends what is pending, and again when the budget allows the next record. */
  readonly #sending: Job;
  /** Sends the host's record, and again after a silence. */
  readonly #announcing: Job;
  /** Whether the host's record has to be sent. */
  #hostDue = false;
  #hostSent: { readonly info: HostInfo; readonly total: number; readonly at: number } | undefined;

  constructor(options: GossipOptions) {
    const { timers, random, members } = this.#o = options;
    const silenceMs = (): number => Math.max(SILENCE_MS, members() * SILENCE_MS_PER_MEMBER);
    this.#changes = new Job(() => this.#sending.run(), { timers });
    this.#sending = new Job(() => this.#sendPending(), { timers });
    this.#announcing = new Job(() => this.#sendHost(), {
      timers,
      pauseMs: () => this.#silent ? undefined : jittered(silenceMs(), 0.5, random),
    });
    this.#watch = options.inventory.watch({
      host: (uuid, entry) => {
        if (uuid === options.origin.uuid && entry) this.#considerHost(entry);
      },
    });
  }

  /** Starts to broadcast, or continues after {@link pause}. Sends the host's record at once. */
  start(): void {
    this.#silent = false;
    this.announce();
    this.vmChanged();
  }

  /** Sends the host's record. */
  announce(): void {
    this.#announcing.run();
  }

  /** Sends the host's record, with the changed report, as soon as the budget allows. */
  reportChanged(): void {
    this.#hostDue = true;
    this.vmChanged();
  }

  /** Stops broadcasting. Changes are published for hosts that request them. */
  pause(): void {
    this.#silent = true;
    this.vmChanged();
  }

  /** Sends pending changes of VMs. Simultaneous changes are handled together. */
  vmChanged(): void {
    this.#changes.runIn(0);
  }

  /**
   * Publishes all changes for a host that requests them now. Other hosts will request what cannot be sent at
   * once.
   */
  flush(): void {
    const { origin } = this.#o;
    if (origin.pending.size === 0) return;
    this.#sending.run();
    if (origin.pending.size === 0) return;
    origin.publishAll();
    this.#hostDue = true;
  }

  [Symbol.dispose](): void {
    this.#silent = true;
    this.#watch[Symbol.dispose]();
    for (const job of [this.#changes, this.#sending, this.#announcing]) job[Symbol.dispose]();
  }

  #sendPending(): void {
    const { origin, budget } = this.#o;
    if (this.#silent) return origin.publishAll();
    const { size } = origin.pending;
    if (size > 0 && budget.waitMs(size * USUAL_EVENT_BYTES) > PATIENCE_MS) {
      this.#o.log.info("too many changes to broadcast, other hosts will request them", { vms: size });
      origin.publishAll();
      this.#hostDue = true;
    }
    for (const uuid of origin.pending) {
      if (this.#mustWait(USUAL_EVENT_BYTES)) return;
      const publication = origin.publish(uuid);
      if (publication && !this.#sendVm(publication)) this.#hostDue = true; // too long to send
    }
    if (this.#hostDue && !this.#mustWait(USUAL_HOST_BYTES)) this.announce();
  }

  /** Whether the budget is exhausted. If so, plans the next attempt. */
  #mustWait(bytes: number): boolean {
    const waitMs = this.#o.budget.waitMs(bytes);
    if (waitMs > 0) this.#sending.runIn(waitMs);
    return waitMs > 0;
  }

  /** Sends the change of a VM. Returns false if it does not fit into a record. */
  #sendVm({ before, after }: Publication): boolean {
    const { stamp } = this.#o.origin;
    if (!after) {
      if (!before) return true;
      // For the prototype the newest record counts (protocol.md §2). If another host has the VM by now, its
      // record must win.
      const isElsewhere = this.#o.inventory.vm(before.uuid) !== undefined;
      const ts = isElsewhere ? before.ts : Math.max(before.ts, this.#o.clock());
      const event = { ...before, runstate: Runstate.deleted, ts };
      return this.#send(RECORD_NAMES.event, encodeVmEvent(event, stamp));
    }
    const onlyRunstate = before && before.name === after.name && before.vlanid === after.vlanid &&
      before.vcpus === after.vcpus && before.memory === after.memory &&
      before.managedsave === after.managedsave &&
      JSON.stringify(before.custom) === JSON.stringify(after.custom);
    return onlyRunstate
      ? this.#send(RECORD_NAMES.event, encodeVmEvent(after, stamp))
      : this.#send(RECORD_NAMES.vm, encodeVmInfo(after, stamp));
  }

  /** Sends the host's record if it has changed noticeably and was not sent recently. */
  #considerHost(host: Host): void {
    if (this.#silent || !this.#hostSent) return;
    const { info, total, at } = this.#hostSent;
    const { memoryavailable, hpavailable, memorybudget, ...rest } = hostInfoOf(host);
    const moved = Math.max(
      Math.abs(memoryavailable - info.memoryavailable),
      Math.abs(hpavailable - info.hpavailable),
      Math.abs((memorybudget?.headroom ?? 0) - (info.memorybudget?.headroom ?? 0)),
    );
    const hasNewLimits = memorybudget?.capacity !== info.memorybudget?.capacity ||
      memorybudget?.reserve !== info.memorybudget?.reserve;
    const isOther = Object.entries(rest).some(([field, value]) =>
      field !== "ts" && info[field as keyof HostInfo] !== value
    );
    const sinceMs = this.#o.timers.now() - at;
    const figuresMs = Math.max(FIGURES_MS, this.#o.members() * FIGURES_MS_PER_MEMBER);
    if (isOther || hasNewLimits || (moved >= NOTICEABLE * total && sinceMs >= figuresMs)) this.announce();
  }

  #sendHost(): void {
    const { origin, inventory, timers } = this.#o;
    const host = inventory.host(origin.uuid);
    if (!host || this.#silent) return;
    this.#hostDue = false;
    origin.publishHost();
    const info = hostInfoOf(host);
    const { memory, hp } = host.resources;
    this.#hostSent = { info, total: Math.max(1, memory.total + hp.total), at: timers.now() };
    const { stamp } = origin;
    const report = this.#o.report?.();
    const isSent = this.#send(RECORD_NAMES.host, encodeHostInfo(info, stamp, report)) ||
      this.#send(RECORD_NAMES.host, encodeHostInfo({ ...info, memorybudget: undefined }, stamp, report)) ||
      this.#send(RECORD_NAMES.host, encodeHostInfo(info, stamp));
    if (!isSent) this.#o.onUnsent?.("this host's record is too long");
  }

  /** Returns false if the record, with its signature, does not fit into an event. */
  #send(name: string, record: Uint8Array | undefined): boolean {
    const { seal, budget, broadcast } = this.#o;
    const payload = record && seal ? seal.close(name, record) : record;
    if (!payload || payload.length > RECORD_LIMIT) return false;
    budget.spend(payload.length + EVENT_OVERHEAD);
    broadcast(name, payload);
    return true;
  }
}
