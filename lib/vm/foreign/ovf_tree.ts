// SPDX-License-Identifier: GPL-2.0-or-later
/** The elements of an OVF descriptor by their local names. Each remembers what has been read of it. */
import type { XmlElement } from "../../domain_xml/xml/element.ts";
import type { Unread } from "./unread.ts";

export interface OvfElement {
  readonly kind: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly OvfElement[];
  readonly text: string;
  /** The names of the attributes that were read, and {@link TEXT}. */
  readonly read: Set<string>;
}

export type Node = OvfElement | undefined;

const TEXT = "#text";

export function ovfTree({ name, attributes: written, children, text }: XmlElement): OvfElement {
  const attributes = new Map<string, string>();
  for (const [key, value] of written) {
    if (!key.startsWith("xmlns") && !attributes.has(localName(key))) {
      attributes.set(localName(key), value.trim());
    }
  }
  // OVF 0.9 names sections by their xsi:type.
  const isTyped = ["Section", "Content"].includes(localName(name));
  const kind = isTyped ? localName(attributes.get("type") ?? name).replace(/_Type$/, "") : localName(name);
  if (isTyped || written.has("xsi:type")) attributes.delete("type");
  return { kind, attributes, children: children.map(ovfTree), text: text.trim(), read: new Set() };
}

/** The outermost descendants of these kinds. */
export function all(root: Node, ...kinds: readonly string[]): OvfElement[] {
  return root?.children.flatMap((inner) => kinds.includes(inner.kind) ? [inner] : all(inner, ...kinds)) ?? [];
}

/** Reads the text of the first such descendant. */
export function text(root: Node, ...kinds: readonly string[]): string {
  const [found] = all(root, ...kinds);
  found?.read.add(TEXT);
  return found?.text ?? "";
}

/** Reads an attribute. */
export function valueOf(node: Node, name: string): string {
  node?.read.add(name);
  return node?.attributes.get(name) ?? "";
}

/**
 * What has not been read of an element and its descendants. A section of which nothing was read counts as one
 * setting.
 * @param isSkipped tells the descendants that are accounted for elsewhere
 */
export function unreadIn(
  node: OvfElement,
  isSkipped: (node: OvfElement) => boolean = () => false,
  path: readonly string[] = [],
): Unread[] {
  const { kind, attributes, children, read } = node;
  const setting = (value: string, ...more: string[]): Unread => ({
    key: [...path, ...more].join("."),
    value,
  });
  if (kind === "Config" || kind === "ExtraConfig") {
    return read.has("value") ? [] : [{ key: valueOf(node, "key"), value: attributes.get("value") ?? "" }];
  }
  if (kind.endsWith("Section") && isUntouched(node)) return [setting("present")];
  // VirtualBox also writes the settings of features that are off.
  if (attributes.get("enabled") === "false") return [setting("false")];
  return [
    ...node.text && !read.has(TEXT) ? [setting(node.text)] : [],
    ...[...attributes].filter(([name]) => !read.has(name))
      .map(([name, value]) => name === "enabled" ? setting(value) : setting(value, name)),
    ...children.filter((inner) => !isSkipped(inner)).flatMap((inner) =>
      unreadIn(
        inner,
        isSkipped,
        inner.kind.startsWith("VirtualSystem") && !path[0] ? [] : [...path, inner.kind],
      )
    ),
  ];
}

function isUntouched({ read, children }: OvfElement): boolean {
  return read.size === 0 && children.every(isUntouched);
}

function localName(name: string): string {
  return name.slice(name.indexOf(":") + 1);
}
