// SPDX-License-Identifier: GPL-2.0-or-later
import { deleteSecret } from "../../client/secrets.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `secret delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { server } = await context.cluster();
  for (const name of input.words("secret")) {
    await deleteSecret(server, name, input.flag("force"));
    context.printer.done({ name }, `${name}: deleted`);
  }
  return ExitCode.ok;
}
