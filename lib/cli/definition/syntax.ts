// SPDX-License-Identifier: GPL-2.0-or-later
import type { FieldIssue } from "../../model/error.ts";

/** The longest definition, in UTF-16 units. */
export const MAX_LENGTH = 1024 * 1024;

/** The deepest nesting. Definitions need less than half of it. */
export const MAX_DEPTH = 16;

/** Parses a text to tables, lists, texts, numbers, booleans and null. @throws SyntaxMistake */
export type ParseText = (text: string) => unknown;

/** A syntax error in a text. */
export class SyntaxMistake extends Error {
  override readonly name = "SyntaxMistake";
  /** `line 3, column 7`, or {@link WHOLE}. */
  readonly place: string;

  constructor(place: string, message: string) {
    super(message);
    this.place = place;
  }
}

/** The place of mistakes that concern the whole text. */
export const WHOLE = "definition";

/** The place of a line and column, both from 1. */
export function placeOf(line: number, column: number): string {
  return `line ${line}, column ${column}`;
}

/** The place of an offset in a text. */
export function placeAt(text: string, offset: number): string {
  const before = text.slice(0, offset).split("\n");
  return placeOf(before.length, (before.at(-1)?.length ?? 0) + 1);
}

/** Drops a byte order mark and an outer Markdown fence, and unifies line ends. Line numbers stay. */
export function plainSource(text: string): string {
  const lines = text.replace(/^\uFEFF/, "").split(/\r\n?|\n/), hasText = (line: string) => /\S/.test(line);
  const [first, last] = [lines.findIndex(hasText), lines.findLastIndex(hasText)];
  const [, fence] = /^(`{3,}|~{3,}) ?\w*\s*$/.exec(lines[first] ?? "") ?? [];
  return (fence && lines[last]?.trim() === fence ? lines.with(first, "").with(last, "") : lines).join("\n");
}

/** Drops a table's keys that begin with `x-`. As in Compose files, they are a place for anchors. */
export function withoutExtensions(value: unknown): unknown {
  if (!(value instanceof Object) || !Object.keys(value).some((key) => key.startsWith("x-"))) return value;
  return Object.fromEntries(Object.entries(value).filter(([key]) => !key.startsWith("x-")));
}

const PASTED: readonly (readonly [RegExp, string])[] = [
  [/[\u00A0\u2007\u202F]/, "has a no-break space; use a plain space"],
  [/[\u200B\u2060\uFEFF]/, "has an invisible character; delete it"],
  [/[\u2018\u201C\u201D]/, "has a typographic quote; use a plain one"],
  [/^```/m, "has a Markdown fence; delete it and the text around the block"],
];

/** Traces of copy and paste that may explain a refusal. They are not replaced: values may have them. */
export function pasteIssues(source: string): readonly FieldIssue[] {
  return PASTED.flatMap(([pattern, message]) => {
    const offset = source.search(pattern);
    return offset < 0 ? [] : [{ field: placeAt(source, offset), message }];
  });
}
