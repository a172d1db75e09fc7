// SPDX-License-Identifier: GPL-2.0-or-later
import { readLog } from "../../../posix/system_logs.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";

const QEMU_LOGS = 20;
const QEMU_LOG_BYTES = 32 * 1024;
/** How libvirt begins and ends each run of a guest in its log. */
const QEMU_LOG_MARK = /^\d{4}-\d\d-\d\d [\d:.+]+: (starting up libvirt version|shutting down)/m;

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
