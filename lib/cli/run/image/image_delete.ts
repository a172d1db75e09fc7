// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `image delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  if (!await confirm(context, sanitize(`Delete image ${name} permanently?`), input.flag("yes"))) {
    return ExitCode.refused;
  }
  await cluster.call("DELETE /images/{name}", { name });
  context.printer.done({ name }, `${name}: deleted`);
  return ExitCode.ok;
}
