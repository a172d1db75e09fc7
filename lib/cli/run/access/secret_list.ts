// SPDX-License-Identifier: GPL-2.0-or-later
import { listed } from "../../../std/listed.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { sanitize } from "../../output/sanitize.ts";
import { SECRET_VIEW } from "../../views/secret_list.ts";

/** `secret list`. */
export async function run({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const { items, lacking } = await (await cluster()).call("GET /secrets");
  if (items.length === 0 && options.format.kind === "table" && !options.quiet) err.line("No secrets.");
  else await printer.list(SECRET_VIEW, items);
  if (lacking.length > 0) err.line(`Warning: ${sanitize(listed(lacking))} cannot decrypt them yet`);
  return ExitCode.ok;
}
