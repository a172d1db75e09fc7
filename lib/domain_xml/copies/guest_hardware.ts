// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets a guest whose memory comes from another cluster resume with this cluster's own definition. */
import { formatSize } from "../../model/sizes.ts";
import { hidesTrim, withoutTrim } from "../devices/ata_trim.ts";
import { type CpuModel, cpuModelXml } from "../host/cpu_model.ts";
import { newDevice, partMiB } from "../live/memory.ts";
import { memoryMiB } from "../memory_size.ts";
import { parseFirmware } from "../parse.ts";
import { EMPTY_SEED_ALIAS, isSeed, seedDeviceXml } from "../seed.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import {
  attribute,
  child,
  children,
  descend,
  element,
  trimmedText,
  type XmlElement,
} from "../xml/element.ts";
import { readXml } from "../xml/read.ts";
import { variablesFile } from "./variables.ts";

/** What a start has settled about a guest's hardware, and its definition leaves open. */
export interface RuntimeFacts {
  /** What the guest needs of a host's CPU. Missing if there is nothing to compare. */
  readonly cpu?: CpuModel | undefined;
  /** The flash image of its UEFI firmware. libvirt before 9.2 chooses it at a start, but not at a restore. */
  readonly firmware?: Firmware | undefined;
  readonly hasSeed: boolean;
  /** Whether it has SATA or IDE disks, and none offers TRIM. Missing in what 0.6 or before has stored. */
  readonly hidesTrim?: boolean | undefined;
  /** The guest-physical address of each memory device, or empty where libvirt does not report it. */
  readonly memoryBases: readonly string[];
  /** Its virtio-mem devices. A definition only has the sum of what was plugged in after the start. */
  readonly pluggedMemory: readonly PluggedMemory[];
}

interface Firmware {
  readonly loader: string;
  readonly isSecure: boolean;
  readonly hasSmm: boolean;
}

interface PluggedMemory {
  readonly mib: number;
  readonly requestedMiB: number;
  /** Its PCI address. */
  readonly bus: number;
  readonly slot: number;
}

/** Devices that are no part of a guest's saved state, or only repeat another one. */
const UNSEEN_DEVICES = ["emulator", "lease", "graphics", "audio", "console"];
/** For other devices, `type` names their backend on the host. */
const TYPED_DEVICES = ["controller", "input", "hub"];
/** In these modes a guest gets the CPU of its host, whose features libvirt does not list. */
const HOST_CPU_MODES = ["host-passthrough", "maximum"];

/** @param xml of a running guest */
export function runtimeFactsOf(xml: string, cpu: CpuModel | undefined): RuntimeFacts {
  const domain = readXml(xml, "domain");
  const devices = child(domain, "devices");
  return {
    cpu,
    firmware: firmwareOf(domain),
    hasSeed: children(devices, "disk").some(isSeed),
    ...hidesTrim(domain) && { hidesTrim: true },
    memoryBases: children(devices, "memory").map((memory) =>
      attribute(child(memory, "address"), "base") ??
        attribute(descend(memory, "target", "address"), "base") ?? ""
    ),
    pluggedMemory: children(devices, "memory").filter(isVirtioMem).map((device) => ({
      mib: partMiB(device, "size"),
      requestedMiB: partMiB(device, "requested"),
      bus: Number(attribute(child(device, "address"), "bus")),
      slot: Number(attribute(child(device, "address"), "slot")),
    })),
  };
}

/** The XML with which the guest resumes. */
export function withRuntimeFacts(definition: string, facts: RuntimeFacts): string {
  const { cpu, firmware, hasSeed, memoryBases, pluggedMemory } = facts;
  const document = XmlDocument.parse(definition, "domain");
  const { root } = document;
  const devices = root.child("devices");
  const ownCpu = root.child("cpu");
  if (cpu && ownCpu && !hasHostCpu(ownCpu)) pinCpu(ownCpu, cpu);
  if (firmware && !hasChosenFirmware(root)) pinFirmware(root, firmware, variablesFile(definition));
  const seed = devices?.children.find(isSeed);
  if (!hasSeed) devices?.remove(seed);
  else if (seed === undefined) {
    // cloud-init has long read it, so an empty drive will do.
    const drive = devices?.append(
      readXml(seedDeviceXml(trimmedText(root.child("uuid")), definition), "disk"),
    );
    drive?.remove(drive.child("source"));
    drive?.append(element("alias", { name: EMPTY_SEED_ALIAS }));
  }
  plugMemory(root, pluggedMemory);
  for (const [index, memory] of (devices?.children.filter(({ name }) => name === "memory") ?? []).entries()) {
    const base = memoryBases[index];
    if (!base) continue;
    const target = memory.child("target");
    if (attribute(memory.child("address"), "type") === "dimm") memory.child("address")?.set("base", base);
    else target?.put(target.child("address"), element("address", { base }));
  }
  return facts.hidesTrim ? withoutTrim(document.print()) : document.print();
}

/** How the hardware of two domains differs for a guest, apart from its {@link RuntimeFacts}. */
export function hardwareDifferences(had: string, gets: string): readonly string[] {
  const before = hardwareOf(had);
  const after = hardwareOf(gets);
  return [
    ...[...before.difference(after)].map((part) => `would lose ${part}`),
    ...[...after.difference(before)].map((part) => `would get ${part}`),
  ];
}

export function hasChosenFirmware(domain: XmlElement): boolean {
  return trimmedText(descend(domain, "os", "loader")) !== "";
}

