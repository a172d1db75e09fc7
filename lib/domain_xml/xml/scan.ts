// SPDX-License-Identifier: GPL-2.0-or-later
import { unescapeXml, type UnknownEntities } from "./element.ts";
import { UnreadableXml } from "./unreadable_xml.ts";

/**
 * What can be between tags: escaped text, a CDATA section, or a comment or processing instruction ("aside").
 */
export type CharacterKind = "text" | "cdata" | "aside";

/** Receives the parts of a document in order. `from` and `to` are indexes into the document. */
export interface XmlVisitor {
  /** A start tag with its attributes as written. If `empty` is true, no end tag follows. */
  open(name: string, attributes: string, from: number, to: number, empty: boolean): void;
  /** An end tag. */
  close(to: number): void;
  /** Anything between two tags within the root. */
  characters(from: number, to: number, kind: CharacterKind): void;
}

/**
 * Scans a document once, and checks its nesting and the syntax of its tags.
 *
 * @throws VirtxError `internal` if the document is not well-formed or its root has another name
 */
export function scanXml(xml: string, rootName: string, visitor: XmlVisitor): void {
  const fail = (why: string) => new UnreadableXml(`Cannot read <${rootName}>: ${why}`);
  // Groups: "/" of an end tag, the name, all attributes, "/" of an empty element.
  const tag = /<(\/?)([^\s<>\/="'&!?]+)((?:\s+[^\s<>\/="'&]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>/y;
  const open: string[] = [];
  let begun = false;
  let at = 0;

  /** The index after the next occurrence of `end`, which must exist. */
  const after = (end: string, from: number) => {
    const index = xml.indexOf(end, from);
    if (index < 0) throw fail(`"${end}" is missing`);
    return index + end.length;
  };
  const aside = (from: number, kind: CharacterKind) => {
    if (open.length > 0) visitor.characters(from, at, kind);
  };

  for (;;) {
    const less = xml.indexOf("<", at);
    const end = less < 0 ? xml.length : less;
    if (end > at) {
      if (open.length > 0) visitor.characters(at, end, "text");
      else if (xml.slice(at, end).trim() !== "") throw fail("there is text outside the root element");
    }
    if (less < 0) break;
    if (xml.startsWith("<!--", less)) {
      at = after("-->", less + 4);
      aside(less, "aside");
    } else if (xml.startsWith("<?", less)) {
      at = after("?>", less + 2);
      aside(less, "aside");
    } else if (open.length > 0 && xml.startsWith("<![CDATA[", less)) {
      at = after("]]>", less);
      aside(less, "cdata");
    } else {
      if (xml.startsWith("<!DOCTYPE", less)) throw fail("it has a DTD");
      tag.lastIndex = less;
      const match = tag.exec(xml);
      if (match === null) throw fail(`malformed markup at character ${less}`);
      at = tag.lastIndex;
      const [, slash, name = "", attributes = "", empty] = match;
      if (slash === "/") {
        if (open.pop() !== name || attributes !== "" || empty === "/") {
          throw fail(`</${name}> has no start`);
        }
        visitor.close(at);
        continue;
      }
      if (open.length === 0 && (begun || name !== rootName)) throw fail(`the root element is <${name}>`);
      begun = true;
      visitor.open(name, attributes, less, at, empty === "/");
      if (empty !== "/") open.push(name);
    }
  }
  const last = open.at(-1);
  if (!begun || last !== undefined) throw fail(last ? `<${last}> has no end` : "it is empty");
}

/** The text that a range of characters represents. */
export function plainText(source: string, kind: CharacterKind, unknown?: UnknownEntities): string {
  if (kind === "text") return unescapeXml(source, unknown);
  return kind === "cdata" ? source.slice("<![CDATA[".length, -"]]>".length) : "";
}

/** The attributes of a tag whose syntax has already been checked. */
export function parseAttributes(attributes: string, unknown?: UnknownEntities): Map<string, string> {
  const map = new Map<string, string>();
  for (
    const [, name = "", , double, single] of attributes.matchAll(/([^\s=]+)\s*=\s*("([^"]*)"|'([^']*)')/g)
  ) {
    map.set(name, unescapeXml(double ?? single ?? "", unknown));
  }
  return map;
}

/** Drops CDATA, comments and processing instructions, whose text a search could mistake for elements. */
export function markupOf(xml: string): string {
  return xml.replace(/<!\[CDATA\[[^]*?(?:\]\]>|$)|<!--[^]*?(?:-->|$)|<\?[^]*?(?:\?>|$)/g, "");
}
