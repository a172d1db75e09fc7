// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads an environment variable. */
type Environment = (name: string) => string | undefined;

/**
 * Whether the locale has more than ASCII. The first of LC_ALL, LC_CTYPE and LANG that is not empty decides
 * (POSIX, XBD 8.2). Without any of them the locale is C.
 */
export function isUtf8(env: Environment): boolean {
  const locale = env("LC_ALL") || env("LC_CTYPE") || env("LANG") || "C";
  return /^(?:.*\.)?utf-?8(?:@.*)?$/i.test(locale);
}

/** ASCII for the special characters in our own texts. */
const REPLACEMENTS: Readonly<Record<string, string>> = {
  "━": "=",
  "─": "-",
  "…": "...",
  "→": "->",
  "×": "x",
  "✓": "ok",
  "✗": "x",
  "·": "-",
  "–": "-",
  "—": "-",
  "“": '"',
  "”": '"',
  "‘": "'",
  "’": "'",
  "≥": ">=",
  "≤": "<=",
  "−": "-",
  ...Object.fromEntries(Array.from("▁▂▃▄▅▆▇█", (bar, at) => [bar, "_.:-=+*#".charAt(at)])),
};

/** Replaces the special characters of our own texts by ASCII. Other characters stay. */
export function asciiSigns(text: string): string {
  return text.replace(/[━─…→×✓✗·–—“”‘’≥≤−▁-█]/g, (sign) => REPLACEMENTS[sign] ?? sign);
}

/** The text in ASCII. Characters without a replacement become their code point: "\u{65e5}". */
export function ascii(text: string): string {
  return asciiSigns(text).replace(
    /\P{ASCII}/gu,
    (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  );
}
