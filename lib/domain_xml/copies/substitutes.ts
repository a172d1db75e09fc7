// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Gives a VM that comes from elsewhere, such as a backup or another product, the nearest hardware that this
 * host has. Nothing is replaced that holds data or keys: not a TPM, UEFI, Secure Boot or a disk's driver.
 */
import { chipsetOf, resolveMachine } from "../../model/cluster/machine_type.ts";
import { hardwareLacks, type HostOffer, isMissing } from "../../model/definition/host_offer.ts";
import { DiskBus, Firmware } from "../../model/enums.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { hardwareNeedsInXml, partsOf } from "../checks/hardware_needs.ts";
import type { DomainContext } from "../context.ts";
import { removeOpenGl } from "../devices/opengl.ts";
import { NO_LISTENER } from "../devices/screens.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, child, element } from "../xml/element.ts";

type Host = Pick<DomainContext, "offer" | "clusterMachines">;

/** The candidates for each kind of part, the nearest first. Guests have drivers for emulated hardware. */
const CANDIDATES: Readonly<Record<string, readonly string[]>> = {
  video: ["vga", "bochs", "virtio", "cirrus"],
  graphics: ["vnc"],
  nic: ["e1000e", "e1000", "virtio"],
  scsi: ["virtio-scsi"],
  usb: ["qemu-xhci", "nec-xhci"],
  sound: ["ich9", "ich6"],
  watchdog: ["i6300esb"],
};

/** The kinds that a guest can do without. */
const DISPENSABLE: readonly string[] = ["sound", "redirdev", "smartcard"];

const CONSEQUENCES: Readonly<Record<string, string>> = {
  nic: "; the guest may see a new network card",
  scsi: "; the guest needs a driver for that, or else its disks need the bus sata",
};

/** Replaces what can be replaced. What cannot is left for the check to refuse. */
export function withSubstitutes(
  xml: string,
  { offer, clusterMachines }: Host,
): { readonly xml: string; readonly warnings: readonly string[] } {
  const needs = hardwareNeedsInXml(xml);
  const lacks = hardwareLacks(needs, offer);
  if (offer === undefined || lacks.length === 0) return { xml, warnings: [] };
  const document = XmlDocument.parse(xml, "domain");
  const os = document.root.child("os");
  const devices = document.root.child("devices");
  const chipset = chipsetOf(needs.machine);
  const warnings: string[] = [];
  for (const { kind, model, what } of lacks) {
    const users = devices?.children.filter((device) => partsOf(device).includes(`${kind}:${model}`)) ?? [];
    const substitute = kind === "machine"
      ? nearestMachine(chipset, offer, clusterMachines)
      : candidatesFor(kind, offer).find((candidate) => !isMissing(offer, chipset, `${kind}:${candidate}`));
    if (kind === "firmware" && model === "bios") {
      os?.set("firmware", undefined); // QEMU's own is the same, so the guest sees no difference
      os?.remove(os.child("firmware"));
    } else if (kind === "gpu") {
      if (devices) removeOpenGl(devices);
      warnings.push(`this host does not have ${what}, so the VM does without 3D acceleration`);
    } else if (substitute !== undefined) {
      if (kind === "machine") os?.child("type")?.set("machine", substitute);
      for (const device of users) if (devices) replace(devices, device, substitute);
      warnings.push(
        `this host does not have ${what}, so the VM gets ${substitute}${CONSEQUENCES[kind] ?? ""}`,
      );
    } else if (DISPENSABLE.includes(kind)) {
      for (const device of users) devices?.remove(device);
      warnings.push(`this host does not have ${what}, so the VM does without it`);
    }
  }
  return { xml: document.print(), warnings };
}

