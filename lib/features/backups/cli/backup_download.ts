// SPDX-License-Identifier: GPL-2.0-or-later
import { backupData, chooseBackup } from "../client/backups.ts";
import { requireSafeDefault } from "../model/default_backup.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { STATE_FILES, TPM_FILES } from "../../../model/storage/backup.ts";
import { VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { printDefinition } from "../../../cli/definition/print.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { diskProblems, requireIntact } from "../../../model/storage/backup_verdict.ts";
import { joinedRanges, type Range } from "../../../model/storage/disk_ranges.ts";

/** `backup download`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, directory] = [await context.cluster(), input.required("directory")];
  const { vm, backups } = await backupsOf(cluster, input.required("vm"), {
    names: [input.argument("backup")],
  });
  const backup = chooseBackup(backups, vm, input.argument("backup"));
  const salvages = input.flag("salvage");
  const problems = diskProblems(backup);
  if (backup.disks.every(({ path }) => problems.has(path) && !salvages)) {
    requireIntact(backup, backups, vm.name);
  }
  if (input.argument("backup") === undefined) requireSafeDefault(backup, backups, vm.name);
  const source = { backup: backup.name, vmname: vm.name, vmuuid: vm.uuid };
  using files = UserFiles.open();
  files.createDirectory(directory);
  let exitCode: ExitCode = ExitCode.ok;
  /** Damage in one file is no reason to do without the others. */
  const leaveOut = (path: string, error: unknown, remedy = ""): void => {
    if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
    context.err.line(sanitize(`${path} is left out: ${error.message}${remedy}`));
    exitCode = ExitCode.refused;
  };
  for (const [index, disk] of backup.disks.entries()) {
    const path = `${directory}/disk${index}.raw`;
    const lost: Range[] = [];
    const onDamage = salvages ? (range: Range): void => void lost.push(range) : undefined;
    try {
      await files.createSparse(path, disk.bytes, backupData(cluster, backup, index, onDamage));
    } catch (error) {
      leaveOut(path, error, salvages ? "" : "; --salvage reads what is left of it");
      files.remove(`${path}.part`);
      continue;
    }
    const damaged = joinedRanges(lost);
    const gaps = damaged.map(({ offset, length }) =>
      `\n  bytes ${offset}-${offset + length - 1} are lost, and zero`
    );
    context.printer.done(
      { name: path, disk: disk.path, ...source, ...salvages && { damaged } },
      `${path}: ${disk.path} of backup ${backup.name}${gaps.join("")}`,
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
      if (part === "tpm" && error instanceof VirtxError && error.kind === "denied") {
        context.err.line("The TPM state is left out: only administrators can download it.");
      } else leaveOut(`${directory}/${file}`, error);
    }
  }
  return exitCode;
}
