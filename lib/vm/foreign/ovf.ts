// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads OVF descriptors (DMTF DSP0243), with the extensions of VMware, VirtualBox and virtxd. */
import { readXml } from "../../domain_xml/xml/read.ts";
import { markupOf } from "../../domain_xml/xml/scan.ts";
import { DiskBus, DiskDevice, Firmware } from "../../model/enums.ts";
import { errorMessage } from "../../model/error.ts";
import {
  EXPORTED_VARIABLES,
  type ImportedNic,
  type OvaChoice,
  type OvfProperty,
} from "../../model/storage/ova.ts";
import { refuse } from "../../storage/formats/slice.ts";
import {
  bootLosses,
  byAddress,
  cdBootOrder,
  count,
  type ForeignDisk,
  type ForeignVm,
  guestArch,
  guestSystem,
  isOtherSystem,
  nic,
  topology,
  withUsableIde,
} from "./foreign_vm.ts";
import { type NicNaming, virtualBoxNaming, vmwareNaming } from "./nic_names.ts";
import { all, type Node, type OvfElement, ovfTree, text, unreadIn, valueOf } from "./ovf_tree.ts";
import { withOwnSettings } from "./own_export.ts";
import type { HostDevice, SourceFacts } from "./source_facts.ts";
import { type Unread, unreadSettings } from "./unread.ts";
import {
  allowedDeviceId,
  controllerName,
  defaultCores,
  deviceId,
  DISK_IDS_LOSS,
  nicModelNotes,
} from "./vmware_devices.ts";
import { biosUuid } from "./vmware_ids.ts";
import { joined, mention, type MessageLike, msg } from "../../model/message.ts";
import { coded } from "../../model/message_codes.ts";
import { given } from "../../std/given.ts";
import { positiveNumber, withThreads } from "./vmware_settings.ts";
import { readOvfSettings, textAs } from "./ovf_settings.ts";
import { VLAN_MAX } from "../../model/limits.ts";

/** CIM's resource types. */
const CPU = 3, MEMORY = 4, ETHERNET = 10, FLOPPY = 14, CDS = [15, 16], DISKS = [17, 31];
/** Disk controllers and graphics, which are replaced by ours. */
const REPLACED = [5, 6, 20, 24];
const IDE = 5;
const OTHER_STORAGE = 20;
const ITEMS_MAX = 2_048;
const ITEMS = ["Item", "StorageItem", "EthernetPortItem"];

