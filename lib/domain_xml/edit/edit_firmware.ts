// SPDX-License-Identifier: GPL-2.0-or-later
/** Gives a domain other firmware, and the chipset that goes with it. */
import { chipsetOf, resolveMachine } from "../../model/cluster/machine_type.ts";
import { hasSameFirmware } from "../../model/definition/firmware.ts";
import { Firmware } from "../../model/enums.ts";
import { osElement, pciControllers } from "../build.ts";
import { driveAddress, SATA_PORTS } from "../build_disks.ts";
import { targetOf } from "../devices/disks.ts";
import { type Edit, refusal } from "../editing.ts";
import { machineOf } from "../machine.ts";
import { metadataEntry, putMetadata } from "../metadata.ts";
import type { XmlNode } from "../xml/document.ts";
import { attribute, element, trimmedText } from "../xml/element.ts";

/** Namespace of `data-chipset`: the machine type that a VM has left for UEFI, and returns to with a BIOS. */
const NAMESPACE = "virtxd-chipset";
const FIRMWARE_ELEMENTS = ["firmware", "loader", "nvram", "varstore", "bios"];
/** The addresses that depend on the chipset's controllers. libvirt assigns new ones. */
const CHIPSET_BUSES = ["pci", "usb"];

/** The caller replaces the UEFI variables. @throws VirtxError conflict, invalid */
export function editFirmware(edit: Edit): void {
  const { domain, from, to, context } = edit;
  if (hasSameFirmware(from, to)) return;
  const wanted = osElement(trimmedText(domain.child("uuid")), to, context);
  const os = domain.child("os") ?? domain.append(wanted);
  os.set("firmware", attribute(wanted, "firmware"));
  for (const name of FIRMWARE_ELEMENTS) os.remove(os.child(name));
  for (const part of wanted.children) if (FIRMWARE_ELEMENTS.includes(part.name)) os.append(part);
  const features = domain.child("features") ?? domain.append(element("features"));
  // libvirt turns it on for firmware that needs it.
  features.remove(features.child("smm"));
  if (to.firmware === Firmware.uefi && !features.child("acpi")) features.append(element("acpi"));
  editChipset(edit);
}

function editChipset(edit: Edit): void {
  const { domain, devices, to, context } = edit;
  const present = machineOf(domain);
  const machine = resolveMachine(to.machine ?? usualMachine(edit), context.clusterMachines);
  const chipset = chipsetOf(machine);
  if (to.secure_boot && chipset === "pc") {
    throw refusal(to, "machine", `is ${to.machine}, but Secure Boot needs q35: add --machine q35`);
  }
  if ([chipsetOf(present), chipset].sort().join() !== "pc,q35") return;
  domain.child("os")?.child("type")?.set("machine", machine);
  const former = element("data-chipset", { xmlns: NAMESPACE, former: present });
  putMetadata(domain, NAMESPACE, chipset === "q35" ? former : undefined);
  for (const device of devices.children) {
    const address = device.child("address");
    if (isOfChipset(device)) devices.remove(device);
    else if (CHIPSET_BUSES.includes(attribute(address, "type") ?? "")) device.remove(address);
  }
  for (const controller of pciControllers({ ...to, machine }, context)) devices.append(controller);
  moveIdeToSata(devices);
}

function usualMachine({ domain, devices, to, context: { machines } }: Edit): string {
  const present = machineOf(domain);
  if (to.firmware === Firmware.uefi) return chipsetOf(present) === "pc" ? "q35" : present;
  const former = attribute(metadataEntry(domain, NAMESPACE), "former");
  const canReturn = former && !devices.child("iommu") && (!machines?.size || machines.has(former));
  return canReturn ? former : present;
}

/** libvirt adds those of the new chipset. */
function isOfChipset(device: XmlNode): boolean {
  const type = attribute(device, "type") ?? "";
  const model = attribute(device, "model") ?? "";
  if (device.name === "watchdog") return model === "itco";
  if (device.name !== "controller") return false;
  return type === "usb" ? model !== "none" : ["pci", "ide", "sata"].includes(type);
}

/** q35 has no IDE controller. */
function moveIdeToSata(devices: XmlNode): void {
  const on = (bus: string): readonly XmlNode[] =>
    devices.children.filter((device) => attribute(device.child("target"), "bus") === bus);
  const portOf = (disk: XmlNode): number => {
    const address = disk.child("address");
    return Number(attribute(address, "controller") ?? 0) * SATA_PORTS +
      Number(attribute(address, "unit") ?? 0);
  };
  for (const disk of on("ide")) {
    const port = Math.max(-1, ...on("sata").map(portOf)) + 1;
    const taken = devices.children.map(targetOf);
    const letters = [targetOf(disk).slice(2), ..."abcdefghijklmnopqrstuvwxy"];
    disk.child("target")?.set("dev", letters.map((one) => `sd${one}`).find((name) => !taken.includes(name)));
    disk.child("target")?.set("bus", "sata");
    disk.put(disk.child("address"), driveAddress(Math.floor(port / SATA_PORTS), port % SATA_PORTS));
  }
}
