// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds out from the logs why a QEMU has died. libvirt only knows that it is gone. */
import { UNPRINTABLE } from "../model/rules.ts";
import { readJournal } from "../posix/system_logs.ts";
import { readQemuLog } from "./qemu_log.ts";

const LOG_BYTES = 32 * 1024;
const JOURNAL = { lines: 500, timeoutMs: 3_000 };
const CAUSE_MAX = 300;

/**
 * One line, or undefined if no log has the cause, as after a SIGKILL.
 * @param name libvirt's name of the domain
 */
export async function crashCause(name: string, pid: number | undefined): Promise<string | undefined> {
  const cause = causeInQemuLog(await readQemuLog(name, LOG_BYTES)) ??
    (pid === undefined ? undefined : causeInKernelLog(await kernelLog(), pid));
  return cause?.replace(UNPRINTABLE, " ").slice(0, CAUSE_MAX);
}

/** QEMU's last words, if they are about its end. Earlier lines may be days old. */
export function causeInQemuLog(log: string): string | undefined {
  const lines = log.split("\n");
  const end = lines.findLastIndex((line) => / shutting down, reason=/.test(line));
  const last = lines.slice(0, Math.max(0, end)).findLast((line) => line !== "") ?? "";
  const isFatal = /assert|abort|terminating on signal|should not be reached|cannot allocate/i.test(last);
  return isFatal ? last.replace(/^\d{4}-\S+ /, "") : undefined;
}

/** The line of a segfault, a trap or the OOM killer. */
export function causeInKernelLog(log: string, pid: number): string | undefined {
  const pattern = new RegExp(`Killed process ${pid} |\\[${pid}\\]:? (segfault|general protection|trap)`);
  return log.split("\n").findLast((line) => pattern.test(line))?.replace(/^.*? kernel: /, "");
}

async function kernelLog(): Promise<string> {
  return await readJournal(["--boot", "_TRANSPORT=kernel"], JOURNAL) ?? "";
}
