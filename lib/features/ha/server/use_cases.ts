// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaFailover, HaFreeze } from "../../../model/api.gen.ts";
import type { Mode } from "../../../model/dry_run.ts";
import type { EvictedVm, HaEvent, HaPolicyChange, HaStatus } from "../../../model/cluster/ha.ts";
import type { FenceDevices } from "./fence/devices.ts";

/** An administrator's request to an isolated host. `seconds` is how long its guests have to shut down. */
export interface EvictionOrder {
  readonly host: string;
  readonly seconds: number;
  readonly by: string;
}

/** What the API needs of high availability. Changes throw the VirtxErrors of the shared storage. */
export interface HaUseCases {
  /** What this host sees now, or saw last if the storage or sanlock does not answer. */
  status(): Promise<HaStatus>;
  /** The same at less cost, if only hosts or one VM matter. Empty on a host that uses no leases. */
  glance(vm?: string): Promise<HaStatus>;
  /**
   * Gives a VM of this host high availability, or changes its policy and forgets its crashes and lost hosts.
   * A guest gets its leases now. If it cannot take them, the VM is unprotected until its next start.
   * @returns a warning, if there is one
   * @throws VirtxError `ha_unfit`, with all reasons
   */
  enable(vm: string, change: HaPolicyChange, mode?: Mode): Promise<string | undefined>;
  /** Does nothing if the VM does not have it. */
  disable(vm: string, mode?: Mode): Promise<void>;
  freeze(
    order: { readonly seconds: number; readonly by: string; readonly reason: string },
    mode?: Mode,
  ): Promise<HaFreeze>;
  thaw(mode?: Mode): Promise<void>;
  /**
   * Asks an isolated host, through the storage, to shut down the guests that other hosts can restart.
   * @returns its VMs that have high availability and should run, by name
   * @throws VirtxError no_such_host; conflict: it is not isolated, or nothing would be restarted now
   */
  evict(order: EvictionOrder, mode?: Mode): Promise<readonly EvictedVm[]>;
  /** Calls the watcher whenever a host or a VM enters a state, until disposed. */
  watch(watcher: (event: HaEvent) => void): Disposable;
}

/** What the operations below need. The messages of errors only give the reason. */
export interface FencingUseCases {
  /** The predicted failover times of these hosts. Undefined if the storage does not tell in time. */
  failoverTimes(hosts: HaStatus["hosts"]): Promise<readonly HaFailover[] | undefined>;
  /** Undefined if the cluster is not secured. */
  readonly devices: Pick<FenceDevices, "list" | "status" | "set" | "remove" | "test"> | undefined;
  /** See fence/confirmation.ts. */
  confirmDead(host: string, by: string, mode?: Mode): Promise<number>;
  isKnown(host: string): boolean;
  nameOf(host: string): string;
}
