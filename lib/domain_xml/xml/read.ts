// SPDX-License-Identifier: GPL-2.0-or-later
import { XMLValidator } from "fast-xml-parser";
import type { UnknownEntities, XmlElement } from "./element.ts";
import { parseAttributes, plainText, scanXml } from "./scan.ts";
import { UnreadableXml } from "./unreadable_xml.ts";

/** The limit of libvirt's own parser (libxml2). */
const DEPTH_MAX = 256;
/** One step of an operation asks many questions about the same text. Trees are immutable. */
const recent: { xml: string; unknown: UnknownEntities; root: XmlElement }[] = [];
const RECENT_MAX = 4, RECENT_LENGTH_MAX = 16_384;

/**
 * Reads a document into a tree. All values stay text. A DTD is refused. The validator checks names and
 * repeated attributes, which the scanner does not.
 *
 * @param unknown whether entities other than XML's own five are refused or kept. libvirt reads the DTD of its
 * input, and prints the references without it.
 * @throws VirtxError `internal` if the document is not well-formed or its root has another name
 */
export function readXml(xml: string, rootName: string, unknown: UnknownEntities = "refused"): XmlElement {
  const known = recent.find((one) => one.xml === xml && (one.unknown === unknown || !xml.includes("&")));
  if (known?.root.name === rootName) return known.root;
  const root = parse(xml, rootName, unknown);
  if (xml.length <= RECENT_LENGTH_MAX && recent.push({ xml, unknown, root }) > RECENT_MAX) recent.shift();
  return root;
}

function parse(xml: string, rootName: string, unknown: UnknownEntities): XmlElement {
  const verdict = XMLValidator.validate(xml);
  if (verdict !== true) {
    const { line, msg } = verdict.err;
    throw new UnreadableXml(`Cannot read <${rootName}>: line ${line}: ${msg}`);
  }
  const source = xml.replace(/\r\n?/g, "\n"); // XML 1.0 §2.11
  const top: Growing = { name: "", attributes: new Map(), children: [], text: "" };
  const open: Growing[] = [];
  scanXml(source, rootName, {
    open(name, attributes, _from, _to, empty) {
      if (open.length > DEPTH_MAX) {
        throw new UnreadableXml(`Cannot read <${rootName}>: it is nested too deeply`);
      }
      const element = { name, attributes: parseAttributes(attributes, unknown), children: [], text: "" };
      (open.at(-1) ?? top).children.push(element);
      if (!empty) open.push(element);
    },
    close: () => void open.pop(),
    characters(from, to, kind) {
      (open.at(-1) ?? top).text += plainText(source.slice(from, to), kind, unknown);
    },
  });
  return top.children[0] ?? top;
}

interface Growing extends XmlElement {
  readonly children: XmlElement[];
  text: string;
}
