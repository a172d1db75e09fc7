// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `storage offer`. Prints the offers that hold afterwards. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [paths, withdraws] = [input.words("path"), input.flag("withdraw")];
  if (withdraws && paths.length === 0) {
    throw new VirtxError("invalid", "--withdraw needs the path of an offer");
  }
  const cluster = await context.cluster();
  for (const path of paths) {
    await cluster.call(`${withdraws ? "DELETE" : "PUT"} /defaults/offers/{name}`, { name: path });
  }
  const { offers = [] } = await cluster.call("GET /defaults");
  await context.printer.list({
    name: (path) => path,
    columns: [{ heading: "OFFERED", text: (path) => path }],
    record: (path) => ({ path }),
  }, offers);
  return ExitCode.ok;
}
