// SPDX-License-Identifier: GPL-2.0-or-later
import { backupData, chooseIntactBackup } from "../client/backups.ts";
import { requireSafeDefault } from "../model/default_backup.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { STATE_FILES, TPM_FILES } from "../../../model/storage/backup.ts";
import { VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { printDefinition } from "../../../cli/definition/print.ts";

/** `backup download`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, directory] = [await context.cluster(), input.required("directory")];
  const { vm, backups } = await backupsOf(cluster, input.required("vm"), {
    names: [input.argument("backup")],
  });
  const backup = chooseIntactBackup(backups, vm, input.argument("backup"));
  if (input.argument("backup") === undefined) requireSafeDefault(backup, backups, vm.name);
  const source = { backup: backup.name, vmname: vm.name, vmuuid: vm.uuid };
  using files = UserFiles.open();
  files.createDirectory(directory);
  for (const [index, disk] of backup.disks.entries()) {
    const path = `${directory}/disk${index}.raw`;
    await files.createSparse(path, disk.bytes, backupData(cluster, backup, index));
    context.printer.done(
      { name: path, disk: disk.path, ...source },
      `${path}: ${disk.path} of backup ${backup.name}`,
    );
  }
  files.create(`${directory}/vm.yaml`, await printDefinition(backup.vmdef, "yaml"));
  context.printer.done({ name: `${directory}/vm.yaml`, disk: null, ...source });
  for (const file of STATE_FILES.filter((file) => backup.includes?.includes(file))) {
    const part = TPM_FILES.some((name) => name === file) ? "tpm" : "config";
    const path = `/vms/${backup.vm}/backups/${part}?${new URLSearchParams({ name: backup.name, file })}`;
    try {
      files.create(`${directory}/${file}`, await cluster.server.follow(path, (response) => response.bytes()));
      context.printer.done({ name: `${directory}/${file}`, disk: null, ...source });
    } catch (error) {
      if (part !== "tpm" || !(error instanceof VirtxError) || error.kind !== "denied") throw error;
      context.err.line("The TPM state is left out: only administrators can download it.");
    }
  }
  return ExitCode.ok;
}
