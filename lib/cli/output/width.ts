// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Characters that take one column each: ASCII, Latin letters without the soft hyphen, the ellipsis,
 * lines and bars.
 */
const NARROW = /^[\x20-\x7e\u00a1-\u00ac\u00ae-\u024f\u2026\u2500-\u2588]*$/;

/** Returns how many columns of a terminal a text takes. */
export type Measure = (text: string) => number;

/**
 * The function that measures these texts. string-width, which knows all of Unicode, is only loaded if a text
 * needs it, because that takes longer than most commands.
 */
export async function measureFor(texts: Iterable<string>): Promise<Measure> {
  for (const text of texts) if (!NARROW.test(text)) return await measureAll();
  return (text) => text.length;
}

/** A function that measures any text. For views that do not know yet what they will show. */
export async function measureAll(): Promise<Measure> {
  const { default: width } = await import("string-width");
  return (text) => NARROW.test(text) ? text.length : width(text);
}

/** The mark at the end of a text that was cut. */
export const ELLIPSIS = "…";

/**
 * Cuts a text to a width, between characters.
 * @param mark is added to a text that was cut
 */
export function cut(text: string, width: number, measure: Measure, mark = ELLIPSIS): string {
  if (measure(text) <= width) return text;
  let kept = "";
  for (const { segment } of new Intl.Segmenter().segment(text)) {
    if (measure(kept + segment) + mark.length > width) break;
    kept += segment;
  }
  return kept + mark;
}

/**
 * Breaks a text into lines of at most this width: at spaces, and within words that are longer. Its line
 * breaks and indentations stay.
 */
export function wrapTo(text: string, width: number, measure: Measure): readonly string[] {
  return text.split("\n").flatMap((line) => {
    const [indent = ""] = /^ */.exec(line) ?? [];
    const room = Math.max(1, width - indent.length);
    return wrapLine(line.slice(indent.length), room, measure).map((part) => indent + part);
  });
}

function wrapLine(text: string, width: number, measure: Measure): readonly string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    const together = line === "" ? word : `${line} ${word}`;
    if (measure(together) <= width) {
      line = together;
      continue;
    }
    if (line !== "") lines.push(line);
    const parts = splitWord(word, width, measure);
    lines.push(...parts.slice(0, -1));
    line = parts.at(-1) ?? "";
  }
  return [...lines, line];
}

/** Splits a word into parts that fit, between characters. */
function splitWord(word: string, width: number, measure: Measure): readonly string[] {
  if (measure(word) <= width) return [word];
  const parts: string[] = [];
  let part = "";
  for (const { segment } of new Intl.Segmenter().segment(word)) {
    if (part !== "" && measure(part + segment) > width) {
      parts.push(part);
      part = "";
    }
    part += segment;
  }
  return [...parts, part];
}
