// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The mappings of a VM (model/cluster/mapping.ts). Its definition only has their names, so it gives nothing
 * of a host to whoever can write one. The devices are added to the XML of each start.
 */
import { hasFeature } from "../model/engine_features.ts";
import { isDeepStrictEqual } from "node:util";
import { addressBitsOf } from "./build_cpu.ts";
import type { DomainContext } from "./context.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, child, children, descend, element, type XmlElement } from "./xml/element.ts";
import { readMaxMemory } from "./max_memory.ts";
import { memoryMiB } from "./memory_size.ts";
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";
import { readXml } from "./xml/read.ts";

/** Namespace of `data-mappings`, which only virtxd uses. */
const NAMESPACE = "virtxd-mappings";
const ALIAS_PREFIX = "ua-mapping-";

/**
 * The definition has a mediated device that no host has. So virsh and openSUSE/virtx fail to start the
 * guest, instead of starting it without its devices.
 */
const PLACEHOLDER = "00000000-0000-4000-8000-000000000000";

/** What a mapping stands for on this host at this moment. */
export type MappedSource =
  | { readonly kind: "pci" | "mdev" | "directory"; readonly source: string }
  /** A USB device gets a new number whenever it is plugged in. */
  | { readonly kind: "usb"; readonly bus: number; readonly device: number };

/** The names, or undefined if there are none. */
export function readMappings(domain: XmlElement): readonly string[] | undefined {
  const entry = metadataEntry(domain, NAMESPACE);
  const names = entry && localChildren(entry, "mapping").map((mapping) => attribute(mapping, "name") ?? "");
  return names?.length ? names : undefined;
}

/** Changes nothing if the domain has these names already. */
export function writeMappings(domain: XmlNode, devices: XmlNode, names: readonly string[] | undefined): void {
  if (isDeepStrictEqual(readMappings(domain), names)) return;
  const entries = names?.map((name) => element("mapping", { name }));
  putMetadata(domain, NAMESPACE, entries && element("data-mappings", { xmlns: NAMESPACE }, entries));
  for (const stale of devices.children.filter(mappingOf)) devices.remove(stale);
  const placeholder = devices.children.find(isPlaceholder);
  if (names === undefined) devices.remove(placeholder);
  else if (placeholder === undefined) devices.append(deviceElement({ kind: "mdev", source: PLACEHOLDER }));
}

/** Whether a device of a definition only stands for its mappings. */
export function isPlaceholder(device: XmlElement): boolean {
  const [source, ...others] = children(device, "source");
  return device.name === "hostdev" && attribute(device, "type") === "mdev" && others.length === 0 &&
    source?.children.length === 1 && attribute(child(source, "address"), "uuid") === PLACEHOLDER;
}

/** The name of the mapping by which a guest has got a device, or undefined. */
export function mappingOf(device: XmlElement): string | undefined {
  const alias = attribute(child(device, "alias"), "name");
  return alias?.startsWith(ALIAS_PREFIX) ? alias.slice(ALIAS_PREFIX.length) : undefined;
}

/** The XML for a start of the guest. @param mapped the sources by the names of their mappings */
export function withMappedDevices(
  xml: string,
  mapped: ReadonlyMap<string, MappedSource>,
  context?: DomainContext,
): string {
  const document = XmlDocument.parse(xml, "domain");
  const { root } = document;
  const devices = root.child("devices") ?? root.append(element("devices"));
  // Somebody may have made the XML of a guest its definition (virsh dumpxml, virsh define).
  for (const old of devices.children.filter((one) => isPlaceholder(one) || mappingOf(one))) {
    devices.remove(old);
  }
  for (const [name, source] of mapped) {
    devices.append(deviceElement(source, name)).append(element("alias", { name: ALIAS_PREFIX + name }));
  }
  connectUsb(devices);
  if (context && mapped.values().some(({ kind }) => kind === "pci" || kind === "mdev")) {
    widenAddresses(root, context);
  }
  if (mapped.values().some(({ kind }) => kind === "directory")) {
    // virtiofsd is another process, which works in the memory of the guest.
    const backing = root.child("memoryBacking") ?? root.append(element("memoryBacking"));
    if (!backing.child("source")) backing.append(element("source", { type: "memfd" }));
    backing.put(backing.child("access"), element("access", { mode: "shared" }));
  }
  return document.print();
}

