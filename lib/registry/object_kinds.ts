// SPDX-License-Identifier: GPL-2.0-or-later
import { ClusterObjects, type ObjectKind, type ObjectStore } from "./cluster_objects.ts";

/** The kinds of cluster object that a host uses. Each has one instance, and so one cache and one lock. */
export class ObjectKinds {
  readonly #store: ObjectStore;
  readonly #byName = new Map<string, ClusterObjects<unknown>>();

  constructor(store: ObjectStore) {
    this.#store = store;
  }

  /** @throws Error if another kind has the same name, as both would use one directory */
  of<Spec>(kind: ObjectKind<Spec>): ClusterObjects<Spec> {
    const objects = this.#byName.get(kind.name) ?? new ClusterObjects<unknown>(kind, this.#store);
    if (objects.kind !== kind) throw new Error(`two kinds of cluster object are called ${kind.name}`);
    this.#byName.set(kind.name, objects);
    return objects as ClusterObjects<Spec>;
  }

  get all(): readonly ClusterObjects<unknown>[] {
    return [...this.#byName.values()];
  }
}
