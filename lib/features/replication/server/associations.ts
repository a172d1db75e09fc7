// SPDX-License-Identifier: GPL-2.0-or-later
import type { Core } from "../../../daemon/feature.ts";
import { wouldCover } from "../../../scheduler/jobs/associations.ts";
import { byName } from "../../../std/by_name.ts";
import { objectsOf } from "../../../vm/associations/providers.ts";
import type { AssociationProvider } from "../../../vm/interfaces/hooks.ts";
import { type Remote, REMOTES, REPLICATIONS } from "../schema/objects.ts";

/** The remote that a VM is replicated to, or will be because a selector matches it. */
export function replicationAssociations(
  { kinds, hostUuid }: Pick<Core, "kinds" | "hostUuid">,
): AssociationProvider {
  return {
    kind: "replication",
    objectKinds: [REMOTES.name, REPLICATIONS.name],
    async list(vm, freshness) {
      const remotes = (await objectsOf(kinds.of(REMOTES), freshness)).toSorted(byName);
      if (remotes.length === 0) return [];
      const record = await kinds.of(REPLICATIONS).of(vm.uuid);
      const selects = ({ selections = [] }: Remote): boolean =>
        selections.some((selection) => wouldCover(selection, vm, hostUuid));
      const remote = remotes.find(record ? ({ id }) => id === record.remote : selects);
      return remote ? [{ name: remote.name, isPinned: !selects(remote) }] : [];
    },
  };
}
