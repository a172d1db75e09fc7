// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The isolation of a VM from all networks. The link of each NIC is down in the domain XML, so libvirt
 * enforces it wherever the VM starts. A mark in the metadata lists the NICs that were connected before.
 *
 * It is no field of a definition, which keeps showing the links that its owner wants. So no file, stack or
 * snapshot can end it by leaving it out.
 */
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, child, children, element, integer, type XmlElement } from "./xml/element.ts";
import { readXml } from "./xml/read.ts";
import { macIn, requireMac } from "./devices/mac_addresses.ts";

const NAMESPACE = "virtxd-isolation";

export interface Isolation {
  /** UTC milliseconds. */
  readonly since: number;
  /** The MAC addresses of the NICs that it has disconnected. Any other NIC stays down when it ends. */
  readonly macs: readonly string[];
}

/** Undefined unless the domain is isolated. */
export function readIsolation(domain: XmlElement): Isolation | undefined {
  const mark = metadataEntry(domain, NAMESPACE);
  return mark && {
    since: integer(attribute(mark, "since")) ?? 0,
    macs: localChildren(mark, "nic").flatMap((nic) => attribute(nic, "mac") ?? []),
  };
}

/** The same for a document, which is only parsed if it may have the mark. */
export function isolationIn(xml: string): Isolation | undefined {
  return xml.includes(NAMESPACE) ? readIsolation(readXml(xml, "domain", "kept")) : undefined;
}

/** Isolates a definition, also one whose links another tool has set up since. */
export function withIsolation(xml: string, now: number): string {
  const document = XmlDocument.parse(xml, "domain");
  disconnectAll(document.root, readIsolation(document.root) ?? { since: now, macs: [] });
  return document.print();
}

/** Ends the isolation of a definition, if it has one. */
export function withoutIsolation(xml: string): string {
  const document = XmlDocument.parse(xml, "domain");
  const macs = readIsolation(document.root)?.macs ?? [];
  for (const nic of nicNodes(document.root)) if (macs.includes(macIn(nic))) nic.remove(nic.child("link"));
  putMetadata(document.root, NAMESPACE, undefined);
  return document.print();
}

/** Call it after an edit has given each NIC the link that its owner wants. */
export function keepIsolation(domain: XmlNode): void {
  const isolation = readIsolation(domain);
  if (isolation) disconnectAll(domain, { since: isolation.since, macs: [] });
}

/** Whether a NIC can pass traffic. A passed-through one always can, since QEMU does not control its link. */
export function isConnected(nic: XmlElement): boolean {
  return !hasLink(nic) || attribute(child(nic, "link"), "state") !== "down";
}

/** Whether libvirt can set the link of a NIC. */
export function hasLink(nic: XmlElement): boolean {
  return attribute(nic, "type") !== "hostdev";
}

/** The `<interface>` elements of a domain. */
export function nicsOf(domain: XmlElement): readonly XmlElement[] {
  return children(child(domain, "devices"), "interface");
}

function disconnectAll(domain: XmlNode, { since, macs }: Isolation): void {
  const connected = nicNodes(domain).filter((nic) => hasLink(nic) && isConnected(nic));
  for (const nic of connected) {
    requireMac(domain, nic);
    nic.put(nic.child("link"), element("link", { state: "down" }));
  }
  const nics = [...new Set([...macs, ...connected.map(macIn)])].map((mac) => element("nic", { mac }));
  putMetadata(domain, NAMESPACE, element("data-isolation", { xmlns: NAMESPACE, since }, nics));
}

function nicNodes(domain: XmlNode): readonly XmlNode[] {
  return domain.child("devices")?.children.filter(({ name }) => name === "interface") ?? [];
}
