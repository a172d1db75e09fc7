// SPDX-License-Identifier: GPL-2.0-or-later
import { screenshot } from "../../../client/console.ts";
import { findVm } from "../../../client/directory.ts";
import { VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { writeAll } from "../../../std/bytes.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { outputError } from "../../output/terminal.ts";

/** `vm screenshot`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const file = input.required("file");
  if (file === "-" && context.printer.raw().isTerminal) {
    throw new VirtxError("invalid", "A terminal cannot show a PNG: name a file, or redirect the output");
  }
  const cluster = await context.cluster();
  const { name, uuid } = await findVm(cluster, input.required("vm"));
  const picture = await screenshot(cluster.server, uuid);
  if (file === "-") {
    await writeAll(Deno.stdout, picture).catch((error) => Promise.reject(outputError(error)));
  } else {
    using files = UserFiles.open();
    files.create(file, picture);
    context.printer.done({ name, uuid, result: "written", file });
  }
  return ExitCode.ok;
}
