// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `notify test`. */
export async function run({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const isSummary = input.flag("summary");
  const { sender } = await (await cluster()).call("POST /notify/targets/{name}/test", {
    name,
    query: { summary: isSummary || undefined },
    timeoutMs: isSummary ? 900_000 : 60_000,
  });
  printer.done({ name, sender }, `${name}: accepted a test notification from ${sender}`);
  return ExitCode.ok;
}
