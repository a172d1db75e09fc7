// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument } from "./xml/document.ts";
import { DEVICES_NAMESPACE, devicesElement, type KnownDevice, putMetadata } from "./metadata.ts";

/** Gives a definition exactly these known devices. All other metadata stays. */
export function withKnownDevices(xml: string, devices: readonly KnownDevice[]): string {
  const document = XmlDocument.parse(xml, "domain");
  putMetadata(document.root, DEVICES_NAMESPACE, devicesElement(devices, { xmlns: DEVICES_NAMESPACE }));
  return document.print();
}
