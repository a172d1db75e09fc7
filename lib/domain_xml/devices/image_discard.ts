// SPDX-License-Identifier: GPL-2.0-or-later
/** Whether a guest's discards reach its qcow2 images, which they can corrupt (`qemu_qcow2_discard_race`). */
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, children, type XmlElement } from "../xml/element.ts";
import { discards } from "./ata_trim.ts";

/** libvirt's default, which virtxd never writes into a definition. */
const SUPPRESSED = "ignore";

export function hasDiscardingImage(domain: XmlElement): boolean {
  return children(child(domain, "devices"), "disk").some(isDiscardingImage);
}

/** The XML for a guest whose qcow2 disks accept discards, and do nothing with them. */
export function withoutImageDiscard(xml: string): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children.filter(isDiscardingImage) ?? []) {
    disk.child("driver")?.set("discard", SUPPRESSED);
  }
  return document.print();
}

/** Whether a guest's `<disk>` is as {@link withoutImageDiscard} leaves it. */
export function isDiscardSuppressed(disk: XmlElement): boolean {
  return attribute(child(disk, "driver"), "discard") === SUPPRESSED;
}

function isDiscardingImage(disk: XmlElement): boolean {
  return disk.name === "disk" && discards(disk) && attribute(child(disk, "driver"), "type") === "qcow2";
}
