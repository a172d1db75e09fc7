// SPDX-License-Identifier: GPL-2.0-or-later
import { backupData, backupsOf, chooseBackup } from "../../client/backups.ts";
import { VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { printDefinition } from "../definition/print.ts";
import { sanitize } from "../output/sanitize.ts";

/** `backup download`. An image only gets its name when it is complete. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, directory] = [await context.cluster(), input.required("directory")];
  const { vm, backups } = await backupsOf(cluster, input.required("vm"));
  const backup = chooseBackup(backups, vm, input.argument("backup"));
  const here = <T>(work: Promise<T>) =>
    work.catch((cause) => {
      throw new VirtxError("output_failed", `Cannot write to ${directory}: ${reasonOf(cause)}`, { cause });
    });
  await here(Deno.mkdir(directory, { mode: 0o700 }));
  for (const [index, disk] of backup.disks.entries()) {
    const path = `${directory}/disk${index}.raw`;
    using file = await here(Deno.open(`${path}.part`, { write: true, createNew: true, mode: 0o600 }));
    await here(file.truncate(disk.bytes));
    for await (const { offset, bytes } of backupData(cluster.server, backup, index)) {
      await here(file.seek(offset, Deno.SeekMode.Start));
      for (let done = 0; done < bytes.length;) done += await here(file.write(bytes.subarray(done)));
    }
    await here(file.sync());
    await here(Deno.rename(`${path}.part`, path));
    if (!context.options.quiet) context.out.line(sanitize(`${path}: ${disk.path} of backup ${backup.name}`));
  }
  await here(Deno.writeTextFile(`${directory}/vm.yaml`, await printDefinition(backup.vmdef, "yaml")));
  return ExitCode.ok;
}
