// SPDX-License-Identifier: GPL-2.0-or-later
import { listOrFetch } from "../../../cli/changes/guest_files.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { chooseIntactBackup } from "../client/backups.ts";

/** `backup files`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const wanted = input.string("backup");
  const { vm, backups } = await backupsOf(await context.cluster(), input.required("vm"), { names: [wanted] });
  const { name } = chooseIntactBackup(backups, vm, wanted);
  return await listOrFetch(context, input, { uuid: vm.uuid, kind: "backup", name });
}
