// SPDX-License-Identifier: GPL-2.0-or-later
/** A VM's user-data is in its metadata, so that it goes wherever the definition goes. */
import { isHiddenUserData } from "../model/definition/user_data.ts";
import { isSameData } from "../std/json.ts";
import { metadataEntry, putMetadata } from "./metadata.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, element, trimmedText, type XmlElement } from "./xml/element.ts";
import { ifReadable } from "./xml/if_readable.ts";
import { readXml } from "./xml/read.ts";

const NAMESPACE = "virtxd-user-data";

export interface StoredUserData {
  /** The placeholder in the definition. */
  readonly id: string;
  /** In base64; see vm/changes/user_data.ts. */
  readonly content: string;
}

export function readUserData(domain: XmlElement): StoredUserData | undefined {
  const entry = metadataEntry(domain, NAMESPACE);
  const id = attribute(entry, "id");
  return id && isHiddenUserData(id) ? { id, content: trimmedText(entry) } : undefined;
}

export function writeUserData(domain: XmlNode, stored: StoredUserData | undefined): void {
  const entry = stored && element("data-user-data", { xmlns: NAMESPACE, id: stored.id }, stored.content);
  putMetadata(domain, NAMESPACE, entry);
}

export function userDataIn(xml: string | undefined): StoredUserData | undefined {
  if (!xml?.includes(NAMESPACE)) return undefined;
  return ifReadable(() => readUserData(readXml(xml, "domain", "kept")));
}

/** Sets or removes it. */
export function withUserData(xml: string, stored: StoredUserData | undefined): string {
  if (isSameData(userDataIn(xml), stored)) return xml;
  const document = XmlDocument.parse(xml, "domain");
  writeUserData(document.root, stored);
  return document.print();
}
