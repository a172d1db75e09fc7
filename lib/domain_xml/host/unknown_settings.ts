// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What happens to the settings of a newer libvirt on an older one. A setting is an element or an attribute,
 * named by its path below `<domain>`: `devices/video/model/@blob`.
 */
import { XmlDocument, type XmlNode } from "../xml/document.ts";

/** Without these, a guest could read other data, not boot, lose a device, or lose its isolation. */
const ESSENTIAL = [
  /^(os|hwuuid|launchSecurity|seclabel|cpu\/topology)(\/|$)/,
  /^devices\/[^/]+$/,
  /^devices\/(tpm|lease|hostdev|filesystem)\//,
  /^devices\/disk\/(source|backingStore|encryption|auth)\//,
  /^devices\/interface\/(source|vlan|port|virtualport|filterref)\//,
];

/** Values that only spell out what an older libvirt does anyway. Nothing is lost with them. */
const IMPLIED = [
  /^os\/(loader|nvram)\/@(format|templateFormat)=raw$/,
  /^cpu\/topology\/@clusters=1$/,
  /^devices\/video\/model\/@device=virtio-(vga|gpu)(-gl)?$/,
];

/** The consequences of unknown settings, in words. */
export interface Losses {
  /** Why the VM must not be defined. */
  readonly refusal?: string | undefined;
  readonly warning?: string | undefined;
}

/** A definition without the settings that a libvirt does not know. */
export interface Stripped {
  readonly xml: string;
  /** Those that meant something. */
  readonly lost: readonly string[];
}

/** @throws VirtxError internal: the definition is not well-formed */
export function withoutUnknown(xml: string, isKnown: (path: string) => boolean): Stripped {
  const document = XmlDocument.parse(xml, "domain");
  const lost = new Set<string>();
  for (const { path, isImplied, remove } of settingsBelow(document.root, "")) {
    if (isKnown(path)) continue;
    remove();
    if (!isImplied) lost.add(path);
  }
  return { xml: document.print(), lost: outermost([...lost]) };
}

/** The settings that another libvirt must know to keep all of a definition. */
export function settingsIn(xml: string): readonly string[] {
  const settings = settingsBelow(XmlDocument.parse(xml, "domain").root, "");
  return [...new Set(settings.filter(({ isImplied }) => !isImplied).map(({ path }) => path))];
}

/** @param libvirt for messages: `libvirt 9.0.0` */
export function lossesOf(unknown: readonly string[], libvirt: string): Losses {
  const paths = outermost(unknown);
  const essential = paths.filter((path) => ESSENTIAL.some((pattern) => pattern.test(path)));
  if (essential.length > 0) {
    return { refusal: `it needs settings that ${libvirt} does not support: ${essential.join(", ")}` };
  }
  if (paths.length === 0) return {};
  return { warning: `it loses settings that ${libvirt} does not support: ${paths.join(", ")}` };
}

interface Setting {
  readonly path: string;
  readonly isImplied: boolean;
  readonly remove: () => void;
}

/** Leaves out the metadata and other namespaces, which the schema does not describe by these names. */
function* settingsBelow(node: XmlNode, prefix: string): Generator<Setting> {
  for (const [name, value] of [...node.attributes]) {
    if (name === "xmlns" || name.includes(":")) continue;
    const path = `${prefix}@${name}`;
    const isImplied = IMPLIED.some((pattern) => pattern.test(`${path}=${value}`));
    yield { path, isImplied, remove: () => node.set(name, undefined) };
  }
  for (const inner of node.children) {
    // All images of a chain have the same settings.
    const path = (prefix + inner.name).replace("backingStore/backingStore", "backingStore");
    if (path === "metadata" || inner.name.includes(":")) continue;
    yield { path, isImplied: false, remove: () => node.remove(inner) };
    yield* settingsBelow(inner, `${path}/`);
  }
}

function outermost(paths: readonly string[]): readonly string[] {
  const all = new Set(paths);
  return paths.filter((path) => !all.has(path.replace(/\/?[^/]*$/, "")));
}
