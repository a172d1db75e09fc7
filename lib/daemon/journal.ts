// SPDX-License-Identifier: GPL-2.0-or-later
import type { LogLevel } from "../diagnostics/log.ts";
import { Libc } from "../posix/libc.ts";
import type { LogFormat } from "./log.ts";

/** From syslog(3). */
export const PRIORITIES: Readonly<Record<LogLevel, number>> = { debug: 7, info: 6, warn: 4, error: 3 };

/**
 * The longest line, in UTF-16 units, each of which takes at most 3 bytes. The journal splits lines after 48
 * KiB (LineMax in journald.conf(5)) and reads a priority at the beginning of each part. A client could write
 * log entries of its own by a text that long.
 */
const LINE_MAX = 16_000;

/**
 * Whether systemd's journal reads standard error. The variable JOURNAL_STREAM alone is not enough, because
 * programs that a service starts inherit it: it must name the file that is open as standard error
 * (systemd.exec(5)). Always false before Linux 5.14, which does not show the inode.
 */
export function isReadByJournal(env: { get(name: string): string | undefined }): boolean {
  const inode = /^\d+:(\d+)$/.exec(env.get("JOURNAL_STREAM") ?? "")?.[1];
  if (inode === undefined) return false;
  using libc = Libc.open();
  return libc.readKernelFile("/proc/self/fdinfo/2").includes(`\nino:\t${inode}\n`);
}

/**
 * Puts its priority before each line. The journal removes it and stores it as a field (sd-daemon(3)). Longer
 * lines than {@link LINE_MAX} are cut.
 */
export function journalFormat(format: LogFormat): LogFormat {
  return (entry) => `<${PRIORITIES[entry.level]}>${format(entry).slice(0, LINE_MAX)}`;
}
