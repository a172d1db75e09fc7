// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { pendingChanges } from "../../domain_xml/live/plan.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { AHEAD, DRY_RUN } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { Timers } from "../../std/timers.ts";
import type { VmWork } from "../changes/work.ts";
import type { DesiredStates } from "../guest/desired_states.ts";
import type { Guests } from "../guest/guests.ts";
import type { OtherHosts } from "../interfaces/other_hosts.ts";
import type { LocalVms } from "../local/local_vms.ts";
import { OperationHandle } from "../operations/operation_handle.ts";
import type { OwedGuests } from "../owed/owed_guests.ts";
import type { WorkflowHost } from "./port.ts";
import type { VmQueue } from "../queue/queue.ts";

/** How long another host may take to start a VM. */
const START_MS = 300_000;

/** Dependencies of {@link workflowHost}. */
export interface WorkflowHostOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Pick<Inventory, "vm">;
  readonly vms: LocalVms;
  readonly queue: VmQueue;
  readonly work: VmWork;
  readonly guests: Guests;
  readonly desired: DesiredStates;
  readonly others?: OtherHosts | undefined;
  readonly owed: OwedGuests;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly fault?: FaultHook | undefined;
}

/** This host for workflows. */
export function workflowHost(o: WorkflowHostOptions): WorkflowHost {
  const { hypervisor, monitor, inventory, vms, guests, desired, owed, others } = o;
  /** QEMU's pid. It is 0 with other drivers, and libvirt may report a guest whose QEMU has just ended. */
  const pids = new Map<string, number>();
  return {
    queue: o.queue,
    closing: o.work.closing,
    clock: o.clock,
    timers: o.timers,
    owed,
    fault: o.fault,
    what: (vm, verb) => vms.what(vm, verb),
    hold: (vm) => desired.changing(vm),
    guestOf(vm) {
      const domain = monitor.domain(vm);
      if (domain === undefined || OFF.includes(domain.runstate)) {
        pids.delete(vm);
        return domain && "off";
      }
      const pid = hypervisor.qemuPid(vm, domain.xml && libvirtName(domain.xml)) ?? pids.get(vm) ?? 0;
      pids.set(vm, pid);
      return pid;
    },
    hasPending: async (vm) =>
      pendingChanges(await hypervisor.liveXml(vm), await hypervisor.definition(vm)).length > 0,
    checkStop: (vm, force) =>
      owed.checkStop(vm, () => desired.checkStop(vm, () => guests.shutdown(vm, { force }, DRY_RUN))),
    stop(vm, force, keepsWanted) {
      const stop = () => guests.shutdown(vm, { force });
      return keepsWanted ? stop() : owed.stopOnRequest(vm, () => desired.stop(vm, stop));
    },
    suspend: (vm, mode) => guests.suspend(vm, mode),
    leaveOff: (vm) => desired.stop(vm, () => Promise.resolve()),
    async checkStart(vm, options, { xml, isKilled }) {
      // Nothing can be checked of a QEMU that hangs, and a restart by force is the way out of that.
      if (isKilled && hangs(hypervisor, vm)) return [];
      const control = new OperationHandle();
      await guests.boot(vm, options, { ...AHEAD, xml, control }).catch((error) => {
        const isStuck = error instanceof VirtxError && (error.code === "vm_busy" || error.kind === "timeout");
        if (!isKilled || !isStuck) throw error;
      });
      return control.warningDetail === undefined ? [] : [control.warningDetail];
    },
    start: (vm, options, control, check) =>
      desired.start(vm, () => guests.boot(vm, options, { control, lastCheck: () => Promise.try(check) })),
    async startElsewhere(
      vm,
      { cloud_init, once, ignore_memory },
      host = inventory.vm(vm)?.host,
      by = "virtxd",
    ) {
      if (others === undefined || host === undefined || host === monitor.uuid) {
        throw new VirtxError("unreachable", msg`Cannot ${vms.what(vm, "start")}: its new host is not known`);
      }
      const path = `/vms/${vm}/runstate/boot`;
      await others.ask(host, {
        method: "POST",
        path,
        body: { cloud_init, once, ignore_memory },
        timeoutMs: START_MS,
        by,
        // Only administrators get this far with the override, and the new host checks that again.
        ...ignore_memory && { role: "admin" },
      });
    },
  };
}

function hangs(hypervisor: Hypervisor, vm: string): boolean {
  try {
    hypervisor.requireAnswers(vm);
    return false;
  } catch {
    return true;
  }
}
