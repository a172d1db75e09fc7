// SPDX-License-Identifier: GPL-2.0-or-later
/** Where devices can be plugged into a running guest (libvirt's "PCI topology and hotplug"). */
import { attribute, child, children, element, integer, type XmlElement } from "../xml/element.ts";

/** How many devices can be plugged into a new machine with PCI Express. */
export const SPARE_PORTS = 8;

/** The slots of a conventional PCI bus, of which the chipset has the first two. */
const FIRST_SLOT = 2, SLOTS = 32;

/** Whether the machine has PCI Express. There, each device that is plugged in needs a free root port. */
export function isExpress(devices: XmlElement | undefined): boolean {
  return pciControllers(devices, "pcie-root").length > 0;
}

/** Root ports, to which libvirt gives the next free indexes. */
export function rootPorts(count: number): readonly XmlElement[] {
  return Array.from({ length: count }, () => element("controller", { type: "pci", model: "pcie-root-port" }));
}

/** The places that have no device, in the form of {@link placeOf}. */
export function freePlaces(devices: XmlElement | undefined): ReadonlySet<string> {
  const all = isExpress(devices)
    ? pciControllers(devices, "pcie-root-port").map((port) => `${integer(attribute(port, "index"))}:0`)
    : Array.from({ length: SLOTS - FIRST_SLOT }, (_, at) => `0:${FIRST_SLOT + at}`);
  return new Set(all).difference(new Set(devices?.children.map(placeOf)));
}

/** The bus and the slot of a device, or undefined if it has no PCI address. */
export function placeOf(device: XmlElement): string | undefined {
  const address = child(device, "address");
  if (attribute(address, "type") !== "pci") return undefined;
  return `${Number(attribute(address, "bus"))}:${Number(attribute(address, "slot"))}`;
}

function pciControllers(devices: XmlElement | undefined, model: string): readonly XmlElement[] {
  return children(devices, "controller").filter((controller) => attribute(controller, "model") === model);
}
