// SPDX-License-Identifier: GPL-2.0-or-later
import { type Clock, systemClock } from "../../std/clock.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import { HOST_VMS_MAX } from "../../model/limits.ts";
import type { VmInfo } from "../../model/vm.ts";
import { isSettled, toVmInfo, type VmEntry } from "../inventory/claims.ts";
import { hostOf } from "../inventory/host_record.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { GossipRecord, VmEvent } from "../../wire/records.ts";
import type { Timers } from "../../std/timers.ts";

/** The number of deletions and moves that are remembered. Further ones displace the oldest. */
const ENDED_MAX = 10_000;

/**
 * The prototype repeats every VM each 15 s (protocol.md §2). A VM that has been missing for this long is
 * gone.
 */
const FORGOTTEN_MS = 5 * 60_000;
/**
 * Likewise, after two missed repetitions, for a VM that has just moved. The source of a migration still
 * reports its domain after the target has, so the latest record may be from the host that the VM has left.
 */
const MOVED_MS = 35_000;
/** After this time a host has sent each of its VMs once. */
const TOLD_MS = 20_000;

/** Marks older records of a VM as outdated: it was deleted, or another host has had it since. */
interface Ended {
  /** Records up to this time are outdated, in UTC milliseconds. */
  readonly ts: number;
  /** When this was noticed, on the clock of the timers. */
  readonly at: number;
}

/**
 * Processes the records of hosts that run the Go prototype. They have no sequence numbers, so they are
 * ordered by time as the prototype does: an older record loses, also against one from another host, because
 * the host that a VM leaves does not report that. Deletions are not always reported either, so VMs that are
 * no longer repeated are removed.
 */
export class PrototypeHosts implements Disposable {
  readonly #inventory: Inventory;
  readonly #timers: Timers;
  readonly #clock: Clock;
  /** When each VM of each host expires, unless it is reported again. */
  readonly #expiries = new Map<string, Map<string, number>>();
  /** By VM, in the order in which they were noticed. */
  readonly #ended = new Map<string, Ended>();
  readonly #watch: Disposable;

  /** When each host became active. */
  readonly #since = new Map<string, number>();

