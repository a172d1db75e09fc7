// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { tokenView } from "../../views/token_list.ts";
import { byName } from "../../../std/by_name.ts";

/** `token list`. */
export async function run({ cluster: connect, printer, err, options }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const tokens = (await cluster.call("GET /tokens")).items.toSorted(byName);
  if (tokens.length === 0 && options.format.kind === "table" && !options.quiet) err.line("No tokens.");
  else {
    const hosts = tokens.some(({ scope }) => scope?.hosts !== undefined) ? await cluster.hosts() : [];
    await printer.list(tokenView(hostNames(hosts)), tokens);
  }
  return ExitCode.ok;
}
