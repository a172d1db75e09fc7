// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";

/** `oidc remove`. */
export async function run({ cluster, printer }: Context): Promise<ExitCode> {
  await (await cluster()).call("DELETE /oidc");
  printer.done({ name: "oidc" }, "Only tokens of the cluster are accepted from now on.");
  return ExitCode.ok;
}
