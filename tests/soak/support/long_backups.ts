// SPDX-License-Identifier: GPL-2.0-or-later
import type { Journal } from "./journal.ts";
import type { Observation } from "./observation.ts";
import type { Scene } from "./scene.ts";

/** A cycle that began just before a backup may state a slightly later time. */
const OVERLAP_MS = 5_000;

/**
 * Checks that the replica of big got a point during each long backup. A busy machine stretches the limit for
 * a replica's age beyond the short form's backup, but not this.
 */
export class LongBackups {
  readonly #taken = new Set<number>();
  readonly #synced = new Set<number>();

  constructor(private readonly scene: Scene, private readonly journal: Journal) {}

  check({ backups, replicas, time }: Observation): void {
    const { journal, scene: { form } } = this;
    for (const { job, taken } of backups) if (job === "long") this.#taken.add(taken);
    for (const { name, synced } of replicas) if (name === "big") this.#synced.add(synced);
    for (const began of this.#taken) {
      const ended = began + 1_000 * form.longBackupSeconds;
      const mayBeOnItsWay = time < ended + 1_000 * form.replicaAgeMaxSeconds;
      if (mayBeOnItsWay || journal.hadOutage(began, ended)) continue;
      if (this.#synced.values().some((synced) => synced > began + OVERLAP_MS && synced < ended)) continue;
      journal.violation(`the replica of big stood still during the long backup of ${journal.timeOf(began)}`);
    }
  }
}