/** @throws VirtxError invalid */
export function readOvf(xml: string, choice: OvaChoice = {}): ForeignVm {
  const envelope = parse(xml), system = chooseSystem(envelope, choice.vm);
  const { size, notes } = chooseSize(envelope, choice.size);
  const [hardware] = all(system, "VirtualHardwareSection"), items = itemsOf(hardware, size);
  const ofType = (...types: number[]) => items.filter((item) => types.includes(typeOf(item)));
  const configs = all(hardware, "Config", "ExtraConfig");
  const config = (key: string): string =>
    configs.filter((one) => valueOf(one, "key") === key).map((one) => valueOf(one, "value"))[0] ?? "";
  // VirtualBox also lists the hardware of its snapshots.
  const vbox = all(system, "Machine")[0]?.children.find(({ kind }) => kind === "Hardware");
  const [cpu] = ofType(CPU), [memory] = ofType(MEMORY), [os] = all(system, "OperatingSystemSection");
  if (!memory) notes.push("it declares no memory, and gets 1 GiB unless you pass --memory");
  const isUefi = /^efi/i.test(config("firmware") || valueOf(all(vbox, "Firmware")[0], "type"));
  const dropped = items.filter((item) => isLost(item) && !isPciDevice(item)).map((item) =>
    `device "${labelOf(item)}"`
  );
  const guest = `${valueOf(os, "osType")} ${text(os, "Description")} ${text(os, "OSType")}`;
  const properties = propertiesOf(envelope, system, size);
  const iso = /\biso\b/i.test(valueOf(hardware, "transport"));
  const own = text(system, "VirtxdDefinition");
  const drives = inBootOrder(system, items);
  const busOf = (drive: Node): DiskBus | undefined =>
    busOn(items.find((item) => idOf(item) === text(drive, "Parent")));
  const disks = withUsableIde(disksOf(envelope, drives, { size, busOf }, dropped), isUefi && !own);
  const staysOnIde = disks.find(({ device }) => device !== DiskDevice.cdrom)?.bus === DiskBus.ide;
  const hardwareVersion = Number(/vmx-(\d+)/.exec(text(hardware, "VirtualSystemType"))?.[1]);
  const { nics, naming, types } = nicsOf(ofType(ETHERNET), vbox);
  if (!own) notes.push(...nicModelNotes(nics.map(({ model }, at) => [types[at] ?? "", model])));
  if (/true/i.test(config("disk.EnableUUID") || config("disk.enableUUID"))) dropped.push(DISK_IDS_LOSS);
  const bootOrder = bootOrderOf(system, vbox);
  dropped.push(...bootLosses(bootOrder));
  const vcpus = count(text(cpu, "VirtualQuantity") || "1", "CPU count");
  const cpus = topology(vcpus, Number(text(cpu, "CoresPerSocket") || defaultCores(hardwareVersion)));
  const hasWatchdog = items.some(isWatchdog);
  const settings = readOvfSettings({ configs, cpu, vbox, hasWatchdog, vcpus, coresPerSocket: cpus.cores });
  const vm = {
    uuid: biosUuid(config("uuid"), {
      hardware: hardwareVersion,
      hasOldSmbios: /false/i.test(config("acpi.smbiosVersion2.7")),
      isWindows: guestSystem(guest) === "windows",
    }),
    isUuidOptional: true,
    arch: guestArch(guest),
    def: {
      name: nameOf(system),
      description: text(system, "Annotation"),
      cpudef: withThreads(cpus, settings.threads),
      memory: {
        total: memory ? amountOf(memory, "memory") : 1_024,
        ...settings.hardware.hugepage_size && { hp: true },
      },
      firmware: isUefi ? Firmware.uefi : Firmware.bios,
      secure_boot: isUefi && /true/i.test(
        config("bootOptions.efiSecureBootEnabled") || config("uefi.secureBoot.enabled"),
      ),
      tpm: items.some((item) => text(item, "ResourceSubType") === "vmware.vtpm") ||
        valueOf(all(vbox, "TrustedPlatformModule")[0], "type").startsWith("v"),
      os: guestSystem(guest),
      ...settings.hardware,
      ...cdBootOrder(bootOrder, disks),
    },
    disks,
    nics,
    naming,
    notes,
    environment: properties.length > 0 ? { id: valueOf(system, "id"), iso, properties } : undefined,
    hasVariables: all(envelope, "File").some((file) => valueOf(file, "href") === EXPORTED_VARIABLES),
  };
  // VMware also writes the weights that stand for normal shares.
  const defaultWeights = [
    [cpu, 1_000 * Number(text(cpu, "VirtualQuantity"))],
    [memory, 10 * vm.def.memory.total],
  ] as const;
  for (const [item, weight] of defaultWeights) {
    if (Number(all(item, "Weight")[0]?.text) === weight) text(item, "Weight");
  }
  const unread = [...unreadSections(envelope, system), ...items.flatMap(unreadOfItem)];
  const facts: SourceFacts = {
    ...!own && diskFacts(drives, items),
    ...staysOnIde && { formerBootController: undefined },
    ...isOtherSystem(guest) && { isOtherSystem: true },
    ...settings.cpuLimitMHz && { cpuLimitMHz: settings.cpuLimitMHz },
    hostDevices: items.filter(isPciDevice).map(pciDeviceOf),
    keysNotCarried: unreadSettings(unread),
  };
  return withOwnSettings(own, choice, { ...vm, dropped, facts });
}

