// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  type Pair,
  parseAllDocuments,
  parseDocument,
  type YAMLError,
} from "yaml";
import { MAX_DEPTH, placeAt, SyntaxMistake } from "./syntax.ts";

/**
 * What all aliases of a text may stand for together, in characters. That is enough for 10,000 VMs that share
 * 6 KB, and stops "billion laughs".
 */
const MAX_ALIASED = 64_000_000;
/** What a value counts beside its text. */
const NODE_WEIGHT = 16;

const OPTIONS = {
  version: "1.2",
  schema: "core",
  merge: false, // see Expansion
  uniqueKeys: false, // the library's check takes quadratic time
  stringKeys: true,
  prettyErrors: false,
  logLevel: "error",
} as const;

/**
 * Parses YAML 1.2 with its core schema, in which `no` is a text, and with merge keys. Only one document is
 * allowed, with unique keys that are texts, and without custom tags.
 */
export function parseYaml(text: string): unknown {
  return new Expansion(text).valueOf(parseDocument(text, OPTIONS));
}

/** The documents of a stream, for {@link Expansion}. */
export function yamlDocuments(text: string): readonly Document[] {
  return parseAllDocuments(text, OPTIONS);
}

/** A value, with its size and depth once all aliases in it are written out. */
interface Expanded {
  readonly value: unknown;
  readonly weight: number;
  readonly depth: number;
}

/**
 * Resolves the aliases and merge keys (https://yaml.org/type/merge.html) of a text's documents. The library
 * would limit how often an anchor is used instead of what that costs, and takes quadratic time.
 */
export class Expansion {
  readonly #text: string;
  /** Undefined while the anchored node is being read. */
  readonly #anchors = new Map<string, Expanded | undefined>();
  #aliased = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** @throws SyntaxMistake */
  valueOf(document: Document): unknown {
    // Unknown tags are only warnings for the library.
    const [mistake] = [...document.errors, ...document.warnings];
    if (mistake !== undefined) {
      const [offset] = mistake.pos;
      const line = this.#text.slice(this.#text.lastIndexOf("\n", offset) + 1);
      const words = /^ *\t/.test(line) ? "Tabs are not allowed as indentation" : inWords(mistake);
      throw new SyntaxMistake(placeAt(this.#text, offset), words);
    }
    this.#anchors.clear();
    return this.#expand(document.contents).value;
  }

  #expand(node: unknown): Expanded {
    if (isAlias(node)) return this.#resolve(node.source, node);
    const anchor = isScalar(node) || isCollection(node) ? node.anchor : undefined;
    if (anchor) this.#anchors.set(anchor, undefined);
    const expanded = this.#content(node);
    if (anchor) this.#anchors.set(anchor, expanded);
    return expanded;
  }

  #content(node: unknown): Expanded {
    if (isMap(node) || isPair(node)) return this.#table(isMap(node) ? node.items : [node]);
    if (isCollection(node)) {
      const items = node.items.map((item) => this.#expand(item));
      return composed(items.map(({ value }) => value), items);
    }
    const value = isScalar(node) ? node.value : null;
    return { value, weight: NODE_WEIGHT + String(value).length, depth: 0 };
  }

  #resolve(anchor: string, alias: unknown): Expanded {
    const found = this.#anchors.get(anchor);
    if (found === undefined) {
      const why = this.#anchors.has(anchor)
        ? "is inside its own anchor"
        : `has no anchor &${anchor} before it; anchors end with their document, so put the objects in one list`;
      throw this.#mistake(alias, `*${anchor} ${why}`);
    }
    if (found.depth > MAX_DEPTH) throw this.#mistake(alias, "is nested too deeply");
    this.#aliased += found.weight;
    if (this.#aliased <= MAX_ALIASED) return found;
    throw this.#mistake(alias, `the aliases (*) expand to more than ${MAX_ALIASED / 1e6} MB`);
  }

  #table(pairs: readonly Pair[]): Expanded {
    const entries = new Map<string, unknown>();
    const written = new Set<string>();
    const parts: Expanded[] = [];
    for (const { key, value } of pairs) {
      const expandedKey = this.#expand(key);
      const name = String(expandedKey.value);
      if (written.has(name)) throw this.#mistake(key, "the key is given twice");
      written.add(name);
      const part = this.#expand(value);
      const isMerge = name === "<<" && isScalar(key) && key.type === "PLAIN";
      parts.push(expandedKey, isMerge ? { ...part, depth: part.depth - 1 } : part);
      if (!isMerge) entries.set(name, part.value);
      // The table's own keys win, and then those of the earlier source.
      for (const source of isMerge ? [part.value].flat() : []) {
        if (Object.getPrototypeOf(source ?? 0) !== Object.prototype) {
          throw this.#mistake(key, "<< must be followed by a table or a list of tables, such as *base");
        }
        for (const [name, value] of Object.entries(Object(source))) entries.getOrInsert(name, value);
      }
    }
    return composed(Object.fromEntries(entries), parts);
  }

  #mistake(node: unknown, message: string): SyntaxMistake {
    return new SyntaxMistake(placeAt(this.#text, isNode(node) ? node.range?.[0] ?? 0 : 0), message);
  }
}

function composed(value: unknown, parts: readonly Expanded[]): Expanded {
  return {
    value,
    weight: parts.reduce((sum, { weight }) => sum + weight, NODE_WEIGHT),
    depth: 1 + parts.reduce((most, { depth }) => Math.max(most, depth), 0),
  };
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
      return message;
  }
}
