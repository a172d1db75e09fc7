// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Whether SATA and IDE disks offer TRIM, with which a guest can hang QEMU (`qemu_ata_trim_deadlock`). QEMU
 * offers it whatever a disk's `discard` says. libvirt 9 has no element against that, so it takes an override
 * of the device's property. An argument for QEMU would keep a Ceph pool from fencing the guest's host.
 */
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, children, element, type XmlElement } from "../xml/element.ts";

const QEMU_NAMESPACE = "http://libvirt.org/schemas/domain/qemu/1.0";
const OVERRIDE = "qemu:override";
const DEVICE = "qemu:device";
const FRONTEND = "qemu:frontend";
const PROPERTY = "qemu:property";
const GRANULARITY = "discard_granularity";

/** The `<disk>` elements whose guest is offered TRIM on SATA or IDE. */
export function disksOfferingTrim(domain: XmlElement): readonly XmlElement[] {
  const overrides = children(child(domain, OVERRIDE), DEVICE);
  return ataDisks(domain).filter((disk) => {
    const property = overrides.filter((device) => attribute(device, "alias") === aliasOf(disk))
      .flatMap((device) => children(child(device, FRONTEND), PROPERTY))
      .findLast((property) => attribute(property, "name") === GRANULARITY);
    return (attribute(property, "value") ?? attribute(child(disk, "blockio"), GRANULARITY)) !== "0";
  });
}

/** Whether a domain has SATA or IDE disks, and none of them offers TRIM. */
export function hidesTrim(domain: XmlElement): boolean {
  return ataDisks(domain).length > 0 && disksOfferingTrim(domain).length === 0;
}

/** Whether a `<disk>` passes its guest's discards on to the storage. */
export function discards(disk: XmlElement): boolean {
  return attribute(child(disk, "driver"), "discard") === "unmap";
}

/** The XML for a start after which no SATA or IDE disk offers TRIM. */
export function withoutTrim(xml: string): string {
  const document = XmlDocument.parse(xml, "domain");
  const { root } = document;
  for (const disk of disksOfferingTrim(root)) {
    root.set("xmlns:qemu", QEMU_NAMESPACE);
    (root.child(OVERRIDE) ?? root.append(element(OVERRIDE))).append(overrideFor(aliasOf(disk)));
  }
  return document.print();
}

/** Whether a child of `<domain>` is only what {@link withoutTrim} adds, and so gives a guest nothing. */
export function onlyHidesTrim(of: XmlElement): boolean {
  return of.name === OVERRIDE && of.attributes.size === 0 &&
    of.children.every((device) =>
      structureOf(device) === structureOf(overrideFor(attribute(device, "alias")))
    );
}

function ataDisks(domain: XmlElement): readonly XmlElement[] {
  return children(child(domain, "devices"), "disk").filter((disk) =>
    ["sata", "ide"].includes(attribute(child(disk, "target"), "bus") ?? "") &&
    (attribute(disk, "device") ?? "disk") === "disk"
  );
}

function overrideFor(alias: string | undefined): XmlElement {
  const property = element(PROPERTY, { name: GRANULARITY, type: "unsigned", value: 0 });
  return element(DEVICE, { alias }, element(FRONTEND, {}, property));
}

/** Names and attributes, without the white space between the elements. */
function structureOf({ name, attributes, children }: XmlElement): string {
  return JSON.stringify([name, [...attributes].sort(), children.map(structureOf)]);
}

/** A disk without an alias gets one from its address when it starts (libvirt's qemuAssignDeviceDiskAlias). */
function aliasOf(disk: XmlElement): string {
  const place = ["controller", "bus", "unit"].map((key) => attribute(child(disk, "address"), key) ?? "0");
  return attribute(child(disk, "alias"), "name") ?? attribute(child(disk, "target"), "bus") + place.join("-");
}