/** @param drives in their boot order */
function diskFacts(drives: readonly OvfElement[], items: readonly OvfElement[]): SourceFacts {
  const disks = drives.filter((item) => DISKS.includes(typeOf(item)));
  const controllerOf = (disk: Node): Node => items.find((item) => idOf(item) === text(disk, "Parent"));
  const hasContent = (disk: Node): boolean =>
    Boolean(text(disk, "HostResource") || text(disk, "VirtualQuantity"));
  const isShared = (disk: OvfElement): boolean =>
    /multiwriter/i.test(configOf(disk, "backing.sharing")) ||
    /^(virtual|physical)/i.test(configOf(controllerOf(disk), "sharedBus"));
  const [first] = disks;
  const bootDisk = disks.find(hasContent);
  return {
    sharedDisks: disks.filter(isShared).map(labelOf),
    lostBootDisk: first && first !== bootDisk ? `"${labelOf(first)}"` : undefined,
    formerBootController: bootDisk && formerController(controllerOf(bootDisk)),
  };
}

/** Undefined if its disks stay on their kind of controller, or if that is unknown. */
function formerController(controller: Node): string | undefined {
  const model = text(controller, "ResourceSubType");
  if (controller === undefined || typeOf(controller) === OTHER_STORAGE && /ahci|sata|^$/i.test(model)) {
    return undefined;
  }
  if (busOn(controller) === DiskBus.virtioScsi) return undefined;
  return typeOf(controller) === IDE ? "IDE" : controllerName(model);
}

/** Undefined unless QEMU has the same controller, and it is not SATA. */
function busOn(controller: Node): DiskBus | undefined {
  if (typeOf(controller) === IDE) return DiskBus.ide;
  return /^virtio-?scsi$/i.test(text(controller, "ResourceSubType")) ? DiskBus.virtioScsi : undefined;
}

function isWatchdog(item: OvfElement): boolean {
  return text(item, "ResourceSubType") === "vmware.watchdogtimer";
}

function isPciDevice(item: OvfElement): boolean {
  return /pcipassthrough/i.test(text(item, "ResourceSubType"));
}

function pciDeviceOf(item: OvfElement): HostDevice {
  const backing = (name: string): string => configOf(item, `backing.${name}`);
  return {
    key: `"${labelOf(item)}"`,
    kind: "pci",
    name: backing("customLabel") || backing("vgpu") || undefined,
    id: deviceId(Number(backing("vendorId")), parseInt(backing("deviceId"), 16)) ??
      allowedDeviceId(backing("allowedDevice")),
  };
}

/** Reads one of VMware's settings of an item. */
function configOf(item: Node, key: string): string {
  return valueOf(all(item, "Config").find((one) => valueOf(one, "key") === key), "value");
}

/** Whether an item is a device that the VM loses. An empty floppy drive is no loss. */
function isLost(item: OvfElement): boolean {
  const type = typeOf(item);
  const subtype = text(item, "ResourceSubType");
  if (type === FLOPPY) return text(item, "HostResource") !== "";
  const isKnown = [CPU, MEMORY, ETHERNET, ...CDS, ...DISKS, ...REPLACED].includes(type);
  return isKnown ? subtype.includes("nvdimm") : !/vtpm|vmci/.test(subtype) && !isWatchdog(item);
}

function unreadOfItem(item: OvfElement): Unread[] {
  const type = typeOf(item);
  const isCd = CDS.includes(type);
  const isKept = isCd ? text(item, "HostResource") !== "" : type !== FLOPPY && !isLost(item);
  if (!isKept) return [];
  // Of the other devices, only NICs can be disconnected.
  return unreadIn(item).filter(({ key }) => isCd || key !== "AutomaticAllocation")
    .map((setting) => ({ ...setting, device: labelOf(item) }));
}

/** What was not read of the VM, apart from its items, and of the collections and the envelope around it. */
function unreadSections(envelope: OvfElement, system: OvfElement): Unread[] {
  const itemsOfVm = new Set(all(all(system, "VirtualHardwareSection")[0], ...ITEMS));
  const snapshots = all(system, "Snapshot");
  const isUnusedAdapter = (node: OvfElement): boolean =>
    node.kind === "Adapter" && !node.attributes.has("enabled");
  const isOtherVm = (node: OvfElement): boolean =>
    ["VirtualSystem", "VirtualSystemCollection"].includes(node.kind) && node !== system &&
    !all(node, "VirtualSystem").includes(system);
  return [
    ...unreadIn(
      envelope,
      (node) => itemsOfVm.has(node) || node.kind === "Snapshot" || isOtherVm(node) || isUnusedAdapter(node),
    ),
    ...snapshots.map(() => ({ key: "Machine.Snapshot", value: "present" })),
  ];
}

