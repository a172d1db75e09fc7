// SPDX-License-Identifier: GPL-2.0-or-later
/** The `deletion_protection` of a definition, in the metadata. */
import { metadataEntry, putMetadata } from "./metadata.ts";
import type { XmlNode } from "./xml/document.ts";
import { element, type XmlElement } from "./xml/element.ts";
import { readXml } from "./xml/read.ts";

const NAMESPACE = "virtxd-deletion-protection";

export function readDeletionProtection(domain: XmlElement): true | undefined {
  return metadataEntry(domain, NAMESPACE) && true;
}

/** The same for a document, which is only parsed if it may have the setting. */
export function hasDeletionProtection(xml: string): boolean {
  return xml.includes(NAMESPACE) && readDeletionProtection(readXml(xml, "domain", "kept")) === true;
}

/** Changes nothing if the domain has this setting already. */
export function writeDeletionProtection(domain: XmlNode, isOn: boolean): void {
  if (isOn === (readDeletionProtection(domain) ?? false)) return;
  putMetadata(domain, NAMESPACE, isOn ? element("data-protection", { xmlns: NAMESPACE }) : undefined);
}