/** The most ports of a qemu-xhci controller. */
const XHCI_PORTS = 15;

/** Puts mapped USB devices on USB 3 controllers. libvirt would choose USB 1.1 on i440fx, or behind a hub. */
function connectUsb(devices: XmlNode): void {
  const usb = (kind: string): XmlNode[] =>
    devices.children.filter((one) => one.name === kind && attribute(one, "type") === "usb");
  let bus = 0;
  for (const [at, device] of usb("hostdev").filter(mappingOf).entries()) {
    if (at % XHCI_PORTS === 0) {
      devices.remove(usb("controller").find((one) => attribute(one, "model") === "none"));
      bus = 1 + Math.max(-1, ...usb("controller").map((one) => Number(attribute(one, "index") ?? 0)));
      devices.append(
        element("controller", { type: "usb", index: bus, model: "qemu-xhci", ports: XHCI_PORTS }),
      );
    }
    device.append(element("address", { type: "usb", bus, port: 1 + at % XHCI_PORTS }));
  }
}

/**
 * Gives the guest the host's address width, so that large BARs fit. It cannot migrate live anyway. A width
 * that other tools have set stays: some IOMMUs are narrower than their CPU.
 */
function widenAddresses(domain: XmlNode, context: DomainContext): void {
  if (
    attribute(domain, "type") !== "kvm" || context.arch !== "x86_64" ||
    !hasFeature("libvirt_address_width", context.libvirtVersion)
  ) {
    return;
  }
  const cpu = domain.child("cpu"), width = cpu?.child("maxphysaddr");
  const memory = { total: memoryMiB(child(domain, "memory")), max: readMaxMemory(domain), hp: false };
  if (width && Number(attribute(width, "limit") ?? attribute(width, "bits")) !== addressBitsOf({ memory })) {
    return;
  }
  cpu?.put(width, element("maxphysaddr", { mode: "passthrough" }));
}

/** Whether a guest has a device of the host, by a mapping or by other tools. */
export function hasDevice(live: string, wanted: MappedSource): boolean {
  const address = [...descend(deviceElement(wanted), "source", "address")?.attributes ?? []];
  return children(child(readXml(live, "domain", "kept"), "devices"), "hostdev").some((device) =>
    attribute(device, "type") === wanted.kind &&
    address.every(([name, value]) => attribute(descend(device, "source", "address"), name) === value)
  );
}

/** libvirt's formatdomain, "Host device assignment" and "Filesystems". Addresses are as it prints them. */
function deviceElement(mapped: MappedSource, tag = ""): XmlElement {
  const hostdev = (more: Record<string, string>, address: Record<string, string | number | undefined>) =>
    element(
      "hostdev",
      { mode: "subsystem", type: mapped.kind, ...more },
      element("source", {}, element("address", address)),
    );
  switch (mapped.kind) {
    case "pci": {
      const [domain, bus, slot, part] = mapped.source.split(/[:.]/).map((digits) => `0x${digits}`);
      return hostdev({ managed: "yes" }, { domain, bus, slot, function: part });
    }
    case "usb":
      return hostdev({}, { bus: mapped.bus, device: mapped.device });
    case "mdev":
      return hostdev({ model: "vfio-pci" }, { uuid: mapped.source });
    case "directory":
      return element(
        "filesystem",
        { type: "mount", accessmode: "passthrough" },
        element("driver", { type: "virtiofs" }),
        element("source", { dir: mapped.source }),
        element("target", { dir: tag }),
      );
  }
}
