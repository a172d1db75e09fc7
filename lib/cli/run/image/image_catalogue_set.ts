// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `image catalogue set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const url = input.required("url");
  await (await context.cluster()).call("PUT /defaults/catalogue", {
    body: { url: url === "none" ? "" : url },
  });
  context.printer.done({ name: url }, `The catalogue is ${url}`);
  return ExitCode.ok;
}
