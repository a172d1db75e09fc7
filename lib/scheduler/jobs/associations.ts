// SPDX-License-Identifier: GPL-2.0-or-later
import { matchesDefinition } from "../../cluster/inventory/search.ts";
import type { AssociationKind } from "../../model/association.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { objectsOf } from "../../vm/associations/providers.ts";
import type { AssociationProvider, VmSubject } from "../../vm/interfaces/hooks.ts";

/** Whether a job would cover a VM on this host, in some run state. The VM need not exist. */
export function wouldCover(
  { selector, only = [], exclude }: Pick<ScheduledJob, "selector" | "only" | "exclude">,
  { uuid, def }: Omit<VmSubject, "xml">,
  host: string,
): boolean {
  return !exclude.includes(uuid) && (only.length === 0 || only.includes(uuid)) &&
    (!selector.host || selector.host === host) && matchesDefinition(def, selector);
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
      (await objectsOf<Job>(jobs, freshness)).filter((job) => job.enabled && wouldCover(job, vm, host))
        .map(({ name, only = [] }) => ({ name, isPinned: only.length > 0 })),
  };
}
