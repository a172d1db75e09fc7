// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { notesIn } from "../../../client/operations.ts";
import { networkAddress } from "../../../model/network_pool.ts";
import { ownsStorage, type Vmdef } from "../../../model/vm.ts";
import { changeEach } from "../../changes/bulk.ts";
import { allWarnings, warningOf } from "../../changes/change.ts";
import { namedDisk } from "../../../model/definition/disk_names.ts";
import { allDisks } from "../../../model/vm.ts";
import { poolFinder } from "../../changes/disk_pools.ts";
import { dryRun, updating, withFreePaths } from "../../changes/update.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { asTaken, fileName } from "../../../model/definition/new_paths.ts";
import { pathInPool, withMovedDisk } from "../../definition/moved_disk.ts";
import { isValidVolume, isVolume } from "../../../model/storage/volume.ts";

/** `vm move-disk`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const read = await cluster.sizedVm(vm.uuid);
  const disk = namedDisk(input.required("disk"), allDisks(read.def), read.def.name);
  const to = input.required("to");
  const isPath = /\.(qcow2|raw)$/.test(to) || networkAddress(to).name !== "" || isValidVolume(to);
  const pools = isPath ? [] : (await cluster.storage()).items;
  const pool = isPath ? undefined : poolFinder(pools, "Cannot move the disk")(to);
  const mountPoints = pools.map(({ name }) => asTaken(name));
  const moved = (taken: Iterable<string> = []): Vmdef =>
    withMovedDisk(
      read.def,
      disk,
      pool === undefined ? to : pathInPool(read.def, disk, pool, [...mountPoints, ...taken]),
    );
  // Volumes that were detached, or that a restore has left, keep their names.
  const def = pool !== undefined && isVolume(pool)
    ? await withFreePaths({ cluster, input, vm, read }, (taken) => Promise.resolve(moved(taken)))
    : moved();
  const path = allDisks(def).find(({ source }) => source === disk.path)?.path;
  const isDeleted = !input.flag("keep") && ownsStorage(disk) && !disk.readonly;
  const change = {
    ...updating(vm, read, def, input, isDeleted),
    title: `Moving ${fileName(disk.path)} of ${vm.name}`,
    done: (result: unknown, warning: string) =>
      [
        `the disk is at ${path}; the old file is ${isDeleted ? fateOf(result) : "kept"}`,
        ...allWarnings(result, warning),
      ].join("; "),
    begun: "moving the disk",
  };
  if (input.flag("dry-run")) return await dryRun(context, cluster, change);
  return await changeEach({ context, input, cluster, vms: [vm] }, () => change);
}

/** What became of a file that was to be deleted. A host may have no trash; a failure is a warning. */
function fateOf(result: unknown): string {
  if (notesIn(result).trashUntil !== undefined) return "in the trash";
  return warningOf(result) === "" ? "deleted" : "not in the trash";
}
