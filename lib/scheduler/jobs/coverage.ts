// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../../cluster/inventory/inventory.ts";
import { searchVms } from "../../cluster/inventory/search.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";
import { testOf } from "../../model/test_vm.ts";

/** The VMs that a job covers, on one host or on all. Copies of test VMs would outlast their test. */
export function vmsOfJob(
  inventory: Inventory,
  job: Pick<ScheduledJob, "selector" | "only" | "exclude" | "enabled">,
  host?: string,
): readonly VmEntry[] {
  const { selector, enabled } = job;
  if (!enabled) return [];
  const excluded = new Set(job.exclude);
  const only = new Set(job.only);
  const { items } = searchVms(inventory, {
    ...selector,
    host,
    hosts: selector.host ? [selector.host] : undefined,
  });
  return items.filter((vm) =>
    !excluded.has(vm.uuid) && (only.size === 0 || only.has(vm.uuid)) && !testOf(vm)
  );
}

/** For reports of gaps: a job for running VMs is meant to skip those that are off. */
export function inAnyState<Job extends ScheduledJob>(job: Job): Job {
  return { ...job, selector: { ...job.selector, runstate: undefined, lastrunstate: undefined } };
}

/** False in a cluster without VMs, which may get its jobs first. @param host whose VMs are tried first */
export function coversNoVm(inventory: Inventory, job: ScheduledJob, host: string): boolean {
  const hasVms = Iterator.from(inventory.vms()).some((vm) => !testOf(vm));
  return hasVms && vmsOfJob(inventory, job, host).length === 0 && vmsOfJob(inventory, job).length === 0;
}
