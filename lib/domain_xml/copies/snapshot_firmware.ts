// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Which firmware a snapshot's UEFI variables belong to. It is recorded when the firmware changes, so that it
 * is also known of snapshots that hold no definition.
 */
import { Firmware } from "../../model/enums.ts";
import type { Vmdef } from "../../model/vm.ts";
import { localChildren, metadataEntry, putMetadata } from "../metadata.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, element, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";
import { readTree } from "./snapshots.ts";

const NAMESPACE = "virtxd-snapshot-firmware";

/** @param old the definition with the firmware that the domain is losing */
export function withSnapshotFirmware(xml: string, old: Vmdef): string {
  const document = XmlDocument.parse(xml, "domain");
  const domain = document.root;
  const entries = readTree(xml).snapshots
    .map(({ id }) => element("taken", { id, firmware: recorded(domain, id) ?? nameOf(old) }));
  const record = element("data-snapshot-firmware", { xmlns: NAMESPACE }, entries);
  putMetadata(domain, NAMESPACE, entries.length > 0 ? record : undefined);
  return document.print();
}

/** The firmware of a snapshot in words, if it is known to differ from that of `def`. */
export function otherFirmwareOf(xml: string, snapshot: string, def: Vmdef): string | undefined {
  const name = xml.includes(NAMESPACE) ? recorded(readXml(xml, "domain"), snapshot) : undefined;
  return name === nameOf(def) ? undefined : name;
}

function recorded(domain: XmlElement, snapshot: string): string | undefined {
  const record = metadataEntry(domain, NAMESPACE);
  const entries = record ? localChildren(record, "taken") : [];
  return attribute(entries.find((entry) => attribute(entry, "id") === snapshot), "firmware");
}

function nameOf({ firmware, secure_boot }: Vmdef): string {
  return firmware === Firmware.bios ? "BIOS" : secure_boot ? "Secure Boot" : "plain UEFI";
}
