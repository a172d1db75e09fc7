// SPDX-License-Identifier: GPL-2.0-or-later
/** The `cloud_init` of a definition, in the metadata. */
import { isDeepStrictEqual } from "node:util";
import { normaliseCloudInit } from "../model/definition/normalise.ts";
import type { CloudInit } from "../model/vm.ts";
import type { XmlNode } from "./xml/document.ts";
import { attribute, element, type XmlElement } from "./xml/element.ts";
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";

/** Namespace of `data-cloud-init`, which only virtxd uses. */
const NAMESPACE = "virtxd-cloud-init";

/** Undefined if there is none. */
export function readCloudInit(domain: XmlElement): CloudInit | undefined {
  const entry = metadataEntry(domain, NAMESPACE);
  if (entry === undefined) return undefined;
  const [user, address, gateway, extra_gateway] = ["user", "address", "gateway", "extra-gateway"].map((
    name,
  ) => attribute(entry, name));
  const [ssh_keys, packages, dns, extra_addresses] = ["ssh-key", "package", "dns", "extra-address"].map((
    name,
  ) => localChildren(entry, name).map(({ text }) => text));
  return normaliseCloudInit({
    user,
    ssh_keys,
    packages,
    address,
    gateway,
    dns,
    extra_addresses,
    extra_gateway,
  });
}

/** Changes nothing if the domain has these settings already. */
export function writeCloudInit(domain: XmlNode, wanted: CloudInit | undefined): void {
  if (isDeepStrictEqual(readCloudInit(domain), wanted)) return;
  const { user, ssh_keys, packages, address, gateway, dns, extra_addresses, extra_gateway } = wanted ?? {};
  const list = (name: string, items: readonly string[] = []) => items.map((item) => element(name, {}, item));
  const items = [
    ...list("ssh-key", ssh_keys),
    ...list("package", packages),
    ...list("dns", dns),
    ...list("extra-address", extra_addresses),
  ];
  const attributes = { xmlns: NAMESPACE, user, address, gateway, "extra-gateway": extra_gateway };
  putMetadata(domain, NAMESPACE, wanted && element("data-cloud-init", attributes, items));
}

/** Namespace of `data-secret`. */
const SECRET_NAMESPACE = "virtxd-cloud-init-secret";

/** The name of the secret that cloud-init gets, or undefined. No definition has the value. */
export function readCloudInitSecret(domain: XmlElement): string | undefined {
  return attribute(metadataEntry(domain, SECRET_NAMESPACE), "name") || undefined;
}

/** Sets or removes that name. */
export function writeCloudInitSecret(domain: XmlNode, name: string | undefined): void {
  const entry = element("data-secret", { xmlns: SECRET_NAMESPACE, name });
  putMetadata(domain, SECRET_NAMESPACE, name === undefined ? undefined : entry);
}
