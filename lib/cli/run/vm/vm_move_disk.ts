// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { notesIn } from "../../../client/operations.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { VirtxError } from "../../../model/error.ts";
import { networkAddress } from "../../../model/network_pool.ts";
import { allDisks, ownsStorage } from "../../../model/vm.ts";
import { changeEach } from "../../changes/bulk.ts";
import { warningOf } from "../../changes/change.ts";
import { fileName, namedDisk } from "../../changes/disk_names.ts";
import { pathOfPool } from "../../changes/disk_pools.ts";
import { dryRun, updating } from "../../changes/update.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { copyOfDisk } from "../../definition/copy.ts";
import { directoryIn, newPath } from "../../definition/disks.ts";

/** `vm move-disk`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const read = await cluster.vm(vm.uuid);
  const [disk, to] = [namedDisk(read.def, input.required("disk")), input.required("to")];
  const name = fileName(disk.path).replace(/(?<!\.qcow2|\.raw)(\.img)?$/, ".qcow2");
  const isPath = /\.(qcow2|raw)$/.test(to) || networkAddress(to).name !== "";
  const pool = isPath ? undefined : await pathOfPool(to, cluster, "Cannot move the disk");
  const others = new Set(allDisks(read.def).filter((one) => one !== disk).map(({ path }) => path));
  const path = pool === undefined
    ? to
    : inNetworkPool(pool) && newPath({ size: 1 }, read.def.name, others, pool) ||
      `${directoryIn(pool, read.def.name)}/${name}`;
  if (path === disk.path) throw new VirtxError("invalid", `The disk is at ${path} already`);
  const [osdisk = disk, ...disks] = allDisks(read.def).map((one) =>
    one === disk ? copyOfDisk(disk, path) : one
  );
  const isDeleted = !input.flag("keep") && ownsStorage(disk) && !disk.readonly;
  const change = {
    ...updating(vm, read, { ...read.def, osdisk, disks }, input, isDeleted),
    title: `Moving ${fileName(disk.path)} of ${vm.name}`,
    done: (result: unknown) =>
      `the disk is at ${path}; the old file is ${isDeleted ? fateOf(result) : "kept"}${warningOf(result)}`,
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
