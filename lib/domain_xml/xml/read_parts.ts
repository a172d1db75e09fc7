// SPDX-License-Identifier: GPL-2.0-or-later
import type { XmlElement } from "./element.ts";
import { parseAttributes, plainText, scanXml } from "./scan.ts";
import { UnreadableXml } from "./unreadable_xml.ts";

/** Which elements to keep: for each name, with or without a prefix, the choice for its children, or "all". */
export type Parts = "all" | ReadonlyMap<string, Parts>;

interface OpenElement extends XmlElement {
  readonly attributes: Map<string, string>;
  readonly children: XmlElement[];
  text: string;
}

/** An open element. If `kept` is undefined, the element is skipped. */
interface Frame {
  readonly kept: OpenElement | undefined;
  readonly parts: Parts;
}

const NOTHING: Parts = new Map();

/**
 * Reads only the requested parts of a document. The result is the same as that of {@link readXml} for these
 * parts. It is several times faster, because most of the document is only checked for nesting and attribute
 * syntax, in one pass. This matters at the start of virtxd, when it reads all definitions of the host.
 *
 * @throws VirtxError `internal` if the document is not well-formed or its root has another name
 */
export function readParts(xml: string, rootName: string, parts: Parts): XmlElement {
  const open: Frame[] = [];
  let root: XmlElement | undefined;
  scanXml(xml, rootName, {
    open(name, attributes, _from, _to, empty) {
      const frame = begin(open.at(-1), name, attributes, parts);
      root ??= frame.kept;
      if (!empty) open.push(frame);
    },
    close() {
      open.pop();
    },
    characters(from, to, kind) {
      const text = plainText(xml.slice(from, to), kind); // skipped text must be valid, too
      const kept = open.at(-1)?.kept;
      if (kept !== undefined) kept.text += text;
    },
  });
  if (root === undefined) throw new UnreadableXml(`Cannot read <${rootName}>: it is empty`);
  return root;
}

function begin(parent: Frame | undefined, name: string, attributes: string, rootParts: Parts): Frame {
  const parts = parent === undefined
    ? rootParts
    : parent.parts === "all"
    ? "all"
    : choice(parent.parts, name);
  if (parts === undefined) return { kept: undefined, parts: NOTHING };
  const kept: OpenElement = { name, attributes: parseAttributes(attributes), children: [], text: "" };
  parent?.kept?.children.push(kept);
  return { kept, parts };
}

function choice(parts: ReadonlyMap<string, Parts>, name: string): Parts | undefined {
  return parts.size === 0 ? undefined : parts.get(name) ?? parts.get(name.slice(name.indexOf(":") + 1));
}
