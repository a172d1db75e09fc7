// SPDX-License-Identifier: GPL-2.0-or-later
import { type Document, isScalar, parseAllDocuments, parseDocument, visit, type YAMLError } from "yaml";
import { placeAt, SyntaxMistake, WHOLE } from "./syntax.ts";

/** The most nodes that all aliases together can stand for. It prevents "billion laughs" attacks. */
const MAX_ALIASED = 100;

const OPTIONS = {
  version: "1.2",
  schema: "core",
  merge: false,
  uniqueKeys: false, // the library's check takes quadratic time
  stringKeys: true,
  prettyErrors: false,
  logLevel: "error",
} as const;

/**
 * Parses YAML 1.2 with its core schema, in which `no` is a text. Only one document is allowed, with unique
 * keys that are texts, and without custom tags and merge keys.
 */
export function parseYaml(text: string): unknown {
  return yamlValue(parseDocument(text, OPTIONS), text);
}

/** The documents of a stream, for {@link yamlValue}. */
export function yamlDocuments(text: string): readonly Document[] {
  return parseAllDocuments(text, OPTIONS);
}

/** @param text that the document is from @throws SyntaxMistake */
export function yamlValue(document: Document, text: string): unknown {
  // Unknown tags are only warnings for the library.
  const [mistake] = [...document.errors, ...document.warnings];
  if (mistake !== undefined) throw new SyntaxMistake(placeAt(text, mistake.pos[0]), inWords(mistake));
  visit(document, {
    Map(_, { items }) {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        if (seen.has(key.value)) {
          throw new SyntaxMistake(placeAt(text, key.range?.[0] ?? 0), "the key is given twice");
        }
        seen.add(key.value);
      }
    },
  });
  try {
    return document.toJS({ maxAliasCount: MAX_ALIASED });
  } catch (error) {
    if (!(error instanceof ReferenceError)) throw error;
    throw new SyntaxMistake(WHOLE, inWords({ code: "BAD_ALIAS", message: error.message }));
  }
}

/** The library's message, or a better one if it is written for programmers. */
function inWords({ code, message }: Pick<YAMLError, "code" | "message">): string {
  switch (code) {
    case "NON_STRING_KEY":
      return "a key must be text";
    case "MULTIPLE_DOCS":
      return 'must be the end, as only one definition can be read: there is another document after "---"';
    case "RESOURCE_EXHAUSTION":
      return "is nested too deeply";
    case "TAG_RESOLVE_FAILED":
      return "must not have a tag of this kind (!)";
    default:
      return message.startsWith("Excessive alias count") ? "has too many aliases (*)" : message;
  }
}
