// SPDX-License-Identifier: GPL-2.0-or-later
/** The `fs_freeze` of a definition, in the metadata. */
import { metadataEntry, putMetadata } from "./metadata.ts";
import type { XmlNode } from "./xml/document.ts";
import { element, type XmlElement } from "./xml/element.ts";
import { readXml } from "./xml/read.ts";

const NAMESPACE = "virtxd-no-fs-freeze";

/** False if the VM has opted out, and undefined by default. */
export function readFsFreeze(domain: XmlElement): false | undefined {
  return metadataEntry(domain, NAMESPACE) && false;
}

/** Whether a definition lets its guest be frozen. It is only parsed if it may have the setting. */
export function allowsFreeze(xml: string): boolean {
  return !xml.includes(NAMESPACE) || readFsFreeze(readXml(xml, "domain", "kept")) !== false;
}

/** Changes nothing if the domain has this setting already. */
export function writeFsFreeze(domain: XmlNode, isOn: boolean): void {
  if (isOn === (readFsFreeze(domain) ?? true)) return;
  putMetadata(domain, NAMESPACE, isOn ? undefined : element("data-no-fs-freeze", { xmlns: NAMESPACE }));
}