/** The kinds of its boot devices, as VMware or VirtualBox lists them. */
function bootOrderOf(system: OvfElement, vbox: Node): string[] {
  const position = (entry: Node): number => Number(valueOf(entry, "position"));
  const entries = all(all(vbox, "Boot")[0], "Order").map((entry) => [position(entry), entry] as const);
  return [
    ...all(system, "BootOrderSection").map((entry) => valueOf(entry, "type")),
    ...entries.sort(([a], [b]) => a - b).map(([, entry]) => valueOf(entry, "device")),
  ];
}

/** The values of `vm` that choose each VM of a descriptor. */
export function systemIds(xml: string): readonly string[] {
  return all(parse(xml), "VirtualSystem").map((system) => valueOf(system, "id"));
}

/** The JSON of the definition in an export of virtxd. Empty for other descriptors. */
export function ownDefinition(xml: string): string {
  return text(parse(xml), "VirtxdDefinition");
}

/** A VM's properties, and those of the collections around it, to which its values may refer (§9.5). */
function propertiesOf(envelope: OvfElement, system: OvfElement, size: string): OvfProperty[] {
  const found = new Map<string, OvfProperty>();
  const leadsThere = (node: OvfElement) => node === system || all(node, "VirtualSystem").includes(system);
  for (let at: Node = envelope; at; at = at.children.find(leadsThere)) {
    for (const section of at.children.filter((inner) => inner.kind === "ProductSection")) {
      for (const one of all(section, "Property").filter((one) => valueOf(one, "key"))) {
        const key = [valueOf(section, "class"), valueOf(one, "key"), valueOf(section, "instance")].filter(
          Boolean,
        ).join(".");
        const value = defaultOf(one, size), parent = found.get(/^\$\{(.+)\}$/.exec(value)?.[1] ?? "");
        found.set(key, {
          key,
          value: parent?.value ?? value,
          label: text(one, "Label"),
          type: valueOf(one, "type"),
          qualifiers: valueOf(one, "qualifiers"),
          // vCenter fills in expressions such as ${autoIp:LAN}. Here the user has to.
          configurable: /true|1/i.test(valueOf(one, "userConfigurable")) || value.startsWith("${"),
          password: /true|1/i.test(valueOf(one, "password")) || !!parent?.password,
        });
      }
    }
  }
  return [...found.values()];
}

function defaultOf(property: Node, size: string): string {
  return valueOf(all(property, "Value").find((one) => appliesTo(size, one)) ?? property, "value");
}

function parse(xml: string): OvfElement {
  try {
    return ovfTree(readXml(xml, /<((?:[\w.-]+:)?Envelope)\b/.exec(markupOf(xml))?.[1] ?? "Envelope"));
  } catch (error) {
    refuse(`its descriptor is not valid OVF: ${errorMessage(error)}`);
  }
}

function chooseSystem(envelope: OvfElement, wanted: string | undefined): OvfElement {
  const systems = all(envelope, "VirtualSystem"), ids = systems.map((one) => `"${valueOf(one, "id")}"`);
  const [system, other] = systems.filter((one) =>
    !wanted || [valueOf(one, "id"), nameOf(one)].includes(wanted)
  );
  if (system && !other) return system;
  refuse(ids.length > 0 ? `choose one of its VMs with --vm: ${ids.join(", ")}` : "its descriptor has no VM");
}

