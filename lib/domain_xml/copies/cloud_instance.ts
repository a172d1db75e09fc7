// SPDX-License-Identifier: GPL-2.0-or-later
/** The cloud-init instance that a VM last booted as. Copies inherit it, as they do the disks. */
import type { CloudInstance } from "../../model/definition/cloud_init.ts";
import type { Vmdef } from "../../model/vm.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, element, printXml, type XmlElement } from "../xml/element.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { metadataEntry, putMetadata } from "../metadata.ts";
import { parseDomainXml } from "../parse.ts";
import { readXml } from "../xml/read.ts";

const NAMESPACE = "virtxd-cloud-instance";

/** Undefined if the VM is not known to have had a seed. */
export function readCloudInstance(xml: string | undefined): CloudInstance | undefined {
  if (!xml?.includes(NAMESPACE)) return undefined;
  const entry = ifReadable(() => metadataEntry(readXml(xml, "domain", "kept"), NAMESPACE));
  const [vm, id, derived, clone] = ["vm", "id", "derived", "clone"].map((name) => attribute(entry, name));
  return vm && id && derived ? { vm, id, derived, isClone: clone === "yes" } : undefined;
}

/** The change that writes the record, or removes it (virDomainSetMetadata). */
export function cloudInstanceChange(instance: CloudInstance | undefined) {
  const xml = instance && printXml(instanceElement(instance));
  return { uri: NAMESPACE, key: NAMESPACE, xml, live: false };
}

/** The definition for a backup or a template. VMs that are made from it need the record to get a seed. */
export function storableDefinition(
  xml: string,
): Vmdef & { readonly cloud_instance: CloudInstance | undefined } {
  return { ...parseDomainXml(xml).def, cloud_instance: readCloudInstance(xml) };
}

/** Adds the record to the definition of a new VM. */
export function withCloudInstance(xml: string, instance: CloudInstance): string {
  const document = XmlDocument.parse(xml, "domain");
  putMetadata(document.root, NAMESPACE, instanceElement(instance, NAMESPACE));
  return document.print();
}

function instanceElement({ isClone, ...ids }: CloudInstance, xmlns?: string): XmlElement {
  return element("instance", { xmlns, ...ids, clone: isClone ? "yes" : undefined });
}
