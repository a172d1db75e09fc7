// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmInfo } from "../../model/vm.ts";
import { toVmInfo } from "../inventory/claims.ts";
import type { OriginState, Want } from "../../wire/origins.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import { ChangeLog } from "./change_log.ts";
import { stateFor } from "./state_answer.ts";
import type { Stamp } from "../../wire/stamp.ts";

/** A change of a VM as other hosts see it. */
export interface Publication {
  readonly before: VmInfo | undefined;
  readonly after: VmInfo | undefined;
}

/**
 * The published state of this host. The inventory changes first, and other hosts see a change once it is
 * published. Only then does it get a sequence number, so that changes that were never sent leave no gap.
 */
export class LocalOrigin implements Disposable {
  readonly uuid: string;
  readonly #inventory: Inventory;
  readonly #report: (() => HostReport) | undefined;
  readonly #published = new Map<string, VmInfo>();
  readonly #changeLog: ChangeLog;
  readonly #pending = new Set<string>();
  readonly #watch: Disposable;

  /**
   * Publishes everything that the inventory has of this host.
   * @param report the report that is sent with the host's record
   * @param onPending called when a VM has changed
   */
  constructor(
    o: {
      readonly inventory: Inventory;
      readonly self: string;
      readonly epoch: number;
      readonly report?: (() => HostReport) | undefined;
      readonly onPending: () => void;
    },
  ) {
    this.#report = o.report;
    this.uuid = o.self;
    this.#inventory = o.inventory;
    for (const claim of o.inventory.claimsOf(o.self).values()) {
      this.#published.set(claim.uuid, toVmInfo(claim));
    }
    this.#changeLog = new ChangeLog(o.epoch, 0, this.#published.values());
    this.#watch = o.inventory.watch({
      claim: (host, uuid) => {
        if (host !== o.self) return;
        this.#pending.add(uuid);
        o.onPending();
      },
    });
  }

  get stamp(): Stamp {
    return this.#changeLog.stamp;
  }

  /** The number of published VMs. */
  get count(): number {
    return this.#published.size;
  }

  /** VMs with unpublished changes, in the order of those changes. */
  get pending(): ReadonlySet<string> {
    return this.#pending;
  }

  /**
   * Publishes the current state of a VM. Returns undefined if it has not changed since it was last published.
   */
  publish(uuid: string): Publication | undefined {
    this.#pending.delete(uuid);
    const claim = this.#inventory.claimsOf(this.uuid).get(uuid);
    const before = this.#published.get(uuid);
    const after = claim && toVmInfo(claim);
    if (!before && !after) return undefined;
    if (after) this.#published.set(uuid, after);
    else this.#published.delete(uuid);
    const seq = this.#changeLog.seq + 1;
    this.#changeLog.change(uuid, before, after, seq);
    this.#changeLog.reach(seq);
    return { before, after };
  }

  /** Publishes all pending changes. */
  publishAll(): void {
    for (const uuid of this.#pending) this.publish(uuid);
  }

  /** Publishes the host's record. It changes all the time, so it is never pending. */
  publishHost(): void {
    this.#changeLog.reach(this.#changeLog.seq + 1);
  }

  /** Starts a new epoch. */
  renew(epoch: number): void {
    this.#changeLog.renew(epoch, 0);
  }

  /** The published state, for another host. */
  state(want: Want): OriginState {
    return stateFor(want, {
      uuid: this.uuid,
      changeLog: this.#changeLog,
      host: this.#inventory.host(this.uuid),
      report: this.#report?.(),
      vm: (uuid) => this.#published.get(uuid),
      vms: () => this.#published.values(),
    });
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }
}
