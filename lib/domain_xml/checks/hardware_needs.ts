// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the virtual hardware of a definition that not every host offers (model/definition/host_offer.ts). */
import type { HardwareNeeds } from "../../model/definition/host_offer.ts";
import { DiskBus, enumName, Firmware, NetModel } from "../../model/enums.ts";
import { isKeptDisk, isKeptNet } from "../../model/definition/kept.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { CONTROLLERS } from "../devices/alias.ts";
import { GPU_PART, rendersOnGpu } from "../devices/opengl.ts";
import { machineOf } from "../machine.ts";
import { attribute, child, children, descend, trimmedText, type XmlElement } from "../xml/element.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { readXml } from "../xml/read.ts";

/** The most parts in a message, and the most characters in one. */
export const PARTS_MAX = 128;
export const PART_MAX = 256;

/** Nothing, if the XML cannot be read. */
export function hardwareNeedsInXml(xml: string): HardwareNeeds {
  return ifReadable(() => hardwareNeedsOf(readXml(xml, "domain", "kept"))) ??
    { arch: "", emulator: "", machine: "", parts: [] };
}

function hardwareNeedsOf(domain: XmlElement): HardwareNeeds {
  const devices = child(domain, "devices");
  const parts = new Set([
    ...firmwareParts(child(domain, "os")),
    ...(devices?.children ?? []).flatMap(partsOf),
  ]);
  return {
    arch: (attribute(descend(domain, "os", "type"), "arch") ?? "").slice(0, PART_MAX),
    emulator: trimmedText(child(devices, "emulator")).slice(0, PART_MAX),
    machine: machineOf(domain).slice(0, PART_MAX),
    parts: [...parts].filter(({ length }) => length <= PART_MAX).slice(0, PARTS_MAX),
  };
}

/** What a request asks for, before any host has written its XML. That host chooses the rest. */
export function hardwareNeedsIn(def: Vmdef): HardwareNeeds {
  const buses = allDisks(def).filter((disk) => !isKeptDisk(disk)).map(({ bus }) => bus);
  const parts = [
    ...def.firmware === Firmware.uefi ? ["firmware:efi"] : [],
    ...def.secure_boot ? ["firmware:secure"] : [],
    ...def.tpm ? ["tpm:emulator"] : [],
    ...def.video ? [`video:${def.video}`] : [],
    ...buses.map((bus) => `bus:${CONTROLLERS[bus].type}`),
    ...buses.includes(DiskBus.scsi) ? [`scsi:${CONTROLLERS[DiskBus.scsi].model}`] : [],
    ...def.nets.filter((net) => !isKeptNet(net)).map(({ model }) => `nic:${enumName(NetModel, model)}`),
  ];
  return { arch: "", emulator: "", machine: def.machine ?? "", parts: [...new Set(parts)] };
}

/** The parts that one device needs. */
export function partsOf(device: XmlElement): readonly string[] {
  const part = (kind: string, model: string | undefined): string[] => model ? [`${kind}:${model}`] : [];
  const type = attribute(device, "type");
  const model = attribute(device, "model");
  switch (device.name) {
    case "disk":
      return [...part("bus", attribute(child(device, "target"), "bus")), ...diskDrivers(device)];
    case "controller":
      return type === "scsi" || type === "usb" ? part(type, model) : [];
    case "interface":
      return type === "hostdev" ? [] : part("nic", attribute(child(device, "model"), "type"));
    case "video":
      return part("video", attribute(child(device, "model"), "type"));
    case "graphics":
      return [...part("graphics", type), ...rendersOnGpu(device) ? [GPU_PART] : []];
    case "tpm":
      return part("tpm", attribute(child(device, "backend"), "type"));
    case "sound":
    case "watchdog":
      return part(device.name, model);
    case "redirdev":
      return part("redirdev", attribute(device, "bus"));
    case "smartcard":
      return part("smartcard", attribute(device, "mode"));
    default:
      return [];
  }
}

/** A drive without a medium needs none. */
function diskDrivers(disk: XmlElement): readonly string[] {
  const source = child(disk, "source");
  if (source === undefined) return [];
  const drivers = [attribute(source, "protocol"), attribute(child(disk, "driver"), "type")];
  return drivers.flatMap((driver) => driver ? `driver:${driver}` : []);
}

/** libvirt only searches its firmware descriptors for a definition that names no image. */
function firmwareParts(os: XmlElement | undefined): readonly string[] {
  const loader = trimmedText(child(os, "loader"));
  if (loader !== "") return [`loader:${loader}`];
  const firmware = attribute(os, "firmware");
  if (firmware === undefined) return [];
  const isSecure = children(child(os, "firmware"), "feature").some((feature) =>
    attribute(feature, "name") === "secure-boot" && attribute(feature, "enabled") === "yes"
  );
  return [`firmware:${firmware}`, ...isSecure ? ["firmware:secure"] : []];
}
