// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../../client/backups.ts";
import { backupsOf } from "../../client/directory.ts";
import { VirtxError } from "../../model/error.ts";
import { createVm, placed, requireNewName } from "../changes/creation.ts";
import { changeEach } from "../changes/bulk.ts";
import { warningOf } from "../changes/change.ts";
import { namedDisk } from "../changes/disk_names.ts";
import { pathOfPool } from "../changes/disk_pools.ts";
import { confirm } from "../changes/prompt.ts";
import { dryRun, updating } from "../changes/update.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { restoredDefinition, withRestoredDisks } from "../definition/restore.ts";
import { sanitize } from "../output/sanitize.ts";

/** `backup restore`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { vm, exists, backups } = await backupsOf(cluster, input.required("vm"));
  const backup = chooseIntactBackup(backups, vm, input.argument("backup"));
  const saved = backup.disks.map(({ path }) => path);
  const exclude = input.strings("exclude").map((disk) =>
    saved.includes(disk) ? disk : namedDisk(backup.vmdef, disk).path
  );
  if (saved.every((path) => exclude.includes(path))) {
    throw new VirtxError("invalid", "--exclude leaves no disk to restore");
  }
  const [name, wanted] = [input.string("name"), input.string("pool")];
  const pool = wanted === undefined ? undefined : await pathOfPool(wanted, cluster, "--pool");
  if (name !== undefined || !exists) {
    const vmdef = restoredDefinition(backup, name, pool, exclude);
    requireNewName(vmdef.name);
    const { host, chosen } = await placed(vmdef, cluster, input);
    return await createVm({ vmdef, host }, { context, cluster, input, chosen });
  }
  const read = await cluster.vm(vm.uuid);
  const change = {
    ...updating(vm, read, withRestoredDisks(read.def, backup, pool, exclude), input, true),
    title: `Restoring ${vm.name}`,
    done: (result: unknown) => `has the disks of backup ${backup.name}${warningOf(result)}`,
    details: () => ({ backup: backup.name }),
    begun: "restoring",
  };
  if (input.flag("dry-run")) return await dryRun(context, cluster, change);
  const question = sanitize(`Replace the disks of ${vm.name} by those of backup ${backup.name}?`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms: [vm] }, () => change);
}
