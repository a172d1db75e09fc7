// SPDX-License-Identifier: GPL-2.0-or-later
/** The layers of snapshots in a `<disk>` (libvirt's formatdomain, `<backingStore>`). */
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { attribute, child, children, type XmlElement } from "../xml/element.ts";
import { isImageFile } from "../../model/storage/image.ts";

/** The element of each layer, the top first. The last one has the disk's own file. */
export function layerElements(disk: XmlElement): readonly XmlElement[] {
  const base = child(disk, "backingStore");
  return isSnapshotFile(fileIn(disk)) && fileIn(base) !== "" && base
    ? [disk, ...layerElements(base)]
    : [disk];
}

/** The element with the disk's own file: the `<disk>` itself, unless it has snapshots. */
export function rootElement(disk: XmlElement): XmlElement {
  return layerElements(disk).at(-1) ?? disk;
}

/**
 * The files below a disk's own file, the nearest first, without the image of a linked clone. Only other tools
 * give it any, mostly by an external snapshot.
 */
export function foreignBases(disk: XmlElement): readonly string[] {
  const files: string[] = [];
  for (let at = child(rootElement(disk), "backingStore"); fileIn(at) !== ""; at = child(at, "backingStore")) {
    files.push(fileIn(at));
  }
  return files.filter((file) => !isImageFile(file));
}

/** The file of a `<disk>` or a `<backingStore>`. Empty if it has none. */
export function fileIn(image: XmlElement | undefined): string {
  return attribute(child(image, "source"), "file") ?? "";
}

/** The number of images that a `<disk>` names: its layers, its own file, and the base of a linked clone. */
function chainLength(image: XmlElement | undefined): number {
  return child(image, "source") ? 1 + chainLength(child(image, "backingStore")) : 0;
}

/** The greatest {@link chainLength} in a `<domain>`. @param paths of the disks that count; default: all */
export function longestChain(domain: XmlElement, paths?: readonly string[]): number {
  const disks = children(child(domain, "devices"), "disk").filter((disk) =>
    paths?.includes(fileIn(rootElement(disk))) ?? true
  );
  return Math.max(0, ...disks.map(chainLength));
}