function chooseSize(
  envelope: OvfElement,
  wanted: string | undefined,
): { size: string; notes: MessageLike[] } {
  const sizes = all(all(envelope, "DeploymentOptionSection")[0], "Configuration");
  const ids = sizes.map((one) => valueOf(one, "id")), listed = ids.join(", ") || "none";
  if (wanted && !ids.includes(wanted)) refuse(`it has no deployment size "${wanted}"; it has ${listed}`);
  const size = wanted ||
    valueOf(sizes.find((one) => /true|1/.test(valueOf(one, "default"))) ?? sizes[0], "id");
  const choices = joined(ids.map((id) => msg`${mention.value(id)}`), ", ");
  const note = coded(
    "deployment_sizes",
    msg`deployment size "${mention.value(size)}"; --size takes ${choices}`,
  );
  return { size, notes: ids.length > 1 && !wanted ? [note] : [] };
}

function appliesTo(size: string, node: Node): boolean {
  const sizes = valueOf(node, "configuration");
  return !size || !sizes || sizes === size || sizes.split(/\s+/).includes(size);
}

/** Items with the same InstanceID are combined, and the later one wins (§9.8). */
function itemsOf(hardware: Node, size: string): OvfElement[] {
  const listed = all(hardware, ...ITEMS);
  const items = new Map<string, OvfElement>();
  if (listed.length > ITEMS_MAX) refuse("its VM has too many devices");
  for (const [index, item] of listed.entries()) {
    if (!appliesTo(size, item) || /min|max/.test(valueOf(item, "bound"))) continue;
    const id = idOf(item), earlier = items.get(id);
    // Some products reuse an ID for another device.
    const isSame = earlier && valueOf(item, "configuration") && [0, typeOf(earlier)].includes(typeOf(item));
    if (isSame) {
      const kept = earlier.children.filter(({ kind }) => kind.endsWith("Config") || !all(item, kind)[0]);
      items.set(id, { ...item, children: [...item.children, ...kept] });
    } else items.set(earlier || !id ? `#${index}` : id, item);
  }
  return [...items.values()];
}

/** Disks and CDs: VMware's boot devices, then by controller and unit. Kinds of controller stay in order. */
function inBootOrder(system: OvfElement, items: readonly OvfElement[]): OvfElement[] {
  const drives = items.filter((item) => [...DISKS, ...CDS].includes(typeOf(item)));
  const byId = new Map(items.map((item) => [idOf(item), item]));
  const parentOf = (item: Node) => byId.get(text(item, "Parent"));
  const kinds = drives.filter((item) => DISKS.includes(typeOf(item))).map((item) => typeOf(parentOf(item)));
  const addresses = new Map(drives.map((item) => {
    const parent = parentOf(item), kind = kinds.indexOf(typeOf(parent));
    return [item, [kind, text(parent, "Address"), idOf(parent), text(item, "AddressOnParent")].join(":")];
  }));
  const addressOf = (item: Node) => (item && addresses.get(item)) ?? "";
  const boot = all(system, "BootOrderSection").map((one) => addressOf(byId.get(valueOf(one, "instanceId"))));
  return drives.sort((a, b) => byAddress(boot)(addressOf(a), addressOf(b)));
}

