// SPDX-License-Identifier: GPL-2.0-or-later
import { stripVTControlCharacters } from "node:util";

/** The number of lines that are shown of a run without an error report. */
const LAST_LINES = 40;
/** The maximum number of lines that are shown. */
const MOST_LINES = 150;

/**
 * Returns the error report of a run of `deno test`, which is between the headings "ERRORS" and "FAILURES". If
 * the run was interrupted before that, it returns the last lines.
 */
export function failuresIn(transcript: string): string {
  const lines = stripVTControlCharacters(transcript).trimEnd().split("\n");
  const errors = lines.findLastIndex((line) => line.trim() === "ERRORS");
  if (errors === -1) return lines.slice(-LAST_LINES).join("\n").trim();
  const end = lines.findIndex((line, at) => at > errors && line.trim() === "FAILURES");
  return lines.slice(errors + 1, end === -1 ? undefined : end).slice(0, MOST_LINES).join("\n").trim();
}

/**
 * The maximum numbers of lines and columns of {@link summary}, because some tools only show the end of a log.
 */
const SUMMARY_LINES = 24;
const SUMMARY_COLUMNS = 200;

/**
 * Returns in a few lines what failed, and why.
 * @param accounts what {@link failuresIn} returned for each run, below a heading
 */
export function summary(accounts: readonly string[]): string {
  const reasons = accounts.flatMap(reasonsIn);
  const room = Math.max(2, Math.floor(SUMMARY_LINES / reasons.length));
  const shown = Math.floor(SUMMARY_LINES / room);
  const lines = reasons.slice(0, shown).flatMap((reason) => shortened(reason, room));
  if (reasons.length > shown) lines.push(`… and ${reasons.length - shown} more`);
  return lines.map((line) => line.slice(0, SUMMARY_COLUMNS)).join("\n");
}

/** The line above the error of a test, of a step, or of a file. */
const FAILED = / => \S+:\d+:\d+$| \(uncaught error\)$/;

/** Returns the lines about each failure in an account, or all lines if it is not about tests. */
function reasonsIn(account: string): readonly (readonly string[])[] {
  const lines = account.split("\n");
  const begins = lines.flatMap((line, at) =>
    FAILED.test(line) && lines[at + 1]?.startsWith("error: ") ? [at] : []
  );
  if (begins.length === 0) return [withoutStack(lines)];
  return begins.map((begin, n) => withoutStack(lines.slice(begin, begins[n + 1])));
}

/** Removes empty lines, stack traces, and the line of source above each, which a caret marks. */
function withoutStack(lines: readonly string[]): readonly string[] {
  const isCaret = (line: string | undefined) => line?.trim() === "^";
  return lines.filter((line, at) => !/^\s*$|^\s+at /.test(line) && !isCaret(line) && !isCaret(lines[at + 1]));
}

/**
 * The first and the last lines: an error begins with what it is, and the output of a program ends with it.
 */
function shortened(lines: readonly string[], room: number): readonly string[] {
  if (lines.length <= room) return lines;
  const first = Math.max(2, Math.floor(room / 3));
  const last = room - first - 1;
  return [...lines.slice(0, first), ...(last > 0 ? ["…", ...lines.slice(-last)] : [])];
}

/** Why a test or a step failed. */
const REASON = /^error: (?!Test failed$)(.*)$/gm;

/** The errors of `until` and `within` in scripts/lab/until.ts, and of a program that `run` had to end. */
const TIMED_OUT = /^(?:Error: )?Waited [\d.]+ s in vain for |^CommandError: .*: not done after [\d.]+ s$/;

/** Returns whether a run of `deno test` failed only because something took too long. */
export function onlyWaited(transcript: string): boolean {
  const reasons = [...stripVTControlCharacters(transcript).matchAll(REASON)];
  return reasons.length > 0 &&
    reasons.every(([, reason = ""]) => TIMED_OUT.test(reason));
}

/** Returns a whole stream as text, and also copies it to `to` if that is given. */
export async function heard(
  stream: ReadableStream<Uint8Array>,
  to: { writeSync(bytes: Uint8Array): number } | undefined,
): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const bytes of stream) {
    for (let at = 0; to && at < bytes.length;) at += to.writeSync(bytes.subarray(at));
    text += decoder.decode(bytes, { stream: true });
  }
  return text;
}
