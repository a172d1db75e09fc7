// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Vmdef } from "../../model/vm.ts";
import { imageSizesFor, type Library, withBase } from "./base.ts";
import type { Format } from "./format.ts";
import { requirePools } from "./pools.ts";
import { invalidDefinition, readDefinition, type ReadOptions } from "./read.ts";
import {
  MAX_LENGTH,
  type ParseText,
  pasteIssues,
  plainSource,
  SyntaxMistake,
  WHOLE,
  withoutExtensions,
} from "./syntax.ts";

/**
 * Reads a definition, in the format for people or in the API's. The parser is loaded when it is needed.
 *
 * @param where the text is from, for messages: the name of a file
 * @param library without it, the text can name no preset or template
 * @throws VirtxError invalid, with the line of a syntax error, or with an issue for each wrong field
 */
export async function parseDefinition(
  text: string,
  format: Format,
  where: string,
  options: ReadOptions = {},
  library?: Library,
): Promise<Vmdef> {
  const parse = await parserOf(format), source = plainSource(text);
  try {
    if (text.length > MAX_LENGTH) {
      throw new SyntaxMistake(WHOLE, `must have at most ${MAX_LENGTH} characters`);
    }
    const written = withoutExtensions(parse(source));
    if (library === undefined) return readDefinition(written, where, options);
    await requirePools(written, where, library, options.old);
    const value = await withBase(written, where, library, options.old === undefined, options.old);
    return readDefinition(value, where, { ...options, imageSizes: await imageSizesFor(value, library) });
  } catch (error) {
    const issues = error instanceof SyntaxMistake
      ? [{ field: error.place, message: error.message }]
      : error instanceof VirtxError
      ? error.issues
      : [];
    throw issues.length === 0 ? error : invalidDefinition(where, [...pasteIssues(source), ...issues]);
  }
}

async function parserOf(format: Format): Promise<ParseText> {
  switch (format) {
    case "json":
      return (await import("./syntax_json.ts")).parseJson;
    case "yaml":
      return (await import("./syntax_yaml.ts")).parseYaml;
    case "toml":
      return (await import("./syntax_toml.ts")).parseToml;
  }
}
