// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmEntry } from "../../cluster/inventory/inventory.ts";
import { matchesDefinition } from "../../cluster/inventory/search.ts";
import type { AssociationKind } from "../../model/association.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";
import { testOf } from "../../model/test_vm.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { objectsAround, objectsOf } from "../../vm/associations/providers.ts";
import type { AssociationProvider, VmSelector, VmSubject } from "../../vm/interfaces/hooks.ts";

/** Whether a job would cover a VM on this host, in some run state. The VM need not exist. */
export function wouldCover(
  { selector, only = [], exclude }: Pick<ScheduledJob, "selector" | "only" | "exclude">,
  { uuid, def }: Omit<VmSubject, "xml">,
  host: string,
): boolean {
  return !exclude.includes(uuid) && (only.length === 0 || only.includes(uuid)) &&
    (!selector.host || selector.host === host) && matchesDefinition(def, selector);
}

/** {@link wouldCover} for many existing VMs. A job may list thousands, so those are looked up in sets. */
export function coverageOf(
  { selector, only, exclude }: Pick<ScheduledJob, "selector" | "only" | "exclude">,
): (vm: VmEntry) => boolean {
  const named = new Set(only);
  const excluded = new Set(exclude);
  return (vm) =>
    matchesDefinition(vm, selector) && (!selector.host || selector.host === vm.host) &&
    (named.size === 0 || named.has(vm.uuid)) && !excluded.has(vm.uuid) && !testOf(vm);
}

function jobSelector(jobs: readonly ScheduledJob[]): VmSelector {
  const enabled = jobs.filter(({ enabled }) => enabled).map((job) => ({
    name: job.name,
    covers: coverageOf(job),
  }));
  return (vm) => enabled.filter(({ covers }) => covers(vm)).map(({ name }) => name);
}

/** The enabled jobs of a kind that cover a VM on this host. */
export function jobAssociations<Job extends ScheduledJob>(
  kind: AssociationKind,
  jobs: ClusterObjects<Job | undefined>,
  host: string,
): AssociationProvider {
  return {
    kind,
    objectKinds: [jobs.kind.name],
    list: async (vm, freshness) =>
      (await objectsOf<Job>(jobs, freshness)).filter((job) =>
        job.enabled && wouldCover(job, vm, vm.host ?? host)
      )
        .map(({ name, only = [] }) => ({ name, isPinned: only.length > 0 })),
    isIncomplete: () => jobs.flaw !== undefined,
    async selectors(edit) {
      const { before, after } = await objectsAround<Job>(jobs, edit);
      return { before: jobSelector(before), after: jobSelector(after) };
    },
  };
}
