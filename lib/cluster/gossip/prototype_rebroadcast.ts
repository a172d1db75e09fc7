// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../std/clock.ts";
import type { VmInfo } from "../../model/vm.ts";
import { clusterBytesPerSecond } from "./budget.ts";
import { isSettled, toVmInfo, type VmEntry } from "../inventory/claims.ts";
import type { Inventory } from "../inventory/inventory.ts";
import { encodeHostInfo, encodeVmInfo, hostInfoOf, RECORD_NAMES } from "../../wire/records.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";

/** The prototype expects a repetition of everything after this time (protocol.md §2). */
const CYCLE_MS = 15_000;
/** The usual size of an encoded VM record, to estimate the length of a cycle. */
const USUAL_VI_BYTES = 200;
/** The share of Serf's capacity for repetitions. */
const SHARE = 0.3;

/** Dependencies of {@link PrototypeRebroadcast}. */
export interface PrototypeRebroadcastOptions {
  readonly inventory: Inventory;
  /** The UUID of this host. */
  readonly self: string;
  readonly timers: Timers;
  readonly clock: Clock;
  /** The number of live members, this host included. */
  readonly members: () => number;
  readonly broadcast: (name: string, payload: Uint8Array) => void;
}

/**
 * Repeats all records for hosts of the prototype, which have no other way to recover lost ones. The records
 * have no version, so virtxd hosts ignore them. They are spread evenly over a cycle, which gets longer if
 * they would overload Serf.
 */
export class PrototypeRebroadcast implements Disposable {
  readonly #o: PrototypeRebroadcastOptions;
  #job: Job | undefined;
  /** The VMs that this cycle has yet to send. */
  #rest: string[] = [];
  #stepMs = CYCLE_MS;

  constructor(options: PrototypeRebroadcastOptions) {
    this.#o = options;
  }

  /** Starts or stops the repetition. */
  set active(active: boolean) {
    if (active === (this.#job !== undefined)) return;
    this[Symbol.dispose]();
    if (!active) return;
    this.#job = new Job(() => this.#step(), { timers: this.#o.timers, pauseMs: () => this.#stepMs })
      .runIn(CYCLE_MS);
  }

  [Symbol.dispose](): void {
    this.#job?.[Symbol.dispose]();
    this.#job = undefined;
    this.#rest = [];
  }

  #beginCycle(): void {
    const { inventory, self, members } = this.#o;
    const host = inventory.host(self);
    if (host) this.#send(RECORD_NAMES.host, encodeHostInfo(hostInfoOf(host)));
    const vms = this.#rest = [...inventory.claimsOf(self).keys()];
    const bytesPerSecond = SHARE * clusterBytesPerSecond(members()) / members();
    const shareMs = vms.length * USUAL_VI_BYTES / bytesPerSecond * 1000;
    this.#stepMs = Math.max(CYCLE_MS, shareMs) / (vms.length + 1);
  }

  #step(): void {
    const vm = this.#rest.pop();
    if (!vm) return this.#beginCycle();
    const now = this.#o.inventory.claimsOf(this.#o.self).get(vm);
    if (now) this.#send(RECORD_NAMES.vm, encodeVmInfo(this.#confirmed(now)));
  }

  /**
   * Sets the time to now, because the newest record counts for the prototype. Otherwise an old record of a
   * host that the VM has left would stay valid for ever. The time of a migrating VM is kept: the other host
   * may have a newer record.
   */
  #confirmed(entry: VmEntry): VmInfo {
    const vm = toVmInfo(entry);
    return isSettled(entry) ? { ...vm, ts: Math.max(vm.ts, this.#o.clock()) } : vm;
  }

  #send(name: string, payload: Uint8Array | undefined): void {
    if (payload) this.#o.broadcast(name, payload);
  }
}
