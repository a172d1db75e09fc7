// SPDX-License-Identifier: GPL-2.0-or-later
/** The layers of snapshots in a `<disk>` (libvirt's formatdomain, `<backingStore>`). */
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { attribute, child, type XmlElement } from "../xml/element.ts";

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

/** The file of a `<disk>` or a `<backingStore>`. Empty if it has none. */
export function fileIn(image: XmlElement | undefined): string {
  return attribute(child(image, "source"), "file") ?? "";
}