function firmwareOf(domain: XmlElement): Firmware | undefined {
  const loader = descend(domain, "os", "loader");
  if (attribute(loader, "type") !== "pflash") return undefined;
  return {
    loader: trimmedText(loader),
    isSecure: attribute(loader, "secure") === "yes",
    hasSmm: attribute(descend(domain, "features", "smm"), "state") === "on",
  };
}

function pinFirmware(
  root: XmlNode,
  { loader, isSecure, hasSmm }: Firmware,
  variables: string | undefined,
): void {
  const os = root.child("os");
  if (os === undefined || variables === undefined) return;
  os.set("firmware", undefined);
  os.remove(os.child("firmware"));
  const flash = { readonly: "yes", secure: isSecure ? "yes" : "no", type: "pflash" };
  os.put(os.child("loader"), element("loader", flash, loader));
  if (os.child("nvram") === undefined) os.append(element("nvram", {}, variables));
  if (!hasSmm) return;
  const features = root.child("features") ?? root.append(element("features"));
  if (features.child("smm") === undefined) features.append(element("smm", { state: "on" }));
}

/** Takes the devices that the definition lacks out of its boot memory, so the total stays as it is. */
function plugMemory(root: XmlNode, all: readonly PluggedMemory[]): void {
  const devices = root.child("devices");
  const cell = root.child("cpu")?.child("numa")?.child("cell");
  if (devices === undefined || cell === undefined) return;
  for (const { mib, requestedMiB, bus, slot } of all.slice(devices.children.filter(isVirtioMem).length)) {
    const bootMiB = memoryMiB(
      element("memory", { unit: attribute(cell, "unit") }, attribute(cell, "memory")),
    );
    if (mib >= bootMiB) return;
    cell.set("memory", bootMiB - mib);
    cell.set("unit", "MiB");
    const address = { type: "pci", domain: "0x0000", bus: hex(bus), slot: hex(slot), function: "0x0" };
    devices.append(newDevice(mib, requestedMiB)).append(element("address", address));
  }
}

function hex(value: number): string {
  return `0x${value.toString(16).padStart(2, "0")}`;
}

function isVirtioMem(device: XmlElement): boolean {
  return device.name === "memory" && attribute(device, "model") === "virtio-mem";
}

/** libvirt then refuses to resume the guest unless QEMU offers exactly these features. */
function pinCpu(own: XmlNode, cpu: CpuModel): void {
  for (const part of own.children.filter(({ name }) => ["model", "vendor", "feature"].includes(name))) {
    own.remove(part);
  }
  for (const part of readXml(cpuModelXml(cpu), "cpu").children) own.append(part);
  own.set("mode", "custom");
  own.set("match", "exact");
  own.set("check", "full");
  own.child("model")?.set("fallback", "forbid");
}

function hasHostCpu(cpu: XmlElement | undefined): boolean {
  return HOST_CPU_MODES.includes(attribute(cpu, "mode") ?? "");
}

function hardwareOf(xml: string): ReadonlySet<string> {
  const domain = readXml(xml, "domain");
  const os = child(domain, "os");
  const cpu = child(domain, "cpu");
  const vcpu = child(domain, "vcpu");
  const hyperv = descend(domain, "features", "hyperv")?.children ?? [];
  const hostCpu = [attribute(cpu, "mode"), ...children(cpu, "feature").map(valuesOf)].join(" ");
  const devices = child(domain, "devices")?.children ?? [];
  return new Set([
    `the machine ${valuesOf(child(os, "type"))} on ${attribute(domain, "type")}`,
    parseFirmware(os) ? "UEFI" : "BIOS",
    `${trimmedText(child(domain, "memory"))} KiB of memory`,
    `room for ${trimmedText(child(domain, "maxMemory")) || 0} KiB of memory`,
    `${attribute(vcpu, "current") ?? trimmedText(vcpu)} of ${trimmedText(vcpu)} vCPUs`,
    `the CPU topology ${valuesOf(child(cpu, "topology"))}`,
    hasHostCpu(cpu) ? `the CPU ${hostCpu}` : "a named CPU model",
    ...hyperv.filter((one) => attribute(one, "state") === "on").map(({ name }) => `Hyper-V ${name}`),
    ...devices.filter((device) => !UNSEEN_DEVICES.includes(device.name) && !isSeed(device)).map(deviceText),
  ]);
}

function deviceText(device: XmlElement): string {
  const target = child(device, "target");
  const queues = attribute(child(device, "driver"), "queues");
  const place = [...child(device, "address")?.attributes ?? []].filter(([key]) => key !== "base");
  const words = [
    "the",
    attribute(device, "device") ?? device.name,
    TYPED_DEVICES.includes(device.name) && attribute(device, "type"),
    attribute(device, "index"),
    attribute(device, "model") ?? attribute(child(device, "model"), "type"),
    attribute(child(device, "mac"), "address"),
    attribute(target, "bus") ?? attribute(target, "name") ?? attribute(target, "port"),
    child(target, "size") && `of ${formatSize(partMiB(device, "size"))}`,
    queues && `with ${queues} queues`,
    place.length > 0 && `at ${place.map(([, value]) => value).join(":")}`,
  ];
  return words.filter(Boolean).join(" ");
}

function valuesOf(of: XmlElement | undefined): string {
  return [...of?.attributes.values() ?? []].join("/") || "none";
}
