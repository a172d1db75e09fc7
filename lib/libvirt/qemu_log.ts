// SPDX-License-Identifier: GPL-2.0-or-later
import { SERIAL_LOGS_ROOT } from "../model/paths.ts";
import { readLog } from "../posix/system_logs.ts";
import { unlessMissing } from "../posix/unless_missing.ts";

/** The end of a domain's log, not redacted. virtlogd rotates it to .0, and logrotate to .1. */
export async function readQemuLog(
  name: string,
  maxBytes: number,
  directory: string = SERIAL_LOGS_ROOT,
): Promise<string> {
  const path = `${directory}/${name}.log`;
  const size = (await unlessMissing(Deno.stat(path)))?.size ?? 0;
  const rest = Math.max(0, maxBytes - size);
  const rotated = await readLog(`${path}.0`, rest) ?? await readLog(`${path}.1`, rest) ?? "";
  return rotated + (await readLog(path, maxBytes) ?? "");
}

/** For a domain whose name is never used again. If this fails, the log is left to `SerialLogs.tidy`. */
export async function removeQemuLog(name: string): Promise<void> {
  await Deno.remove(`${SERIAL_LOGS_ROOT}/${name}.log`).catch(() => {});
}
