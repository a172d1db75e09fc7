// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, element, type XmlElement } from "../xml/element.ts";
import { XmlDocument } from "../xml/document.ts";

/** What may occur in an element, in any of its variants: children by `name`, and attributes by `@name`. */
type Vocabulary = Map<string, Vocabulary[]>;

/** Allows anything. It also stands for patterns that are not understood, so they never cost a setting. */
const ANYTHING = "*";

/**
 * The names in libvirt's RELAX NG schema for domains. It tells which setting a libvirt does not know, which
 * its own validation does not. Values and combinations are left to libvirt.
 */
export class DomainSchema {
  private constructor(private readonly document: Vocabulary) {}

  /**
   * @param readFile returns a file of libvirt's schema directory
   * @throws VirtxError internal: a file is not well-formed
   */
  static async read(readFile: (name: string) => Promise<string>): Promise<DomainSchema> {
    const files = new Set(["domain.rng"]);
    const defines: XmlElement[] = [];
    for (const file of files) {
      for (const part of XmlDocument.parse(await readFile(file), "grammar").root.children) {
        if (part.name === "include") files.add(attribute(part, "href") ?? "");
        else if (part.name === "define") defines.push(part);
      }
    }
    return new DomainSchema(compile(Map.groupBy(defines, (define) => attribute(define, "name"))));
  }

  /** @param path below `<domain>`, such as `devices/video/model/@type` */
  knows(path: string): boolean {
    let variants = [this.document];
    for (const name of ["domain", ...path.split("/")]) {
      if (variants.some((one) => one.has(ANYTHING))) return true;
      variants = [...new Set(variants.flatMap((one) => one.get(name) ?? []))];
    }
    return variants.length > 0;
  }
}

function compile(defines: ReadonlyMap<string | undefined, readonly XmlElement[]>): Vocabulary {
  const empty: Vocabulary = new Map();
  const compiled = new Map<XmlElement, Vocabulary>();
  const collect = (patterns: readonly XmlElement[], into: Vocabulary): Vocabulary => {
    for (const pattern of patterns) {
      const name = attribute(pattern, "name");
      const referred = pattern.name === "ref" ? defines.get(name) : undefined;
      if (referred) collect(referred, into);
      else if (pattern.name === "attribute" && name) into.set(`@${name}`, [empty]);
      else if (pattern.name === "element" && name) into.getOrInsert(name, []).push(contentOf(pattern));
      else if (/^(attribute|element|ref|\w+Ref)$/.test(pattern.name)) into.set(ANYTHING, []);
      else collect(pattern.children, into);
    }
    return into;
  };
  // An element is recorded before its content, which may contain it again, as <backingStore> does.
  const contentOf = (pattern: XmlElement): Vocabulary =>
    compiled.get(pattern) ?? collect(pattern.children, compiled.getOrInsert(pattern, new Map()));
  return collect([element("ref", { name: "domain" })], new Map());
}
