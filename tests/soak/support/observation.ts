// SPDX-License-Identifier: GPL-2.0-or-later
import type { Backup, ClusterSnapshot, Replica, TrackedOperation } from "../../../lib/model/api.gen.ts";
import type { Scene } from "./scene.ts";

/** What the two sites list at one time. */
export interface Observation {
  /** Just before they were asked. */
  readonly time: number;
  readonly backups: readonly Backup[];
  readonly vaultBackups: readonly Backup[];
  /** Those of the snapshot job. */
  readonly snapshots: readonly ClusterSnapshot[];
  /** As the source lists them. */
  readonly replicas: readonly Replica[];
  /** The latest ones of both sites, and all that run. */
  readonly operations: readonly TrackedOperation[];
}

export async function observe(scene: Scene): Promise<Observation> {
  return {
    time: Date.now(),
    operations: [
      ...await scene.list<TrackedOperation>("a", "/operations?state=running"),
      ...await scene.list<TrackedOperation>("a", "/operations?limit=60"),
      ...await scene.list<TrackedOperation>("b", "/operations?limit=20"),
    ],
    backups: await scene.list("a", "/backups"),
    vaultBackups: await scene.list("b", "/backups"),
    snapshots: (await scene.list<ClusterSnapshot>("a", "/snapshots")).filter(({ job }) => job),
    replicas: await scene.list("a", "/replicas"),
  };
}
