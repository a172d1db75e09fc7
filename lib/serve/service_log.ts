// SPDX-License-Identifier: GPL-2.0-or-later
import { isReadByJournal, journalFormat } from "../daemon/journal.ts";
import { createLogger, LogThreshold, textFormat } from "../daemon/log.ts";
import type { Logger } from "../diagnostics/log.ts";
import { systemClock } from "../std/clock.ts";

/** The log of a small service beside the daemon. */
export function openServiceLog(): Logger {
  const format = textFormat({ color: false });
  return createLogger({
    threshold: new LogThreshold("info"),
    format: isReadByJournal(Deno.env) ? journalFormat(format) : format,
    clock: systemClock,
    write: (line) => void Deno.stderr.writeSync(new TextEncoder().encode(line)),
  });
}
