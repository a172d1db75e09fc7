// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { readTail } from "./read_tail.ts";
import { runTool } from "./run_tool.ts";
import { unlessMissing } from "./unless_missing.ts";

const JOURNALCTL = { path: "/usr/bin/journalctl", from: "systemd", timeoutMs: 30_000, answers: true };
const JOURNAL_LINES = 5_000;
/** All logs of a support bundle have to fit into the 16 MiB of a forwarded answer. */
export const LOG_BYTES = 512 * 1024;

/** The latest entries, also from earlier boots. Undefined without systemd. */
export async function readJournal(
  matches: readonly string[],
  { lines = JOURNAL_LINES, timeoutMs = JOURNALCTL.timeoutMs }: {
    readonly lines?: number;
    readonly timeoutMs?: number;
  } = {},
): Promise<string | undefined> {
  if (!await unlessMissing(Deno.stat("/run/systemd/journal"))) return undefined;
  const { code, stdout, stderr } = await runTool({ ...JOURNALCTL, timeoutMs }, [
    "--no-pager",
    "--quiet",
    "--utc",
    "--output=short-iso-precise",
    `--lines=${lines}`,
    ...matches,
  ]);
  if (code !== 0) throw new VirtxError("refused", stderr);
  return stdout.length > LOG_BYTES ? withoutFirstLine(stdout.slice(-LOG_BYTES)) : stdout;
}

/** The last lines of a file. Undefined if it is missing or empty. */
export async function readLog(path: string, mostBytes: number = LOG_BYTES): Promise<string | undefined> {
  const bytes = await readTail(path, mostBytes);
  const text = new TextDecoder().decode(bytes);
  return (bytes.length === mostBytes ? withoutFirstLine(text) : text) || undefined;
}

/** A line that was cut may begin with a secret, without the name by which it is recognised. */
function withoutFirstLine(text: string): string {
  return text.replace(/^[^\n]*\n?/, "");
}
