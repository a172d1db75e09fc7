// SPDX-License-Identifier: GPL-2.0-or-later
/** The cloud-init instance that a VM last booted as. Clones inherit it, as they do the disks. */
import { attribute, element, printXml } from "./element.ts";
import { ifReadable } from "./if_readable.ts";
import { metadataEntry } from "./metadata.ts";
import { readXml } from "./read.ts";

const NAMESPACE = "virtxd-cloud-instance";

export interface CloudInstance {
  /** The UUID of the VM that booted. In a clone that has not, it is the original's. */
  readonly vm: string;
  readonly id: string;
  /** The ID that its definition gave then. `id` differs if the user's meta-data had another one. */
  readonly derived: string;
  readonly isClone: boolean;
}

/** Undefined if the VM is not known to have had a seed. */
export function readCloudInstance(xml: string | undefined): CloudInstance | undefined {
  if (!xml?.includes(NAMESPACE)) return undefined;
  const entry = ifReadable(() => metadataEntry(readXml(xml, "domain", "kept"), NAMESPACE));
  const [vm, id, derived, clone] = ["vm", "id", "derived", "clone"].map((name) => attribute(entry, name));
  return vm && id && derived ? { vm, id, derived, isClone: clone === "yes" } : undefined;
}

/** The change that writes the record, or removes it (virDomainSetMetadata). */
export function cloudInstanceChange(instance: CloudInstance | undefined) {
  const { isClone, ...ids } = instance ?? { isClone: false };
  const xml = instance && printXml(element("instance", { ...ids, clone: isClone ? "yes" : undefined }));
  return { uri: NAMESPACE, key: NAMESPACE, xml, live: false };
}
