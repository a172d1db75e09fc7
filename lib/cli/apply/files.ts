// SPDX-License-Identifier: GPL-2.0-or-later
import { isMap, isNode, isScalar, isSeq } from "yaml";
import { VirtxError } from "../../model/error.ts";
import { IS_WINDOWS } from "../../posix/platform.ts";
import { reasonOf } from "../../posix/reason.ts";
import { readText } from "../changes/text_input.ts";
import { formatOf } from "../definition/format.ts";
import { pasteIssues, plainSource, SyntaxMistake, withoutExtensions } from "../definition/syntax.ts";
import { parseJson } from "../definition/syntax_json.ts";
import { parseToml } from "../definition/syntax_toml.ts";
import { Expansion, yamlDocuments } from "../definition/syntax_yaml.ts";

/** One document of a file, or one item of a document that is a list. */
export interface Entry {
  readonly value: unknown;
  /** `web.yaml:12` for a field such as `disks[0].size`, or for its closest parent that the file has. */
  readonly at: (field: string) => string;
}

/** What a repository has beside its objects. Nobody expects apply to read these. */
const EXPECTED = /(\.(md|rst|adoc|schema\.json)|\/(README|LICEN[CS]E|COPYING|CODEOWNERS|Makefile)[^/]*)$/i;

/** What was found at the paths. */
interface Found {
  readonly entries: readonly Entry[];
  /** Files in directories that have no known format. */
  readonly ignored: readonly string[];
}

/** Reads files, directories and `-`. Adds syntax errors to `mistakes`. @throws VirtxError invalid */
export async function readEntries(paths: readonly string[], mistakes: string[]): Promise<Found> {
  const seen = new Set<string>();
  const ignored: string[] = [];
  const entries: Entry[][] = [];
  for (const file of paths.flatMap((path) => path === "-" ? path : filesAt(path, true))) {
    entries.push(parseEntries(file === "-" ? "standard input" : file, await readText(file), mistakes));
  }
  return { entries: entries.flat(), ignored: ignored.filter((file) => !paths.includes(file)) };

  function filesAt(path: string, isNamed: boolean): string[] {
    try {
      const { isDirectory, dev, ino } = Deno.statSync(path);
      // The file IDs of NTFS are too long for a number, so different files could seem to be the same.
      const id = IS_WINDOWS ? Deno.realPathSync(path) : `${dev}:${ino}`;
      const isWanted = isDirectory || isNamed || /\.(ya?ml|toml|(?<!schema\.)json)$/i.test(path);
      if (!isWanted && !EXPECTED.test(path)) ignored.push(path);
      if (!isWanted || seen.has(id)) return [];
      seen.add(id);
      if (!isDirectory) return [path];
      return Array.from(Deno.readDirSync(path), ({ name }) => name).filter((name) => !name.startsWith("."))
        .sort()
        .flatMap((name) => filesAt(`${path.replace(/\/$/, "")}/${name}`, false));
    } catch (cause) {
      if (cause instanceof VirtxError) throw cause;
      throw new VirtxError("invalid", `Cannot read ${JSON.stringify(path)}: ${reasonOf(cause)}`, { cause });
    }
  }
}

export function parseEntries(file: string, text: string, mistakes: string[]): Entry[] {
  const source = plainSource(text), format = formatOf(file, source);
  // A generator that has failed leaves this, and its objects would be pruned.
  if (source.trim() === "") mistakes.push(`${file}: the file is empty`);
  const entries = (value: unknown, offsetOf: (field: string) => number): Entry[] => {
    const at = (field: string): string => `${file}:${source.slice(0, offsetOf(field)).split("\n").length}`;
    if (!Array.isArray(value)) return value === null ? [] : entryOf(value, at);
    return value.flatMap((value, index) => entryOf(value, (field) => at(`[${index}].${field}`)));
  };
  try {
    // A JSON list begins like a TOML table.
    if (format === "json" || (format === "toml" && /^\s*\[\s*\{/.test(source))) {
      let root: unknown;
      return entries(
        parseJson(source),
        (field) => offsetIn(root ??= yamlDocuments(source)[0]?.contents, field),
      );
    }
    if (format === "toml") return entries(parseToml(source), (field) => offsetInToml(source, field));
    const expansion = new Expansion(source);
    return yamlDocuments(source).flatMap((document) =>
      entries(expansion.valueOf(document), (field) => offsetIn(document.contents, field))
    );
  } catch (error) {
    if (!(error instanceof SyntaxMistake)) throw error;
    for (
      const { field, message } of [...pasteIssues(source), { field: error.place, message: error.message }]
    ) {
      mistakes.push(`${[file, ...field.match(/\d+/g) ?? []].join(":")}: ${message}`);
    }
    return [];
  }
}

/** None for a table that only holds anchors. */
function entryOf(written: unknown, at: Entry["at"]): Entry[] {
  const value = withoutExtensions(written);
  return value !== written && Object.keys(Object(value)).length === 0 ? [] : [{ value, at }];
}

function offsetIn(node: unknown, field: string, start: unknown = node): number {
  const [, index, rest = ""] = /^\[(\d+)\]\.?(.*)/s.exec(field) ?? [];
  if (isSeq(node) && node.items[Number(index)]) return offsetIn(node.items[Number(index)], rest);
  for (const { key, value } of isMap(node) ? node.items : []) {
    // Keys can have dots themselves.
    const name = isScalar(key) ? String(key.value) : "", below = field.slice(name.length);
    if (field.startsWith(name) && /^($|[.[])/.test(below)) {
      return offsetIn(value, below.replace(/^\./, ""), key);
    }
  }
  return isNode(start) ? start.range?.[0] ?? 0 : 0;
}

/** The TOML parser keeps no positions, so this looks for each key after the one before. */
function offsetInToml(source: string, field: string): number {
  let offset = 0;
  for (const [, key, index = 0] of field.matchAll(/([\w-]+)(?:\[(\d+)\])?/g)) {
    const found = [...source.slice(offset).matchAll(new RegExp(`\\b${key}"?\\s*[=.\\]]`, "g"))];
    offset += (found[Number(index)] ?? found[0])?.index ?? 0;
  }
  return offset;
}