function disksOf(
  envelope: Node,
  drives: readonly Node[],
  { size, busOf }: { readonly size: string; readonly busOf: (drive: Node) => DiskBus | undefined },
  dropped: string[],
): ForeignDisk[] {
  const index = (name: string, key: string) =>
    new Map(all(envelope, name).map((one) => [valueOf(one, key), one]));
  const [files, disks, properties] = [index("File", "id"), index("Disk", "diskId"), index("Property", "key")];
  const hrefOf = (id: string) =>
    valueOf(files.get(id), "href") || refuse(`its descriptor lacks the file "${id}"`);
  const expand = (whole: string, key: string) => defaultOf(properties.get(key), size) || whole;
  return drives.flatMap((item): ForeignDisk[] => {
    const resource = text(item, "HostResource"), id = resource.replace(/^(ovf:)?\/*(disk|file)\//, "");
    const disk = resource.includes("file/") ? undefined : disks.get(id), ref = valueOf(disk, "fileRef");
    const kept = given({ bus: busOf(item) });
    if (CDS.includes(typeOf(item))) {
      if (files.has(ref || id)) return [{ file: hrefOf(ref || id), device: DiskDevice.cdrom, ...kept }];
      if (resource) dropped.push(`CD "${resource}"`);
      return [];
    }
    if (!resource) {
      if (text(item, "VirtualQuantity")) return [{ size: amountOf(item, "disk size"), ...kept }];
      dropped.push(`disk "${text(item, "ElementName")}", which has neither file nor size`);
      return [];
    }
    if (!disk) {
      return files.has(id)
        ? [{ file: hrefOf(id), ...kept }]
        : refuse(`its descriptor lacks the disk "${id}"`);
    }
    if (valueOf(disk, "parentRef")) refuse(`disk "${id}" only has the changes to another disk`);
    const capacity = valueOf(disk, "capacity").replace(/^\$\{(.+)\}$/, expand) || (ref && "0");
    return [{
      file: ref ? hrefOf(ref) : undefined,
      size: mib(capacity, valueOf(disk, "capacityAllocationUnits") || "byte", `capacity of disk "${id}"`),
      bus: Object.values(DiskBus).find((bus) => `${bus}` === valueOf(item, "bus")) ?? kept.bus ??
        DiskBus.sata,
    }];
  });
}

function nicsOf(
  items: readonly OvfElement[],
  vbox: Node,
): { nics: ImportedNic[]; naming: NicNaming[]; types: string[] } {
  const adapters = all(vbox, "Adapter").filter((one) => valueOf(one, "enabled") === "true");
  const unit = (item: Node) => Number(text(item, "AddressOnParent"));
  const sorted = items.toSorted((a, b) => unit(a) - unit(b));
  const naming = sorted.map((item, at) => {
    if (adapters[at]) return virtualBoxNaming(Number(valueOf(adapters[at], "slot")));
    return vmwareNaming(configOf(item, "slotInfo.pciSlotNumber"));
  });
  const types = sorted.map((item, at) => valueOf(adapters[at], "type") || text(item, "ResourceSubType"));
  const nics = sorted.map((item, at) => {
    const [mac, cable] = ["MACAddress", "cable"].map((name) => valueOf(adapters[at], name));
    const isDown = [text(item, "AutomaticAllocation"), cable].some((on = "") => /^(false|0)$/i.test(on));
    return {
      ...nic(
        text(item, "Connection"),
        types[at] ?? "",
        text(item, "Address") || mac || "",
      ),
      ...given({ vlan: textAs(item, "PortVID", vlanOf) ?? textAs(item, "DefaultPortVID", vlanOf) }),
      ...isDown && { link: "down" as const },
    };
  });
  return { nics, naming, types };
}

/** VLAN 1 is the usual name of the untagged network. */
function vlanOf(text: string): number | undefined {
  return [positiveNumber(text)].find((id) => id && id > 1 && id <= VLAN_MAX);
}

function amountOf(item: Node, what: string): number {
  return mib(text(item, "VirtualQuantity"), text(item, "AllocationUnits") || "MB", what);
}

/** @param unit "byte * 2^30", or the older "MegaBytes" */
function mib(amount: string, unit: string, what: string): number {
  const [, factors = "", prefix] =
    /^(?:bytes?((?:\*\d{1,12}(?:\^\d\d?)?){0,4})|([kmgt])(?:i?b|(?:ilo|ega|iga|era)bytes?))$/
      .exec(unit.replaceAll(" ", "").toLowerCase()) ?? refuse(`its ${what} has the unknown unit "${unit}"`);
  const bytes = prefix
    ? 1_024 ** " kmgt".indexOf(prefix)
    : factors.split("*").slice(1).map((factor) => factor.split("^"))
      .reduce((product, [base, power = 1]) => product * Number(base) ** Number(power), 1);
  return Math.ceil(count(amount, what) * bytes / 2 ** 20);
}

function nameOf(system: OvfElement): string {
  return system.children.find(({ kind }) => kind === "Name")?.text || valueOf(system, "id");
}

const labelOf = (item: Node): string =>
  text(item, "ElementName") || text(item, "Caption") || `${typeOf(item)}`;
const typeOf = (item: Node): number => Number(text(item, "ResourceType"));
const idOf = (item: Node): string => text(item, "InstanceID", "InstanceId");
