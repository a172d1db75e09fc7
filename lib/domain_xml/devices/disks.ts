// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, child, children, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";

/** All `<disk>` elements of a domain. */
export function disksIn(xml: string): readonly XmlElement[] {
  return children(child(readXml(xml, "domain", "kept"), "devices"), "disk");
}

/** libvirt's name for a disk: vda. */
export function targetOf(disk: XmlElement): string {
  return attribute(child(disk, "target"), "dev") ?? "";
}
