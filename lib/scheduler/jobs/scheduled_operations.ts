// SPDX-License-Identifier: GPL-2.0-or-later
/** Runs the work of a schedule as operations that users can see and cancel. */
import type { HostMonitor } from "../../host/monitor.ts";
import { newIdOfHost } from "../../model/cluster/host_id.ts";
import { Runstate } from "../../model/enums.ts";
import { orFailure, VirtxError } from "../../model/error.ts";
import type { OperationObject } from "../../model/operation.ts";
import type { OperationControl } from "../../vm/operations/operation_handle.ts";
import type { Operations } from "../../vm/operations/operations.ts";
import { busyCause } from "../../vm/queue/errors.ts";
import { CancelledByUser, isVmGone } from "./retries.ts";

/** The operations that need their VM to stay in its run state, and on its host. */
const ON_VM: readonly string[] = ["VmBackup", "SnapshotCreate", "SnapshotDelete"];

export type ScheduledOperation = (
  op: string,
  vm: string,
  work: (control: OperationControl) => Promise<unknown>,
  objects?: readonly OperationObject[],
) => Promise<unknown>;

interface Options {
  readonly hostUuid: string;
  readonly operations: Pick<Operations, "run">;
  readonly monitor: Pick<HostMonitor, "domain" | "refresh">;
}

/** The operations reject with errors from which `setbackOf` can tell a collision from a failure. */
export function scheduledOperations(
  { hostUuid, operations, monitor }: Options,
): ScheduledOperation {
  async function hasChanged(vm: string, before: Runstate | undefined): Promise<boolean> {
    // libvirt's event may still be on its way. If libvirt does not answer, the last known state applies.
    await orFailure(monitor.refresh(vm));
    const now = monitor.domain(vm)?.runstate;
    return now !== before || now === undefined || now === Runstate.migrating;
  }

  return (op, vm, work, objects) =>
    operations.run({ id: newIdOfHost(hostUuid), op, vm, objects, by: "schedule" }, async (control) => {
      const before = monitor.domain(vm)?.runstate;
      try {
        return await work(control);
      } catch (error) {
        if (!(error instanceof VirtxError)) throw error;
        if (error.kind === "cancelled" && control.signal.aborted) throw new CancelledByUser(error);
        const isRefusal = ["conflict", "refused", "not_found"].includes(error.kind);
        const hasCollided = busyCause(error) !== undefined || isVmGone(error);
        if (hasCollided || isRefusal && ON_VM.includes(op) && await hasChanged(vm, before)) {
          throw new VirtxError("cancelled", error.detail, { cause: error });
        }
        throw error;
      }
    }).done;
}
