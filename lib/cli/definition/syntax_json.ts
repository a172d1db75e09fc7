// SPDX-License-Identifier: GPL-2.0-or-later
import { type JSONVisitor, type ParseOptions, printParseErrorCode, visit } from "jsonc-parser";
import { MAX_DEPTH, placeAt, SyntaxMistake } from "./syntax.ts";

/** The library declares a result of any type, which says nothing. */
const visitJson: (text: string, visitor: JSONVisitor, options: ParseOptions) => void = visit;

const BAD_TEXT = "must be text without control characters or invalid escapes";

/** The messages for jsonc-parser's errors, except those that depend on the token. */
const MESSAGES: Partial<Record<ReturnType<typeof printParseErrorCode>, string>> = {
  PropertyNameExpected: "must be a key in double quotes",
  ColonExpected: 'expected ":" after the key',
  CloseBraceExpected: 'expected "," or "}"',
  CloseBracketExpected: 'expected "," or "]"',
  EndOfFileExpected: "must end here",
  InvalidCommentToken: "must not have comments",
  UnexpectedEndOfComment: "must not have comments",
  UnexpectedEndOfString: "the text has no closing quote on this line",
  UnexpectedEndOfNumber: "the number is not complete",
  InvalidUnicode: BAD_TEXT,
  InvalidEscapeCharacter: BAD_TEXT,
  InvalidCharacter: BAD_TEXT,
};

/**
 * Parses JSON (RFC 8259). JSON.parse is not enough: it silently accepts duplicate keys, and does not say
 * where most mistakes are.
 */
export function parseJson(text: string): unknown {
  /** The keys of each open object, and undefined for each open list. */
  const open: (Set<string> | undefined)[] = [];
  const refuse = (offset: number, message: string): never => {
    throw new SyntaxMistake(placeAt(text, offset), message);
  };
  const enter = (offset: number, keys?: Set<string>): void => {
    if (open.length > MAX_DEPTH) refuse(offset, "is nested too deeply");
    open.push(keys);
  };
  visitJson(
    text,
    {
      onObjectBegin: (offset) => enter(offset, new Set()),
      onArrayBegin: (offset) => enter(offset),
      onObjectEnd: () => open.pop(),
      onArrayEnd: () => open.pop(),
      onObjectProperty: (key, offset, length) => {
        const keys = open.at(-1);
        if (keys?.has(key)) {
          refuse(offset, `the key ${text.slice(offset, offset + length)} is given twice`);
        }
        keys?.add(key);
      },
      onError: (code, offset, length) => {
        const error = printParseErrorCode(code);
        if (error === "CommaExpected") refuse(offset, `expected "," or "${open.at(-1) ? "}" : "]"}"`);
        if (error === "ValueExpected") {
          refuse(
            offset,
            length === 0 ? "a value is missing at the end" : `expected a value before ${text[offset]}`,
          );
        }
        refuse(offset, MESSAGES[error] ?? "cannot be parsed; text must be in double quotes");
      },
    },
    { disallowComments: true },
  );
  // The library's own objects would take the key __proto__ for their prototype.
  return JSON.parse(text);
}
