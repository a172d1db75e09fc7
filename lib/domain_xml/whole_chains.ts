// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, element } from "./xml/element.ts";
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
      last = appendBase(last, path, format);
    }
  }
  return document.print();
}

/**
 * Names the backing files of qcow2 disks in their definition, which libvirt then follows instead of headers.
 * @param bases by the file above each
 */
export function withNamedBases(
  xml: string,
  bases: ReadonlyMap<string, { readonly path: string; readonly format: string }>,
): string {
  if (bases.size === 0) return xml;
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children ?? []) {
    const unnamed = new Map(bases); // headers may form a loop
    let last = lowest(disk);
    while (attribute(last.child("driver") ?? last.child("format"), "type") === "qcow2") {
      const base = unnamed.get(fileIn(last));
      if (base === undefined) break;
      unnamed.delete(fileIn(last));
      last = appendBase(last, base.path, base.format);
    }
  }
  return document.print();
}

/** A file of a disk, and how QEMU reads it. */
export interface ChainFile {
  readonly file: string;
  readonly format: string;
}

/** Sets the format of the disk with a file, and all of its backing files, the nearest first. */
export function withChain(xml: string, top: ChainFile, bases: readonly ChainFile[]): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children ?? []) {
    if (disk.name !== "disk" || fileIn(disk) !== top.file) continue;
    disk.child("driver")?.set("type", top.format);
    disk.remove(disk.child("backingStore"));
    let last = disk;
    for (const { file, format } of bases) last = appendBase(last, file, format);
  }
  return document.print();
}

function appendBase(image: XmlNode, path: string, format: string): XmlNode {
  const [type, key] = path.startsWith("/dev/") ? ["block", "dev"] : ["file", "file"];
  const parts = [element("format", { type: format }), element("source", { [key]: path })];
  return image.append(element("backingStore", { type }, parts));
}

function lowest(image: XmlNode): XmlNode {
  const base = image.child("backingStore");
  return base ? lowest(base) : image;
}
