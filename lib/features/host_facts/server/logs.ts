// SPDX-License-Identifier: GPL-2.0-or-later
import { stripVTControlCharacters } from "node:util";
import { isReadByJournal, PRIORITIES } from "../../../daemon/journal.ts";
import { textFormat } from "../../../daemon/log.ts";
import { LOG_LEVELS, type LogLevel } from "../../../diagnostics/log.ts";
import type { RecentLog } from "../../../diagnostics/recent_log.ts";
import { libvirtName } from "../../../domain_xml/libvirt_name.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import { readQemuLog } from "../../../libvirt/qemu_log.ts";
import type { LogTail } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { redactText } from "../../../model/redact.ts";
import { LOG_BYTES, readJournal } from "../../../posix/system_logs.ts";
import { parseIfJson } from "../../../std/json.ts";

export interface LogFilter {
  readonly lines: number;
  /** The lowest level to include. */
  readonly level: LogLevel;
}

/** virtxd's own lines, also in a unit of another name, and systemd's about its crashes and restarts. */
const JOURNAL_MATCHES = [
  ...["_SYSTEMD_UNIT=virtxd.service", "+"],
  ...["SYSLOG_IDENTIFIER=virtxd", "_UID=0", "+"],
  ...["UNIT=virtxd.service", "_PID=1"],
];
/** Less than a forwarding host waits. */
const JOURNAL_MS = 5_000;
/** What journalctl, or the format for the journal, puts before an entry of virtxd. */
const PREFIX = /^(<\d>|\S+ \S+ \S+\[\d+\]: )(?=\{"time":|\d{4}-\S+Z )/;

/** From the journal, which also has earlier runs. If that is missing, slow or empty, from memory. */
export async function readDaemonLog(
  recent: RecentLog | undefined,
  { lines, level }: LogFilter,
): Promise<LogTail> {
  const matches = [`--priority=${PRIORITIES[level]}`, ...JOURNAL_MATCHES];
  const journal = isReadByJournal(Deno.env) &&
    await readJournal(matches, { lines, timeoutMs: JOURNAL_MS }).catch((error) => {
      if (!(error instanceof VirtxError)) throw error;
    });
  const lower = LOG_LEVELS.slice(0, LOG_LEVELS.indexOf(level)).map((word) => word.toUpperCase());
  const entries = (journal || recent?.text() || "").split("\n").map(readableLine)
    .filter((line) => !lower.includes(line.split(" ", 2)[1] ?? ""));
  const tail = redactedTail(entries.join("\n"), lines);
  const isFromJournal = journal || (journal === "" && tail.length === 0);
  return { source: isFromJournal ? "journal" : "memory", lines: tail };
}

/** An entry of virtxd in its text format, however it was logged. Other lines stay as they are. */
export function readableLine(line: string): string {
  const entry = stripVTControlCharacters(line).replace(PREFIX, "");
  const { time: instant, level, msg: message, ...fields } = Object(parseIfJson(entry));
  const time = typeof instant === "string" ? Date.parse(instant) : NaN;
  if (Number.isNaN(time) || !LOG_LEVELS.includes(level) || typeof message !== "string") return entry;
  return textFormat({ color: false })({ time, level, message, fields });
}

/** @throws VirtxError no_such_vm */
export async function readVmLog(
  monitor: Pick<HostMonitor, "domain">,
  vm: string,
  lines: number,
): Promise<LogTail> {
  const domain = monitor.domain(vm);
  if (domain === undefined) throw unknownVm(vm, "read the QEMU log of");
  const text = await readQemuLog(libvirtName(domain.xml ?? "") ?? vm, LOG_BYTES);
  return { source: "file", lines: redactedTail(text, lines) };
}

/** Redacts before it cuts, because a secret can span several lines. */
function redactedTail(text: string, lines: number): readonly string[] {
  return redactText(text).split("\n").filter((line) => line !== "").slice(-lines);
}
