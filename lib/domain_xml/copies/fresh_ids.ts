// SPDX-License-Identifier: GPL-2.0-or-later
import { serialLogPath } from "../../model/paths.ts";
import { XmlDocument } from "../xml/document.ts";
import { child, element, trimmedText } from "../xml/element.ts";
import { hasIdentities, readIdentities, writeIdentities } from "../identities.ts";
import { readNics, writeManagedNics } from "../managed_nics.ts";
import { readXml } from "../xml/read.ts";
import { variablesFile, withVariablesFile } from "./variables.ts";
import { isolationIn, withIsolation, withoutIsolation } from "../isolation.ts";

/** The identifiers of a definition that must be unique in a cluster, and what kind of definition it is. */
export interface DomainIds {
  /** Lower case. Undefined if the document leaves it to libvirt. */
  readonly uuid: string | undefined;
  /** libvirt's name for the domain. */
  readonly name: string;
  readonly title: string;
  /** MAC addresses, lower case. */
  readonly macs: readonly string[];
  /** Lower case. Undefined if there is none or libvirt generates it. */
  readonly genid: string | undefined;
  /** Whether the document describes a running guest, with the values that libvirt has chosen for this run. */
  readonly isLive: boolean;
}

/**
 * Reads the identifiers of a definition.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function domainIds(xml: string): DomainIds {
  const domain = readXml(xml, "domain", "kept");
  const text = (name: string) => trimmedText(child(domain, name)).toLowerCase() || undefined;
  const interfaces = child(domain, "devices")?.children.filter(({ name }) => name === "interface") ?? [];
  return {
    uuid: text("uuid"),
    name: trimmedText(child(domain, "name")),
    title: child(domain, "title")?.text ?? "",
    macs: interfaces.flatMap((device) =>
      child(device, "mac")?.attributes.get("address")?.toLowerCase() ?? []
    ),
    genid: text("genid"),
    isLive: domain.attributes.has("id"),
  };
}

/** Sets the UUID of a definition. Removes comments, as libvirt does: one could contain an old password. */
export function withUuid(xml: string, uuid: string): string {
  const { root } = XmlDocument.parse(xml, "domain");
  root.removeAsides();
  const old = root.child("uuid");
  if (old) old.setText(uuid);
  else root.insertAfter(root.child("name"), element("uuid", {}, uuid));
  return root.print() + "\n";
}

/**
 * Turns a definition into that of another VM with the same hardware. The new UUID also becomes libvirt's name
 * for it, as for VMs that virtxd creates; the old name becomes the title. libvirt generates new MAC addresses
 * and a new generation id. The UEFI variables go into the given file.
 */
export function withFreshIds(xml: string, uuid: string, variables: string): string {
  // The mark of an isolation refers to the NICs by their addresses.
  const isolation = isolationIn(xml);
  if (isolation) return withIsolation(withFreshIds(withoutIsolation(xml), uuid, variables), isolation.since);
  const document = XmlDocument.parse(withUuid(xml, uuid), "domain");
  const { root } = document;
  const [name, oldLog] = [root.child("name"), serialLogPath(domainIds(xml).uuid ?? "")];
  if (!root.child("title")) {
    root.insertAfter(root.child("genid") ?? root.child("uuid"), element("title", {}, trimmedText(name)));
  }
  name?.setText(uuid);
  const identities = hasIdentities(root) ? readIdentities(root) : undefined;
  if (root.child("genid")) root.put(root.child("genid"), element("genid"));
  const nics = readNics(root).map((nic) => ({ ...nic, ip: undefined, extra_ips: undefined }));
  for (const device of root.child("devices")?.children ?? []) {
    if (device.name === "interface") device.remove(device.child("mac"));
    if (device.child("log")?.attributes.get("file") === oldLog) device.remove(device.child("log"));
  }
  writeManagedNics(root, nics);
  if (identities) writeIdentities(root, identities, identities);
  const fresh = document.print();
  return variablesFile(fresh) === undefined ? fresh : withVariablesFile(fresh, variables);
}

/** Adds a generation ID to a definition that has none. */
export function withGenid(xml: string, genid: string): string {
  const document = XmlDocument.parse(xml, "domain");
  document.root.insertAfter(document.root.child("uuid"), element("genid", {}, genid));
  return document.print();
}
