// SPDX-License-Identifier: GPL-2.0-or-later
import { variablesPath } from "../../model/paths.ts";
import { writeDeletionProtection } from "../deletion_protection.ts";
import { XmlDocument } from "../xml/document.ts";
import { namespaceOf } from "../xml/element.ts";
import { withFreshIds } from "./fresh_ids.ts";
import { isAboutPast } from "../metadata.ts";
import { isSeed } from "../seed.ts";

/**
 * Turns a definition into the beginning of that of a clone. It keeps the hardware, so that the guest finds
 * its devices under the same names. It has its own identifiers, and none of the leases, the records and the
 * passwords of the other VM. It still names the same disks.
 * @param xml without passwords
 */
export function cloneXml(xml: string, uuid: string): string {
  return withoutPast(withFreshIds(xml, uuid, variablesPath(uuid)), uuid, true);
}

/** Removes the leases and records of a VM from its definition. */
export function withoutPast(xml: string, uuid: string, isClone = false): string {
  const document = XmlDocument.parse(xml, "domain");
  const { root } = document;
  if (isClone) writeDeletionProtection(root, false);
  const [metadata, devices] = [root.child("metadata"), root.child("devices")];
  for (const entry of metadata?.children ?? []) {
    if (metadata && isAboutPast(namespaceOf(entry, [root, metadata]).uri)) metadata.remove(entry);
  }
  for (const device of devices?.children ?? []) {
    if (device.name === "lease" || isSeed(device)) devices?.remove(device);
    // A host has only one tap device of a name, and only one TPM with a state.
    if (isClone && device.name === "interface") device.remove(device.child("target"));
    if (device.name === "tpm") device.child("backend")?.remove(device.child("backend")?.child("source"));
  }
  // libvirt refuses SMBIOS data with another UUID than that of the domain.
  for (const entry of root.child("sysinfo")?.child("system")?.children ?? []) {
    if (entry.attributes.get("name") === "uuid") entry.setText(uuid);
  }
  return document.print();
}
