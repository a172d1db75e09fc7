// SPDX-License-Identifier: GPL-2.0-or-later
import { recordPresentOvercommit } from "../scheduler/present_overcommit.ts";
import type { LocalHost } from "./local_host.ts";
import type { periodicJobs } from "./periodic_jobs.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";

const REFRESH_MS = 15_000;

/**
 * Tells this host's memory ledger its limits, and which VMs start by themselves.
 * @param kindsOnStorage the kinds of cluster objects that exist; undefined without the storage
 */
export function feedMemoryLedger(
  { hostUuid, hypervisor, monitor, hostSettings, haRecords, ends }: LocalHost & VmManagement,
  { directories, log }: Pick<StartContext, "directories" | "log">,
  every: ReturnType<typeof periodicJobs>,
  kindsOnStorage: () => Promise<readonly string[] | undefined>,
): void {
  monitor.memory.policy = {
    settings: () => hostSettings.cachedOf(hostUuid),
    willStart(vm) {
      const record = haRecords.known.get(vm)?.value;
      if (record && !record.isDisabled) return record.desired === "running" && record.host === hostUuid;
      return ends.of(vm)?.restarts || undefined;
    },
  };
  // virsh autostart causes no event.
  const readAutostarts = async (): Promise<void> => {
    if (hypervisor.connected) monitor.memory.libvirtAutostarts = new Set(await hypervisor.autostartDomains());
  };
  every(REFRESH_MS, "list the VMs that libvirt starts with the host", readAutostarts).run();
  let isOvercommitRecorded = false;
  every(REFRESH_MS, "read this host's memory limits", async () => {
    const kinds = await kindsOnStorage();
    if (kinds?.includes(hostSettings.kind.name)) await hostSettings.of(hostUuid);
    if (kinds === undefined || isOvercommitRecorded || !hypervisor.connected) return;
    await readAutostarts();
    const markPath = directories.stateFile(hostUuid, "overcommit-recorded");
    await recordPresentOvercommit({ hostUuid, ledger: monitor.memory, hostSettings, markPath, log });
    isOvercommitRecorded = true;
  }).run();
}
