// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../client/backups.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { durationOf } from "../../../cli/output/units.ts";

/** `backup test`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster(),
    { vm, backups } = await backupsOf(cluster, input.required("vm"), { names: [input.argument("backup")] });
  const { name } = chooseIntactBackup(backups, vm, input.argument("backup"));
  const [host, ms] = [input.string("host"), durationOf(input.string("deadline"), "--deadline")];
  const body = { host: host && (await cluster.findHost(host)).uuid, deadline: ms && Math.ceil(ms / 1_000) };
  const secondsOf = (result: unknown): number => readAs("BackupTest", result).seconds;
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Testing backup ${name} of ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/backups/test", { uuid: vm.uuid, query: { name }, body }),
    done: (result, warning) => `backup ${name} booted in ${secondsOf(result)} s${warning && `; ${warning}`}`,
    details: (result) => ({ backup: name, seconds: result === undefined ? null : secondsOf(result) }),
    begun: "testing",
  }));
}
