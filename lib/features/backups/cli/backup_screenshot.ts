// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseBackup } from "../client/backups.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `backup screenshot`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster(),
    { vm, backups } = await backupsOf(cluster, input.required("vm"), {
      names: [input.argument("backup")],
      needsAll: true,
    });
  const { name, test } = chooseBackup(
    backups,
    vm,
    input.argument("backup") ?? backups.findLast(({ test }) => test)?.name,
  );
  if (!test?.screenshot) {
    throw new VirtxError(
      "not_found",
      `Backup ${name} has no screenshot: ${test ? "its guest showed nothing" : "it was not tested"}`,
    );
  }
  const { path } = requestFor("GET /vms/{uuid}/backups/screenshot", { uuid: vm.uuid, query: { name } });
  const file = input.required("file");
  using files = UserFiles.open();
  files.create(file, await cluster.server.follow(path, (response) => response.bytes()));
  context.printer.done({ name: vm.name, uuid: vm.uuid, backup: name, file });
  return ExitCode.ok;
}
