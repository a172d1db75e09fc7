// SPDX-License-Identifier: GPL-2.0-or-later
import { onStorage } from "../api/pipeline/on_storage.ts";
import { logFailure, logPeriodicFailure } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { LAST_REBOOT } from "../registry/rolling_reboot.ts";
import { AdmissionControl } from "../scheduler/admission_control.ts";
import { faultOf } from "../scheduler/reboot/status.ts";
import { regularly } from "../std/regularly.ts";
import type { Scheduler } from "../scheduler/scheduler.ts";
import { inBackground } from "../std/background.ts";
import type { Access } from "./access.ts";
import { askedHosts } from "./asked_hosts.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import { periodicJobs } from "./periodic_jobs.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";

/** How often this host checks whether an upgrade has changed its CPU models or machine types. */
const PLATFORM_MS = 15_000;
/** How often a host in maintenance checks whether its drain has stalled. */
const STALL_MS = 5_000;

/** Placement, plans and maintenance. */
export interface Scheduling {
  readonly admissionControl: AdmissionControl;
  /** Loads the code when it is first needed. */
  readonly scheduler: () => Promise<Scheduler>;
}

/** Continues an interrupted drain or rolling reboot, and starts the rebalancing if it is configured. */
export function openScheduling(
  held: AsyncDisposableStack,
  { config, directories, clock, log, health, timeScale, standInReason }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement & Pick<Access, "access">,
): Scheduling {
  const { hostUuid, files, storage, objects: { rollingReboot } } = parts;
  const drainPath = directories.stateFile(hostUuid, "drain");
  let loaded: Scheduler | undefined;
  held.defer(() => loaded?.[Symbol.dispose]());
  const scheduler = async () => {
    const { Scheduler } = await import("../scheduler/scheduler.ts");
    return loaded ??= new Scheduler({
      ...parts,
      poolWatch: { list: () => [...parts.poolWatch.list(), ...parts.vms.networkPools.known] },
      others: askedHosts(parts),
      onStorage: (what, task) =>
        onStorage(files, what, async () => {
          const refusal = await storage.refusal();
          if (refusal) throw VirtxError.wrap(refusal, `Cannot ${what}`);
          await task();
        }),
      rollingReboot,
      currentUser: (user) => parts.access ? parts.access.currentUser(user) : user,
      drainPath,
      bootMarkPath: `${directories.run}/${hostUuid}.reboot`,
      clock,
      log,
    });
  };
  const scheduling = { admissionControl: new AdmissionControl(parts), scheduler };
  if (standInReason) return scheduling;
  const continueDrain = async () => {
    const last = await readIfAny(drainPath);
    if (last !== undefined && !/"phase":"(drained|resumed)"/.test(last)) await (await scheduler()).drains();
  };
  inBackground(continueDrain().catch((error) => logFailure(log, "error", "cannot continue a drain", error)));
  held.use(parts.vms.primitives.owed.onStopRequest((vm) => {
    if (!loaded && !parts.hostSettings.cachedOf(hostUuid).maintenance) return;
    scheduler().then((one) => one.drains()).then((drains) => drains.leaveOff(vm))
      .catch((error) => logFailure(log, "warn", "cannot record a stop in the drain", error, { vm }));
  }));
  periodicJobs(held, { timeScale, log })(15_000, "continue the rolling reboot", async () => {
    const reboot = rollingReboot.cached.get(LAST_REBOOT);
    const fault = reboot && faultOf(reboot, clock());
    if (fault) health.report("rolling reboot", fault);
    else health.clear("rolling reboot");
    if (reboot?.state === "running" && reboot.coordinator === hostUuid) (await scheduler()).reboots.follow();
  });
  periodicJobs(held, { timeScale, log })(STALL_MS, "check the drain of this host", async () => {
    const isInMaintenance = parts.hostSettings.cachedOf(hostUuid).maintenance !== undefined;
    const reason = isInMaintenance ? await (await (await scheduler()).drains()).stall() : undefined;
    if (reason) health.report("drain", { code: "drain_stalled", reason });
    else health.clear("drain");
  });
  const failed = (message: string) => (error: unknown) => logPeriodicFailure(log, message, error);
  const publish = () => parts.platform.publish();
  periodicJobs(held, { timeScale, log })(PLATFORM_MS, "record what this host offers", publish).run();
  if (config.rebalanceInterval > 0) {
    const rebalance = async () => await (await scheduler()).rebalance(config.rebalanceMoves);
    held.use(regularly(config.rebalanceInterval, rebalance, failed("cannot plan a rebalancing")));
  }
  return scheduling;
}
