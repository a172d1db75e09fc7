// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskBus, Firmware, NetModel, NetType } from "../model/enums.ts";
import { fieldIssue, VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { chipsetOf, resolveMachine, XAPIC_VCPUS_MAX } from "../model/cluster/machine_type.ts";
import type { Operation } from "../model/operation.ts";
import { variablesPath } from "../model/paths.ts";
import { isMissing } from "../model/definition/host_offer.ts";
import { withKeptSettings } from "../model/definition/settings.ts";
import { allDisks, type Net, vcpus, type Vmdef } from "../model/vm.ts";
import { cpuElement, effectiveCpuModel } from "./build_cpu.ts";
import { layOutDisks } from "./build_disks.ts";
import type { DomainContext } from "./context.ts";
import { XmlDocument } from "./xml/document.ts";
import { element, printXml, type XmlElement } from "./xml/element.ts";
import { identitiesIn, writeIdentities } from "./identities.ts";
import { policyElement } from "./error_policy.ts";
import { type Asked, metadataElement } from "./metadata.ts";
import { vlanElement } from "./devices/net_settings.ts";
import { firmwareElement } from "./trusted_boot.ts";
import { rootPorts, SPARE_PORTS } from "./devices/pci.ts";
import { NO_LISTENER } from "./devices/screens.ts";
import { writeBootOrder } from "./boot_order.ts";
import { writeSettings } from "./settings.ts";
import { ARM_INPUT_DEVICES, STANDARD_DEVICES } from "./devices/standard_devices.ts";
import { writeTuning } from "./tuning.ts";
import { watchdogElement } from "./watchdog.ts";

/**
 * The machine type that a firmware implies (protocol.md §1). aarch64 has only one.
 * @param machines those of the host, which may have dropped i440fx
 */
export function machineType(arch: string, firmware: Firmware, machines?: ReadonlySet<string>): string {
  if (arch === "aarch64") return "virt";
  return firmware === Firmware.uefi || machines?.has("q35") && !machines.has("pc") ? "q35" : "pc";
}

/**
 * Writes a definition as libvirt domain XML (domain-xml.md), for virDomainDefineXMLFlags on the host of the
 * context. Whatever that host does not support and the guest does not strictly need is left out. What the
 * owner requested and the XML cannot express is kept in the metadata, so that {@link parseDomainXml} returns
 * the same definition. The definition must be valid.
 *
 * @param operations records of earlier operations on the VM, which are kept
 * @throws VirtxError `invalid` if the architecture lacks something that the guest needs
 */
export function buildDomainXml(
  uuid: string,
  request: Vmdef,
  context: DomainContext,
  operations: readonly Operation[] = [],
): string {
  const def = withKeptSettings(request);
  const document = XmlDocument.parse(printXml(domainElement(uuid, def, context, operations)), "domain");
  writeSettings(document.root, def, context);
  writeTuning(document.root, def, context);
  const disks = document.root.child("devices")?.children.filter(({ name }) => name === "disk") ?? [];
  writeBootOrder(document.root, disks, def);
  writeIdentities(document.root, identitiesIn(def, document.root, disks), new Map(), context.seed);
  return document.print();
}

function domainElement(
  uuid: string,
  def: Vmdef,
  context: DomainContext,
  operations: readonly Operation[],
): XmlElement {
  const layout = layOutDisks(def, context.capabilities?.iothreads ?? true);
  return element(
    "domain",
    { type: context.domainType },
    element("name", {}, uuid),
    element("uuid", {}, uuid),
    genidElement(def, context),
    element("title", {}, def.name),
    element("description", {}, def.name),
    metadataElement(def.custom, askedOf(def, context), operations, policyElement(def.on_io_error)),
    element("memory", { unit: "MiB" }, def.memory.total),
    element("currentMemory", { unit: "MiB" }, def.memory.total),
    def.memory.hp ? memoryBackingElement(def) : undefined,
    element("vcpu", {}, vcpus(def.cpudef)),
    layout.iothreads > 0 ? element("iothreads", {}, layout.iothreads) : undefined,
    def.numa.placement ? numatuneElement() : undefined,
    osElement(uuid, def, context),
    featuresElement(context),
    cpuElement(def, context),
    clockElement(context),
    powerManagement(context),
    element(
      "devices",
      {},
      emulatorElement(context),
      layout.disks,
      layout.controllers,
      pciControllers(def, context),
      def.nets.map((net) => interfaceElement(net, def.vlanid)),
      fixedDevices(def, context),
      watchdogElement(def.watchdog),
    ),
  );
}

/** The controllers of SCSI, USB and consoles; balloon, tablet and RNG; and a bridge or the video card. */
const OTHER_PCI_DEVICES = 7;

/** libvirt would only add the root ports that the devices need, and one more. */
export function pciControllers(def: Vmdef, context: DomainContext): readonly XmlElement[] {
  if (!["q35", "virt"].includes(chipsetOf(machineName(def, context) ?? ""))) return [];
  const disks = allDisks(def).filter(({ bus }) => bus !== DiskBus.sata);
  return [
    element("controller", { type: "pci", index: 0, model: "pcie-root" }),
    ...rootPorts(disks.length + def.nets.length + OTHER_PCI_DEVICES + SPARE_PORTS),
  ];
}

/** libvirt's test driver reports no emulator, and libvirt 11 and later refuse an empty one. */
function emulatorElement({ capabilities }: DomainContext): XmlElement | undefined {
  return capabilities?.emulator ? element("emulator", {}, capabilities.emulator) : undefined;
}

function hasGenid(context: DomainContext): boolean {
  return context.capabilities?.genid ?? true;
}

/** If `<genid>` is empty, libvirt generates one. */
function genidElement(def: Vmdef, context: DomainContext): XmlElement | undefined {
  if (def.genid === "" || !hasGenid(context)) return undefined;
  return element("genid", {}, def.genid === "auto" ? "" : def.genid);
}

/** What the XML of a definition cannot express on this host. */
export function askedOf(def: Vmdef, context: DomainContext): Asked {
  return {
    ...(effectiveCpuModel(def.cpudef.model, context) !== def.cpudef.model && { cpuModel: def.cpudef.model }),
    ...(def.genid !== "" && !hasGenid(context) && { genid: def.genid }),
    ...(def.vlanid !== 0 && def.nets.length === 0 && { vlanid: def.vlanid }),
    ...(def.nets.some(({ vlan, trunk }) => vlan !== undefined || trunk) && { defaultVlan: def.vlanid }),
  };
}

/** Backs the memory with hugepages. */
export function memoryBackingElement(def: Vmdef): XmlElement {
  return element(
    "memoryBacking",
    {},
    element("hugepages"),
    element("allocation", { mode: "immediate", threads: vcpus(def.cpudef) }),
  );
}

/** Makes numad place the guest. */
export function numatuneElement(): XmlElement {
  return element("numatune", {}, element("memory", { mode: "strict", placement: "auto" }));
}

/**
 * Lets libvirt choose the firmware. `bios` is the default of a machine, so it is only named where libvirt
 * knows that name; `<bios>` marks it in any case. The UEFI variables are on shared storage.
 */
export function osElement(uuid: string, def: Vmdef, context: DomainContext): XmlElement {
  const { arch } = context;
  if (arch === "aarch64" && def.firmware !== Firmware.uefi) {
    throw new VirtxError("invalid", msg`Cannot define VM "${def.name}": aarch64 machines have no BIOS`, {
      issues: [fieldIssue("firmware", msg`must be uefi (1) on aarch64`)],
    });
  }
  const type = element("type", { arch, machine: machineName(def, context) }, "hvm");
  if (def.firmware === Firmware.uefi) {
    const variables = context.domainType === "test" ? undefined : element("nvram", {}, variablesPath(uuid));
    return element("os", { firmware: "efi" }, type, firmwareElement(def.secure_boot ?? false), variables);
  }
  const knowsBios = context.capabilities?.firmware.has("bios") && isOffered("firmware:bios", def, context);
  const firmware = knowsBios ? "bios" : undefined;
  return element("os", { firmware }, type, element("bios", { useserial: "no", rebootTimeout: -1 }));
}

/** The test driver has no machine types. */
function machineName(def: Vmdef, context: DomainContext): string | undefined {
  if (context.domainType === "test") return undefined;
  const isLarge = context.arch === "x86_64" && vcpus(def.cpudef) > XAPIC_VCPUS_MAX;
  const usual = isLarge ? "q35" : machineType(context.arch, def.firmware);
  const needsPc = allDisks(def).some(({ bus }) => bus === DiskBus.ide);
  const avoidsPc = usual === "pc" && !needsPc && !isCurrent("pc", context) && isCurrent("q35", context);
  return resolveMachine(def.machine ?? (avoidsPc ? "q35" : usual), context.clusterMachines);
}

/** Whether this host has the type that a new VM would get of a chipset, and does not call it deprecated. */
function isCurrent(chipset: string, { offer, clusterMachines }: DomainContext): boolean {
  const common = resolveMachine(chipset, clusterMachines);
  const machine = common === chipset ? resolveMachine(chipset, offer?.machines) : common;
  return offer !== undefined && offer.machines.includes(machine) && !offer.deprecated.includes(machine);
}

/** By the answer that the check of the result will use. An unknown offer has everything. */
function isOffered(part: string, def: Vmdef, context: DomainContext): boolean {
  const { offer } = context;
  return offer === undefined || !isMissing(offer, chipsetOf(machineName(def, context) ?? ""), part);
}

function featuresElement(context: DomainContext): XmlElement {
  const kvm = context.domainType === "kvm";
  if (context.arch === "aarch64") return element("features", {}, element("acpi"));
  return element(
    "features",
    {},
    element("acpi"),
    // Only KVM supports these attributes.
    element("apic", { eoi: kvm ? "on" : undefined }),
    element("vmport", { state: "off" }),
    kvm ? element("ioapic", { driver: "kvm" }) : undefined,
  );
}

function clockElement(context: DomainContext): XmlElement {
  const kvmclock = context.domainType === "kvm" && context.arch !== "aarch64";
  return element(
    "clock",
    { offset: "utc" },
    kvmclock ? element("timer", { name: "kvmclock", present: "yes" }) : undefined,
  );
}

/**
 * Disables S3 and S4: a sleeping guest can be neither reached nor migrated. aarch64 machines do not have
 * these settings.
 */
function powerManagement(context: DomainContext): XmlElement | undefined {
  if (context.arch === "aarch64") return undefined;
  return element(
    "pm",
    {},
    element("suspend-to-mem", { enabled: "no" }),
    element("suspend-to-disk", { enabled: "no" }),
  );
}

const NET_MODELS: Readonly<Record<NetModel, string>> = {
  [NetModel.virtio]: "virtio",
  [NetModel.e1000e]: "e1000e",
  [NetModel.e1000]: "e1000",
};

/** A new `<interface>` in the VLAN of its VM. Its settings are written later. */
export function interfaceElement(net: Net, vlanid: number): XmlElement {
  const bridge = net.nettype === NetType.bridge;
  return element(
    "interface",
    { type: bridge ? "bridge" : "network" },
    net.mac === "" ? undefined : element("mac", { address: net.mac }),
    element("source", bridge ? { bridge: net.name } : { network: net.name }),
    vlanElement(vlanid),
    element("model", { type: NET_MODELS[net.model] }),
  );
}

/**
 * The devices that are the same for every guest. There is no channel for a SPICE agent (domain-xml.md):
 * libvirt refuses "spicevmc" without SPICE graphics, and a guest with QEMU's own implementation
 * ("qemu-vdagent") cannot be migrated.
 */
function fixedDevices(def: Vmdef, context: DomainContext): readonly XmlElement[] {
  const { capabilities } = context;
  const has = (known: ReadonlySet<string> | undefined, name: string) => known?.has(name) ?? true;
  return [
    element("serial", { type: "pty" }, element("target", { port: 0 })),
    element("console", { type: "pty" }, element("target", { type: "serial", port: 0 })),
    element("console", { type: "pty" }, element("target", { type: "virtio", port: 1 })),
    element("graphics", { type: "vnc" }, NO_LISTENER),
    element("audio", { id: 1, type: "none" }),
    isOffered("video:virtio", def, context)
      ? element("video", {}, element("model", { type: "virtio", heads: 1, primary: "yes" }))
      : undefined,
    ...context.arch === "aarch64" ? ARM_INPUT_DEVICES : [],
    STANDARD_DEVICES.agent_channel.element,
    STANDARD_DEVICES.tablet.element,
    STANDARD_DEVICES.balloon.element,
    has(capabilities?.rngBackends, "random") ? STANDARD_DEVICES.rng.element : undefined,
  ].filter((device) => device !== undefined);
}
