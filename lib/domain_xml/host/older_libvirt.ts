// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, trimmedText } from "../xml/element.ts";

/**
 * Drops the defaults that a newer libvirt has written into a definition, and that this one would refuse. The
 * guest's hardware stays the same. Other values are kept, so libvirt refuses them.
 * @param version 9.0.0 is 9000000
 */
export function forLibvirt(xml: string, version: number): string {
  if (version >= 10_010_000 || !/ clusters=|["']itco["']|<loader /.test(xml)) return xml;
  const document = XmlDocument.parse(xml, "domain"), { root } = document;
  const os = root.child("os"), loader = os?.child("loader"), nvram = os?.child("nvram");
  const dropDefault = (since: number, node: XmlNode | undefined, name: string, value: string): void => {
    if (version < since && attribute(node, name) === value) node?.set(name, undefined);
  };
  dropDefault(10_010_000, nvram, "templateFormat", "raw");
  dropDefault(10_001_000, root.child("cpu")?.child("topology"), "clusters", "1");
  for (const flash of [loader, nvram]) dropDefault(9_002_000, flash, "format", "raw");
  // Newer versions keep the request for a firmware beside their choice. The variables only fit that choice.
  if (version < 9_002_000 && trimmedText(loader) !== "") {
    os?.set("firmware", undefined);
    os?.remove(os.child("firmware"));
  }
  // q35 has this watchdog, whether libvirt lists it or not.
  const devices = root.child("devices");
  if (version < 9_001_000) {
    devices?.remove(
      devices.children.find((one) => one.name === "watchdog" && attribute(one, "model") === "itco"),
    );
  }
  return document.print();
}
