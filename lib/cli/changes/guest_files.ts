// SPDX-License-Identifier: GPL-2.0-or-later
/** What the commands for single files in a backup or a snapshot share. */
import { GUEST_FILE_ROUTES } from "../../client/guest_files.ts";
import { requestFor } from "../../client/routes.ts";
import type { BackupFiles } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import { unlessMissing } from "../../posix/unless_missing.ts";
import { UserFiles } from "../../posix/user_files.ts";
import { writeAll } from "../../std/bytes.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { isForPeople } from "../output/format.ts";
import { instant, instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { outputError } from "../output/terminal.ts";

/** Lists the path in the command line, or with --to fetches it. */
export async function listOrFetch(
  context: Context,
  input: Input,
  { uuid, kind, name }: {
    readonly uuid: string;
    readonly kind: "backup" | "snapshot";
    readonly name: string;
  },
): Promise<ExitCode> {
  const cluster = await context.cluster();
  const to = input.string("to");
  const query = { name, path: input.argument("path") ?? "/", filesystem: input.string("filesystem") };
  const routes = GUEST_FILE_ROUTES[kind];
  if (to === undefined) {
    await show(context, await cluster.call(routes.list, { uuid, query }));
    return ExitCode.ok;
  }
  if (to === "-" && context.printer.raw().isTerminal) {
    throw new VirtxError(
      "invalid",
      "A guest's file may garble the terminal: name a file, or redirect the output",
    );
  }
  const { path } = requestFor(routes.fetch, { uuid, query });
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
    await cluster.server.follow(path, (response) => files.createSparse(to, 0, chunksOf(response)));
  } finally {
    files.remove(`${to}.part`);
  }
  context.printer.done({ name: query.path, [kind]: name, file: to });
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

async function* chunksOf(
  { body }: Response,
): AsyncGenerator<{ offset: number; bytes: Uint8Array<ArrayBuffer> }> {
  let offset = 0;
  for await (const bytes of body ?? []) {
    yield { offset, bytes };
    offset += bytes.length;
  }
}
