// SPDX-License-Identifier: GPL-2.0-or-later
import { pathInPool, withMovedDisk } from "../../cli/definition/moved_disk.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { isVolume } from "../../model/storage/volume.ts";
import type { Disk, Vmdef } from "../../model/vm.ts";
import { ask } from "../live/api.ts";
import type { PlannedCall } from "../live/calls.ts";
import { type TaggedVm, updateBody, updating } from "./definitions.ts";
import { asTaken } from "../../model/definition/new_paths.ts";

interface Move {
  readonly pool: string;
  /** The paths of all pools. */
  readonly pools: readonly string[];
  /** Whether the old disk stays. */
  readonly keep: boolean;
  /** Whether to delete the snapshots that cannot move along. */
  readonly drop: boolean;
}

/** Moves a disk to a pool. Volumes that were detached, or that a restore has left, keep their names. */
export function movingDisk(read: TaggedVm, disk: Disk, { pool, pools, keep, drop }: Move): PlannedCall {
  const { uuid, def } = read;
  const pathFor = (taken: Iterable<string>): string =>
    pathInPool(def, disk, pool, [...pools.map(asTaken), ...taken]);
  const moved = (taken: Iterable<string>): Vmdef => withMovedDisk(def, disk, pathFor(taken));
  return {
    async preview(signal) {
      const taken = !isVolume(pool) ? [] : await takenPaths(def, moved, async (wanted) => {
        const body = updateBody(read, wanted, !keep, drop);
        return await ask("PUT /vms/{uuid}?dry_run=true", { uuid, body, signal });
      });
      const { check, send } = updating(read, moved(taken), !keep, drop);
      const steps = [`Its new path is ${pathFor(taken)}`];
      return { send, steps, warnings: await check?.(signal) ?? [] };
    },
  };
}
