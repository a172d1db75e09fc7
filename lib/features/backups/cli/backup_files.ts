// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../client/backups.ts";
import { backupsOf } from "../client/backup_owners.ts";
import { requestFor } from "../../../client/routes.ts";
import type { BackupFiles } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { writeAll } from "../../../std/bytes.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { instant, instantOrNull } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { outputError } from "../../../cli/output/terminal.ts";

/** `backup files`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster(),
    { vm, backups } = await backupsOf(cluster, input.required("vm"), { names: [input.string("backup")] });
  const { name } = chooseIntactBackup(backups, vm, input.string("backup")), to = input.string("to");
  const query = { name, path: input.argument("path") ?? "/", filesystem: input.string("filesystem") };
  if (to === undefined) {
    await show(context, await cluster.call("GET /vms/{uuid}/backups/files", { uuid: vm.uuid, query }));
    return ExitCode.ok;
  }
  if (to === "-" && context.printer.raw().isTerminal) {
    throw new VirtxError(
      "invalid",
      "A guest's file may garble the terminal: name a file, or redirect the output",
    );
  }
  const { path } = requestFor("GET /vms/{uuid}/backups/file", { uuid: vm.uuid, query });
  if (to === "-") {
    await cluster.server.follow(path, async ({ body }) => {
      for await (const bytes of body ?? []) {
        await writeAll(Deno.stdout, bytes).catch((error) => Promise.reject(outputError(error)));
      }
    });
    return ExitCode.ok;
  }
  for (const file of [to, `${to}.part`]) {
    if (await unlessMissing(Deno.lstat(file))) throw new VirtxError("conflict", `"${file}" already exists`);
  }
  using files = UserFiles.open();
  try {
    await cluster.server.follow(path, (response) => files.createSparse(to, 0, piecesOf(response)));
  } finally {
    files.remove(`${to}.part`);
  }
  context.printer.done({ name: query.path, backup: name, file: to });
  return ExitCode.ok;
}

async function show({ printer, options, err }: Context, { items, filesystems }: BackupFiles): Promise<void> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "TYPE", text: ({ type }) => type },
      { heading: "BYTES", text: ({ bytes }) => String(bytes), right: true },
      { heading: "MODIFIED", text: ({ modified }) => instant(modified), spare: 1 },
    ],
    record: (file) => ({ ...file, modified: instantOrNull(file.modified) }),
  }, items);
  if (filesystems.length < 2 || options.quiet || !isForPeople(options.format)) return;
  err.line(
    sanitize(`File systems: ${filesystems.map(({ device, type }) => `${device} (${type})`).join(", ")}`),
  );
}

async function* piecesOf(
  { body }: Response,
): AsyncGenerator<{ offset: number; bytes: Uint8Array<ArrayBuffer> }> {
  let offset = 0;
  for await (const bytes of body ?? []) {
    yield { offset, bytes };
    offset += bytes.length;
  }
}
