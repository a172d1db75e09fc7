// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { element } from "./xml/element.ts";
import { fileIn } from "./devices/layers.ts";

type BasesOf = (
  file: string,
) => Promise<readonly { readonly path: string; readonly format?: string | undefined }[]>;

/**
 * Completes the backing chains that a definition names only in part, as 0.2.0 does for linked clones.
 * libvirt would read the rest from the headers, but leave it out of the guest's AppArmor profile.
 */
export async function withWholeChains(xml: string, basesOf: BasesOf): Promise<string> {
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children ?? []) {
    let last = lowest(disk);
    if (last === disk) continue;
    for (const { path, format } of await basesOf(fileIn(last))) {
      if (format === undefined) break; // libvirt refuses such a chain, and says why
      const [type, key] = path.startsWith("/dev/") ? ["block", "dev"] : ["file", "file"];
      const parts = [element("format", { type: format }), element("source", { [key]: path })];
      last = last.append(element("backingStore", { type }, parts));
    }
  }
  return document.print();
}

function lowest(image: XmlNode): XmlNode {
  const base = image.child("backingStore");
  return base ? lowest(base) : image;
}
