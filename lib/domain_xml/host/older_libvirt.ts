// SPDX-License-Identifier: GPL-2.0-or-later
import { hasFeature } from "../../model/engine_features.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, trimmedText } from "../xml/element.ts";

/**
 * Drops two defaults of newer versions that libvirt before 9.2 refuses, although it knows their names. The
 * guest's hardware stays the same. For names that it does not know, see unknown_settings.ts.
 * @param version 9.0.0 is 9000000
 */
export function forLibvirt(xml: string, version: number): string {
  if (hasFeature("libvirt_firmware_with_loader", version) || !/["']itco["']|<loader /.test(xml)) return xml;
  const document = XmlDocument.parse(xml, "domain"), { root } = document;
  const os = root.child("os");
  // Newer versions keep the request for a firmware beside their choice. The variables only fit that choice.
  if (trimmedText(os?.child("loader")) !== "") {
    os?.set("firmware", undefined);
    os?.remove(os.child("firmware"));
  }
  // q35 has this watchdog, whether libvirt lists it or not.
  const devices = root.child("devices");
  if (!hasFeature("libvirt_itco_watchdog", version)) {
    devices?.remove(
      devices.children.find((one) => one.name === "watchdog" && attribute(one, "model") === "itco"),
    );
  }
  return document.print();
}
