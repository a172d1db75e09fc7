// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Leases } from "../../lease/leases.ts";
import { Runstate } from "../../model/enums.ts";
import type { RunningLists } from "../../registry/running_lists.ts";
import { Job } from "../../std/regularly.ts";
import type { Storage } from "../../storage/host/storage.ts";

/** The states in which a guest would hold its lease. */
const EXECUTING: readonly (Runstate | undefined)[] = [
  Runstate.running,
  Runstate.migrating,
  Runstate.pmsuspended,
];

/** Dependencies of {@link listRunningGuests}. */
export interface RunningGuestsOptions {
  readonly monitor: Pick<HostMonitor, "uuid" | "domains" | "onEvent" | "onSample">;
  readonly storage: Pick<Storage, "refusal"> & { readonly leases: Pick<Leases, "member"> };
  readonly lists: RunningLists;
  readonly log: Logger;
}

/**
 * Keeps this host's list of running guests up to date while it is in the lockspace, until disposed. In a copy
 * of the storage, a held lease shows that a VM ran. This shows the same for VMs that have none.
 */
export function listRunningGuests({ monitor, storage, lists, log }: RunningGuestsOptions): Disposable {
  let written: string | undefined;
  const update = async (): Promise<void> => {
    if (storage.leases.member === undefined) return;
    const vms = [...monitor.domains()].filter(({ runstate }) => EXECUTING.includes(runstate))
      .map(({ uuid }) => uuid).sort();
    if (vms.join() === written || await storage.refusal() !== undefined) return;
    written = undefined; // a write that fails may have happened
    await lists.write(monitor.uuid, vms);
    written = vms.join();
  };
  const held = new DisposableStack();
  const job = held.use(
    new Job(update, {
      onFailure: (error) => logPeriodicFailure(log, "cannot list the running guests", error),
    }),
  );
  held.use(monitor.onSample(() => job.run()));
  held.use(monitor.onEvent(({ kind }) => kind === "lifecycle" && job.run()));
  return held;
}
