// SPDX-License-Identifier: GPL-2.0-or-later
import { isSettled } from "../../cluster/inventory/claims.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import type { HostMonitor, LocalDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import { activityOf } from "./activity.ts";
import { HostState, MigrationType, Runstate } from "../../model/enums.ts";
import { newIdOfHost } from "../../model/cluster/host_id.ts";
import { COLD_MIGRATION } from "../../model/vm.ts";
import type { Clock } from "../../std/clock.ts";
import { delay } from "../../std/delay.ts";
import type { OperationControl } from "../../vm/operations/operation_handle.ts";
import type { Operations } from "../../vm/operations/operations.ts";
import type { VmService } from "../../vm/service/service.ts";
import type { OtherHosts } from "../../vm/interfaces/other_hosts.ts";
import type { DrainedHost, OwnVm } from "./ports.ts";
import { messageAt } from "../../model/message.ts";

/** Dependencies of {@link thisHost}. */
export interface ThisHostOptions {
  readonly monitor: Pick<HostMonitor, "uuid" | "domain" | "domains" | "memory">;
  readonly inventory: Pick<Inventory, "host" | "vm" | "claimsTo">;
  readonly vms: Pick<
    VmService,
    | "boot"
    | "coldTargets"
    | "lookAt"
    | "migrate"
    | "migration"
    | "migrations"
    | "migrationTargets"
    | "primitives"
    | "restarts"
  >;
  readonly operations: Pick<Operations, "run" | "list">;
  readonly hypervisor: Pick<Hypervisor, "activeDomains" | "qemuPid">;
  readonly hostSettings: Pick<HostSettingsRecords, "cachedOf">;
  readonly others: OtherHosts;
  readonly clock: Clock;
  readonly log: Logger;
}

/** This host for a drain. Each change is an operation, so that users can see and cancel it. */
export function thisHost(
  { monitor, inventory, vms, operations, hypervisor, hostSettings, others, clock, log }: ThisHostOptions,
): DrainedHost {
  const operate = <T>(op: string, vm: string, by: string, work: (control: OperationControl) => Promise<T>) =>
    operations.run({ id: newIdOfHost(monitor.uuid), op, vm, by }, work);
  const { owed } = vms.primitives;
  return {
    uuid: monitor.uuid,
    others,
    clock,
    monotonic: () => performance.now(),
    log,
    pause: delay,
    nameOf: (host) => inventory.host(host)?.def.name ?? host,
    vms: () => Array.from(monitor.domains(), ownVm),
    vm(uuid) {
      const domain = monitor.domain(uuid);
      return domain && ownVm(domain);
    },
    activity: () => activityOf({ hypervisor, monitor, operations }),
    isCordoned: () => hostSettings.cachedOf(monitor.uuid).cordon !== undefined,
    find(vm) {
      const shown = inventory.vm(vm);
      const claims = [...inventory.claimsTo(vm)].filter(({ cstate }) => cstate === HostState.active);
      const isMoving = claims.length > 1 && claims.some((claim) => !isSettled(claim)) ||
        shown?.runstate === Runstate.migrating;
      return shown && { host: shown.host, runstate: shown.runstate, isMoving };
    },
    departures: () => vms.migrations.departures(),
    lastFailure: async (vm) => messageAt(await vms.migration(vm), "reason"),
    isPersistent: async (vm) => (await vms.lookAt(vm)).persistent,
    targets: (vm, isLive, options) =>
      isLive
        ? vms.migrationTargets(vm, { ...COLD_MIGRATION, migration_type: MigrationType.live, ...options })
        : vms.coldTargets(vm, options),
    async migrate(vm, options, by) {
      using _held = owed.hold(vm, "start");
      await owed.amend(vm, { isMoving: true });
      const { done, goesOn } = operate("VmMigrate", vm, by, async (control) => {
        const { ended } = await vms.migrate(vm, options, control);
        control.begun();
        return await ended;
      });
      await Promise.race([done, goesOn]);
      return { ended: done };
    },
    interrupt(vm) {
      const held = new DisposableStack();
      held.use(vms.restarts.interrupt(vm));
      held.use(owed.hold(vm, "start"));
      held.use(monitor.memory.hold(vm)); // so that it only moves to a host that can start it
      return held;
    },
    async owe(vm) {
      const xml = monitor.domain(vm)?.xml;
      const guest = hypervisor.qemuPid(vm, xml && libvirtName(xml)) ?? 0;
      await owed.owe(vm, { action: "start", job: "a drain", guest, mayStayOff: true });
    },
    oweNow: (vm) => owed.amend(vm, { mayStayOff: false }),
    repaid: (vm) => owed.cancel(vm, "start"),
    async shutDown(vm, force, by) {
      if (force !== 0) await owed.amend(vm, { isForced: true });
      await operate("VmShutdown", vm, by, () => vms.restarts.shutDown(vm, force !== 0)).done;
    },
    start: (vm, by) => operate("VmBoot", vm, by, (control) => vms.boot(vm, { cloud_init: [] }, control)).done,
  };
}

function ownVm({ uuid, summary: { name, custom }, runstate, stats }: LocalDomain): OwnVm {
  return { uuid, name, custom, runstate, memoryMiB: stats.memory_capacity };
}
