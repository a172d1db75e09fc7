// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { SIZE_UNITS } from "../../model/sizes.ts";
import { durationMs } from "../../std/duration.ts";

export { formatSize } from "../../model/sizes.ts";

/** A size in MiB, or why a text is none. The problem follows the name of the field in a message. */
export type SizeReading = { readonly mib: number } | { readonly problem: string };

/**
 * Reads a size: "16GiB", "1.5 GiB", "512M", "16g". It must be a whole number of MiB. Units of 1000 are
 * refused, because people who write GB seldom mean them. So is a number without a unit, because people who
 * write 2 mean GiB.
 *
 * @param bare whether a number without a unit is MiB, as for the prototype
 */
export function parseSize(text: string, { bare = false } = {}): SizeReading {
  const [, number = "", word = ""] = /^(\d{1,15}(?:\.\d{1,15})?) ?([a-z]*)$/i.exec(text.trim()) ?? [];
  if (number === "") {
    return { problem: "must be a size such as 512MiB or 16GiB" };
  }
  if (word === "" && !bare && Number(number) !== 0) {
    return { problem: `must have a unit: ${number}MiB or ${number}GiB?` };
  }
  const letter = word === "" ? "m" : word.toLowerCase().replace(/(?<=^.)(i|ib)$/, "");
  const unit = SIZE_UNITS.find((unit) => unit.letter === letter);
  if (unit === undefined) {
    const meant = SIZE_UNITS.find((unit) => `${unit.letter}b` === letter);
    if (meant === undefined) {
      return { problem: "must have the unit KiB, MiB, GiB or TiB" };
    }
    return { problem: `must be in units of 1024: did you mean ${number}${meant.name}?` };
  }
  const mib = Number(number) * unit.mib;
  if (!Number.isInteger(mib)) return { problem: "must be a whole number of MiB" };
  return { mib };
}

/**
 * The size in MiB that a flag gives, or undefined if it was not given.
 * @param what the name of the flag, for messages: "--memory"
 * @param options see {@link parseSize}
 * @throws VirtxError invalid
 */
export function sizeOf(
  text: string | undefined,
  what: string,
  options: { readonly bare?: boolean } = {},
): number | undefined {
  if (text === undefined) return undefined;
  const size = parseSize(text, options);
  if ("problem" in size) throw new VirtxError("invalid", `${what} ${size.problem}`);
  return size.mib;
}

/**
 * Reads a duration in milliseconds: 30s, 5m, 1h30m. A number without a unit is seconds.
 * @param what the name of the flag, for messages: "--timeout"
 * @throws VirtxError invalid
 */
export function parseDuration(text: string, what: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text) * 1000;
  const ms = durationMs(text);
  if (ms !== undefined) return ms;
  throw new VirtxError(
    "invalid",
    `${what} must be a time such as 30s, 5m or 1h, not ${JSON.stringify(text)}`,
  );
}

/**
 * The whole number that a flag gives, or undefined if it was not given.
 * @param what the name of the flag, for messages: "--parallel"
 * @throws VirtxError invalid
 */
export function countOf(text: string | undefined, what: string): number | undefined {
  if (text === undefined) return undefined;
  if (/^\d{1,6}$/.test(text)) return Number(text);
  throw new VirtxError("invalid", `${what} must be a number, not ${JSON.stringify(text)}`);
}

/**
 * The whole days that a flag gives, as in 30d, or undefined if it was not given. Only 0 needs no unit.
 * @throws VirtxError invalid
 */
export function daysOf(text: string | undefined, what: string): number | undefined {
  if (text === undefined) return undefined;
  if (/^(\d{1,6}d|0)$/.test(text)) return parseInt(text);
  throw new VirtxError(
    "invalid",
    `${what} must be whole days such as 30d, or 0, not ${JSON.stringify(text)}`,
  );
}

/** As {@link parseDuration}, for a flag that may be missing. */
export function durationOf(text: string | undefined, what: string): number | undefined {
  return text === undefined ? undefined : parseDuration(text, what);
}
