// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect } from "preact/hooks";
import { ask } from "./api.ts";
import { cluster, clusterChange } from "./store.ts";

export const NEEDS_LEASES = "it needs leases, which are not set up";

let isLacking = false;
let askedInEpoch = 0;

/** Whether high availability is known to be impossible, and no VM has it. */
export function lacksLeases(): boolean {
  return isLacking;
}

/** Keeps {@link lacksLeases} up to date. A cluster with leases is asked once, as its answer may be long. */
export function useLeaseCheck(isNeeded: boolean = true): void {
  useEffect(() => {
    if (!isNeeded) return;
    if (askedInEpoch === cluster.epoch && !isLacking || cluster.link.user?.scope?.hosts) return;
    askedInEpoch = cluster.epoch;
    ask("GET /ha").then(({ noleases, vms }) => {
      isLacking = noleases !== undefined && vms.length === 0;
      clusterChange.set();
    }, () => isLacking = false);
  }, [cluster.epoch, isNeeded]);
}
