// SPDX-License-Identifier: GPL-2.0-or-later
/** The core's own provider of associations, and what those of the features share. */
import { stackOf } from "../../model/stack.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import type { AssociationProvider, Freshness } from "../interfaces/hooks.ts";

export const STACK_MEMBERSHIP: AssociationProvider = {
  kind: "stack",
  objectKinds: [],
  list({ def }) {
    const name = stackOf(def.name, def.custom);
    return Promise.resolve(name === undefined ? [] : [{ name }]);
  },
};

/** All objects of a kind. A damaged one is left out: it has a problem of its own. */
export async function objectsOf<Spec>(
  objects: Pick<ClusterObjects<Spec | undefined>, "all" | "cached">,
  freshness: Freshness,
): Promise<readonly Spec[]> {
  return [...(freshness === "cached" ? objects.cached : await objects.all(() => undefined)).values()];
}
