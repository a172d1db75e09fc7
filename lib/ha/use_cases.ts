// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaEvent, HaFreeze, HaPolicyChange, HaStatus } from "../model/ha.ts";

/** What the API needs of high availability. Changes throw the VirtxErrors of the shared storage. */
export interface HaUseCases {
  /** What this host sees now, or saw last if the storage or sanlock does not answer. */
  status(): Promise<HaStatus>;
  /** The same at less cost, if only hosts or one VM matter. Empty on a host that uses no leases. */
  glance(vm?: string): Promise<HaStatus>;
  /**
   * Gives a VM of this host high availability, or changes its policy and forgets its crashes and lost hosts.
   * @returns a warning, if there is one
   * @throws VirtxError `ha_unfit`, with all reasons
   */
  enable(vm: string, change: HaPolicyChange): Promise<string | undefined>;
  /** Does nothing if the VM does not have it. */
  disable(vm: string): Promise<void>;
  freeze(
    order: { readonly seconds: number; readonly by: string; readonly reason: string },
  ): Promise<HaFreeze>;
  thaw(): Promise<void>;
  /** Calls the watcher whenever a host or a VM enters a state, until disposed. */
  watch(watcher: (event: HaEvent) => void): Disposable;
}
