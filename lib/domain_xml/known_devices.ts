// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument } from "./document.ts";
import { element, namespaceOf } from "./element.ts";
import { DEVICES_NAMESPACE, devicesElement, type KnownDevice } from "./metadata.ts";

/** Gives a definition exactly these known devices. All other metadata stays. */
export function withKnownDevices(xml: string, devices: readonly KnownDevice[]): string {
  const document = XmlDocument.parse(xml, "domain");
  const domain = document.root;
  const metadata = domain.child("metadata") ?? domain.append(element("metadata"));
  const old = metadata.children.find((entry) =>
    namespaceOf(entry, [domain, metadata]).uri === DEVICES_NAMESPACE
  );
  metadata.put(old, devicesElement(devices, { xmlns: DEVICES_NAMESPACE }));
  return document.print();
}
