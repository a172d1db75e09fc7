// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import { runTool, type Tool } from "./run_tool.ts";

const VERSION_TIMEOUT_MS = 5_000;
const QUOTED_MAX = 200;

/**
 * Says that a tool's output cannot be parsed. It names the version, which is the usual cause.
 * @param tool with the arguments that make it print its version
 * @param what the answer was to be: `the list of snapshots`
 * @param answer its beginning is quoted, so leave it out if it may have secrets
 */
export async function unreadableAnswer(
  tool: Pick<Tool, "path" | "from"> & { readonly versionArgs: readonly string[] },
  what: string,
  answer?: string,
): Promise<string> {
  const asking = runTool({ ...tool, timeoutMs: VERSION_TIMEOUT_MS, answers: true }, tool.versionArgs);
  const printed = await asking.then(({ stdout }) => stdout, () => "");
  const version = /\d+(\.\d+)+/.exec(printed)?.[0] ?? "(unknown version)";
  const quoted = answer === undefined ? "" : `: ${JSON.stringify(answer.trim().slice(0, QUOTED_MAX))}`;
  return `cannot parse ${what} from ${basename(tool.path)} ${version}${quoted}`;
}