  constructor(o: { inventory: Inventory; timers: Timers; clock?: Clock }) {
    this.#inventory = o.inventory;
    this.#timers = o.timers;
    this.#clock = o.clock ?? systemClock;
    this.#watch = o.inventory.watch({
      claim: (_host, uuid, claim) => {
        if (claim && this.#expiries.size > 0) this.#supersede(uuid, claim);
      },
    });
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }

  /** Processes a record. Times in the future are set to now, otherwise later records would be ignored. */
  receive(record: GossipRecord): void {
    const ts = (of: { readonly ts: number }) => Math.min(of.ts, this.#clock());
    switch (record.kind) {
      case "host": {
        const known = this.#inventory.host(record.host.uuid);
        const host = { ...record.host, ts: ts(record.host) };
        if (known && known.ts > host.ts) return;
        this.sweep(host.uuid);
        return this.#inventory.putHost(hostOf(host, known, HostState.active));
      }
      case "vm": {
        const vm = { ...record.vm, ts: ts(record.vm) };
        return this.#receiveVm(vm, vm);
      }
      case "event": {
        const event = { ...record.event, ts: ts(record.event) };
        // A VM that comes from another host keeps its name. The details of an unknown VM arrive with the next
        // repetition.
        const known = this.#inventory.claimsOf(event.host).get(event.uuid) ?? this.#inventory.vm(event.uuid);
        return this.#receiveVm(event, known && { ...toVmInfo(known), ...event });
      }
    }
  }

  /** Records that a host has become active. */
  meet(host: string): void {
    this.#since.set(host, this.#timers.now());
  }

  /** Whether an active host has had the time to report all of its VMs. */
  hasTold(host: string): boolean {
    return (this.#since.get(host) ?? Infinity) <= this.#timers.now() - TOLD_MS;
  }

  /** Deletes what is known of a host. */
  forget(host: string): void {
    this.#expiries.delete(host);
    this.#since.delete(host);
  }

  /** Removes the VMs that an active host has not repeated. */
  sweep(host: string): void {
    const expiries = this.#expiries.get(host);
    for (const [uuid, expiry] of expiries ?? []) {
      if (expiry > this.#timers.now()) continue;
      expiries?.delete(uuid);
      this.#inventory.removeVm(uuid, Infinity, host);
    }
  }

  #receiveVm({ uuid, host, runstate, ts }: VmEvent, vm: VmInfo | undefined): void {
    const claims = this.#inventory.claimsOf(host);
    const known = claims.get(uuid);
    if (known ? known.ts > ts : claims.size >= HOST_VMS_MAX) return;
    if (runstate === Runstate.deleted) {
      this.#end(uuid, ts);
      this.#expireSoon(uuid);
    } else if (!known && this.#isOver(uuid, ts)) return;
    const expiries = this.#expiries.get(host) ?? new Map<string, number>();
    this.#expiries.set(host, expiries);
    if (runstate === Runstate.deleted) {
      expiries.delete(uuid);
      this.#inventory.removeVm(uuid, ts, host);
    } else if (vm) {
      expiries.set(uuid, this.#timers.now() + (this.#mayHaveLeft(uuid, host) ? MOVED_MS : FORGOTTEN_MS));
      this.#inventory.putVm(vm);
    }
  }

  /** Whether another host has the VM too, or it was moved or deleted a moment ago. */
  #mayHaveLeft(uuid: string, host: string): boolean {
    const endedAt = this.#ended.get(uuid)?.at ?? -Infinity;
    return endedAt > this.#timers.now() - MOVED_MS ||
      this.#inventory.claimsTo(uuid).some((other) =>
        other.host !== host && other.cstate === HostState.active
      );
  }

  /**
   * Whether a host's first record of a VM is outdated: the VM was deleted, or another host has had it since.
   */
  #isOver(uuid: string, ts: number): boolean {
    const ended = this.#ended.get(uuid);
    if (ended && ts <= ended.ts && ended.at > this.#timers.now() - FORGOTTEN_MS) return true;
    return this.#inventory.claimsTo(uuid).some((other) =>
      ts <= other.ts && other.cstate === HostState.active
    );
  }

  /**
   * Makes older records of prototype hosts outdated when another host has the VM. Among prototype hosts the
   * newer time counts. The record of a virtxd host always wins, unless the VM is migrating.
   */
  #supersede(uuid: string, by: VmEntry): void {
    const isPrototype = this.#expiries.has(by.host);
    if (!isPrototype && !isSettled(by)) return;
    const others = [...this.#inventory.claimsTo(uuid)].filter(({ host }) =>
      host !== by.host && this.#expiries.has(host)
    );
    for (const { host, ts } of others) {
      if (isPrototype && ts >= by.ts) continue;
      this.#end(uuid, ts);
      this.#expiries.get(host)?.delete(uuid);
      this.#inventory.removeVm(uuid, ts, host);
    }
  }

  /** A deleted VM may still be listed on the host that it had left before. */
  #expireSoon(uuid: string): void {
    for (const { host } of this.#inventory.claimsTo(uuid)) {
      this.#expiries.get(host)?.set(uuid, this.#timers.now() + MOVED_MS);
    }
  }

  #end(uuid: string, ts: number): void {
    const before = this.#ended.get(uuid);
    this.#ended.delete(uuid);
    this.#ended.set(uuid, { ts: Math.max(ts, before?.ts ?? 0), at: this.#timers.now() });
    for (const oldest of this.#ended.keys()) {
      if (this.#ended.size <= ENDED_MAX) break;
      this.#ended.delete(oldest);
    }
  }
}
