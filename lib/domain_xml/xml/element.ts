// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { UnreadableXml } from "./unreadable_xml.ts";

/**
 * One XML element. The order of attributes and children and the text are kept; comments and processing
 * instructions are not. Names are as written, including the prefix. {@link namespaceOf} resolves prefixes
 * where they matter (metadata).
 */
export interface XmlElement {
  readonly name: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly XmlElement[];
  /** The character data directly in this element, including that between its children, unescaped. */
  readonly text: string;
}

/** What {@link element} accepts as content: children or text. Undefined is skipped. */
export type Content = XmlElement | readonly XmlElement[] | string | number | undefined;

/**
 * Creates an element. Undefined attributes are omitted. Names of elements and attributes must be literals in
 * the code, never input. Values are escaped when they are printed.
 */
export function element(
  name: string,
  attributes: Readonly<Record<string, string | number | undefined>> = {},
  ...content: readonly Content[]
): XmlElement {
  const map = new Map<string, string>();
  for (const [key, value] of Object.entries(attributes)) if (value !== undefined) map.set(key, String(value));
  const children: XmlElement[] = [];
  let text = "";
  for (const item of content) {
    if (item === undefined) continue;
    if (typeof item === "object") children.push(...[item].flat());
    else text += item;
  }
  return { name, attributes: map, children, text };
}

/** The first child of that name. */
export function child(parent: XmlElement | undefined, name: string): XmlElement | undefined {
  return parent?.children.find((candidate) => candidate.name === name);
}

/** The first element at the end of a path of child names. */
export function descend(from: XmlElement | undefined, ...path: readonly string[]): XmlElement | undefined {
  return path.reduce(child, from);
}

/** All children of that name, in order. */
export function children(parent: XmlElement | undefined, name: string): readonly XmlElement[] {
  return parent?.children.filter((candidate) => candidate.name === name) ?? [];
}

/** An attribute of an element that may be absent. */
export function attribute(of: XmlElement | undefined, name: string): string | undefined {
  return of?.attributes.get(name);
}

/** An element's text without the white space around it; empty if it is absent. */
export function trimmedText(of: XmlElement | undefined): string {
  return of?.text.trim() ?? "";
}

/**
 * Reads a non-negative decimal integer. Undefined for anything else: libvirt prints no other form where
 * virtxd reads numbers.
 */
export function integer(text: string | undefined): number | undefined {
  if (text === undefined || !/^[0-9]{1,15}$/.test(text)) return undefined;
  return Number(text);
}

/**
 * The local name and the namespace of an element. `ancestors` begin at the root. The innermost declaration of
 * the prefix counts (Namespaces in XML 1.0 §6).
 */
export function namespaceOf(
  of: XmlElement,
  ancestors: readonly XmlElement[],
): { readonly local: string; readonly uri: string } {
  const colon = of.name.indexOf(":");
  const declaration = colon < 0 ? "xmlns" : `xmlns:${of.name.slice(0, colon)}`;
  const declaring = [...ancestors, of].findLast((candidate) => candidate.attributes.has(declaration));
  return { local: of.name.slice(colon + 1), uri: declaring?.attributes.get(declaration) ?? "" };
}

/**
 * Prints an element as a document, indented by two spaces per level. An element with text stays on one line,
 * which keeps its text unchanged.
 */
export function printXml(root: XmlElement): string {
  const lines: string[] = [];
  printInto(lines, root, "");
  return lines.join("\n") + "\n";
}

function printInto(lines: string[], of: XmlElement, indent: string): void {
  let tag = `${indent}<${of.name}`;
  for (const [name, value] of of.attributes) tag += ` ${name}="${escapeXml(value)}"`;
  if (of.children.length === 0) {
    lines.push(of.text === "" ? `${tag}/>` : `${tag}>${escapeXml(of.text)}</${of.name}>`);
    return;
  }
  if (of.text.trim() !== "") {
    throw new VirtxError("internal", `Cannot print <${of.name}>: it mixes text and elements`);
  }
  lines.push(`${tag}>`);
  for (const inner of of.children) printInto(lines, inner, indent + "  ");
  lines.push(`${indent}</${of.name}>`);
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&apos;",
  // Parsers would normalise these characters if they were literal (XML 1.0 §2.11, §3.3.3).
  "\t": "&#9;",
  "\n": "&#10;",
  "\r": "&#13;",
};

/**
 * Escapes text for element content and attribute values.
 * @throws VirtxError `internal` for characters that XML 1.0 §2.2 does not allow; the model's validation
 * should have refused them
 */
export function escapeXml(text: string): string {
  // deno-lint-ignore no-control-regex -- control characters are what is looked for
  if (/[\x00-\x08\x0B\x0C\x0E-\x1F\uFFFE\uFFFF]/.test(text) || !text.isWellFormed()) {
    throw new VirtxError(
      "internal",
      `Cannot write ${JSON.stringify(text)} as XML: it has characters that XML does not allow`,
    );
  }
  return text.replace(/[&<>"'\t\n\r]/g, (character) => ESCAPES[character] ?? character);
}

const ENTITIES: ReadonlyMap<string, string> = new Map(
  Object.entries({ amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" }),
);

/**
 * What happens to an entity that only a DTD defines. DTDs are not read, so it is either an error (`internal`)
 * or stays as it is.
 */
export type UnknownEntities = "refused" | "kept";

/**
 * Replaces the five predefined entities and character references by their characters (XML 1.0 §4.1, §4.6).
 */
export function unescapeXml(text: string, unknown: UnknownEntities = "refused"): string {
  if (!text.includes("&")) return text;
  return text.replace(/&(?:#x([0-9a-fA-F]{1,6})|#([0-9]{1,7})|([^;&]*));?/g, (all, hex, decimal, name) => {
    const code = hex !== undefined ? parseInt(hex, 16) : decimal !== undefined ? parseInt(decimal, 10) : -1;
    const plain = code < 0 ? ENTITIES.get(name) : code <= 0x10ffff ? String.fromCodePoint(code) : undefined;
    if (plain === undefined || !all.endsWith(";")) {
      if (unknown === "kept") return all;
      throw new UnreadableXml(`Cannot read XML: it has the unknown entity ${JSON.stringify(all)}`);
    }
    return plain;
  });
}