/** Moves a definition from i440fx to q35, if this host lacks the former or has no UEFI firmware for it. */
export function withOfferedChipset(
  def: Vmdef,
  offer: HostOffer | undefined,
): { readonly def: Vmdef; readonly warnings: readonly string[] } {
  const hasIde = allDisks(def).some(({ bus }) => bus === DiskBus.ide);
  const isOnPc = def.machine ? chipsetOf(def.machine) === "pc" : hasIde;
  if (offer === undefined || !isOnPc) return { def, warnings: [] };
  const canRun = (chipset: string): boolean =>
    offer.machines.includes(chipset) &&
    (def.firmware !== Firmware.uefi || !isMissing(offer, chipset, "firmware:efi"));
  if (canRun("pc") || !canRun("q35")) return { def, warnings: [] };
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    disk.bus === DiskBus.ide ? { ...disk, bus: DiskBus.sata } : disk
  );
  const what = offer.machines.includes("pc") ? "UEFI firmware for the chipset pc" : "the chipset pc";
  const warning = `this host does not have ${what}, so the VM gets q35${hasIde ? ", and SATA for IDE" : ""}` +
    (def.tpm ? "; disks that its TPM unlocks may ask for their recovery key" : "");
  return { def: { ...def, machine: "q35", osdisk, disks }, warnings: [warning] };
}

/**
 * The machine type for a VM from another product: its own if all hosts have that, so that it can migrate, and
 * otherwise its chipset.
 */
export function portableMachine(machine: string, { offer, clusterMachines }: Host): string {
  const machines = [...clusterMachines ?? offer?.machines ?? []];
  return machines.length === 0 || machines.includes(machine) ? machine : chipsetOf(machine);
}

/** The firmware of arm64 has no driver for VGA. */
function candidatesFor(kind: string, { arch }: HostOffer): readonly string[] {
  if (arch === "aarch64" && (kind === "video" || kind === "nic")) return ["virtio"];
  return CANDIDATES[kind] ?? [];
}

/** The newest type of a chipset, if possible one that all hosts have. */
function nearestMachine(
  chipset: string,
  { machines }: HostOffer,
  common: ReadonlySet<string> | undefined,
): string | undefined {
  const shared = machines.filter((name) => common?.has(name));
  const candidates = [resolveMachine(chipset, shared), resolveMachine(chipset, machines)];
  return candidates.find((name) => name !== chipset) ?? machines.find((name) => name === chipset);
}

function replace(devices: XmlNode, device: XmlNode, model: string): void {
  switch (device.name) {
    case "video":
      return replaceVideo(devices, device, model);
    case "graphics":
      return replaceDisplay(devices, device);
    case "interface":
      return device.child("model")?.set("type", model);
    default:
      device.set("model", model);
      // Its devices may be on higher ports than xHCI has by default.
      if (attribute(device, "type") === "usb") device.set("ports", 15);
      if (attribute(device.child("address"), "type") !== "pci") device.remove(device.child("address"));
  }
}

/** The memory sizes of a card only fit its old model, and few models can be a second card. */
function replaceVideo(devices: XmlNode, card: XmlNode, type: string): void {
  const cards = devices.children.filter(({ name }) => name === "video");
  const primary = cards.find((one) => attribute(one.child("model"), "primary") === "yes") ?? cards[0];
  if (card !== primary) return devices.remove(card);
  const address = card.child("address");
  devices.put(card, element("video", {}, element("model", { type, heads: 1, primary: "yes" }), address));
}

/** libvirt refuses what is connected to a display that the VM does not have. */
function replaceDisplay(devices: XmlNode, display: XmlNode): void {
  const type = attribute(display, "type") ?? "";
  const hasVnc = devices.children.some((one) => one.name === "graphics" && attribute(one, "type") === "vnc");
  if (hasVnc) devices.remove(display);
  else devices.put(display, element("graphics", { type: "vnc" }, NO_LISTENER));
  for (const device of devices.children) {
    if (device.name === "video") device.child("model")?.remove(device.child("model")?.child("acceleration"));
    if (device.name === "graphics" || !attribute(device, "type")?.startsWith(type)) continue;
    if (device.name === "audio") {
      devices.put(device, element("audio", { id: attribute(device, "id"), type: "none" }));
    } else if (child(device, "target") && ["serial", "console"].includes(device.name)) {
      device.set("type", "pty");
      device.remove(device.child("source"));
    } else devices.remove(device);
  }
}
