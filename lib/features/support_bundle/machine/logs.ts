// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { readTail } from "../../../posix/read_tail.ts";
import { runTool } from "../../../posix/run_tool.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";

const JOURNALCTL = { path: "/usr/bin/journalctl", from: "systemd", timeoutMs: 30_000, answers: true };
const JOURNAL_LINES = 5_000;
/** All logs together have to fit into the 16 MiB of a forwarded answer. */
const LOG_BYTES = 512 * 1024;
const QEMU_LOGS = 20;
const QEMU_LOG_BYTES = 32 * 1024;
/** How libvirt begins and ends each run of a guest in its log. */
const QEMU_LOG_MARK = /^\d{4}-\d\d-\d\d [\d:.+]+: (starting up libvirt version|shutting down)/m;

/** The latest entries, also from earlier boots. Undefined without systemd. */
export async function readJournal(matches: readonly string[]): Promise<string | undefined> {
  if (!await unlessMissing(Deno.stat("/run/systemd/journal"))) return undefined;
  const { code, stdout, stderr } = await runTool(JOURNALCTL, [
    "--no-pager",
    "--quiet",
    "--utc",
    "--output=short-iso-precise",
    `--lines=${JOURNAL_LINES}`,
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

/** The QEMU logs that were written last. Serial logs, which have the guests' own output, lie among them. */
export async function readQemuLogs(directory: string): Promise<string | undefined> {
  const files: { readonly name: string; readonly modified: number }[] = [];
  for (const { name, isFile } of await unlessMissing(Array.fromAsync(Deno.readDir(directory))) ?? []) {
    if (!isFile || !name.endsWith(".log") || /[.-](serial|console)\d*\.log$/.test(name)) continue;
    const file = await unlessMissing(Deno.stat(`${directory}/${name}`));
    files.push({ name, modified: file?.mtime?.getTime() ?? 0 });
  }
  const parts: string[] = [];
  for (const { name } of files.sort((a, b) => b.modified - a.modified).slice(0, QEMU_LOGS)) {
    const text = await readLog(`${directory}/${name}`, QEMU_LOG_BYTES) ?? "";
    if (QEMU_LOG_MARK.test(text)) parts.push(`==> ${name} <==\n${text}`);
  }
  return parts.join("\n") || undefined;
}

/** A line that was cut may begin with a secret, without the name by which it is recognised. */
function withoutFirstLine(text: string): string {
  return text.replace(/^[^\n]*\n?/, "");
}
