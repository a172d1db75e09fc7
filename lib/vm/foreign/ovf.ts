// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads OVF descriptors (DMTF DSP0243), with the extensions of VMware, VirtualBox and virtxd. */
import { trimmedText, type XmlElement } from "../../domain_xml/xml/element.ts";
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
  byAddress,
  count,
  type ForeignDisk,
  type ForeignVm,
  guestSystem,
  nic,
  topology,
} from "./foreign_vm.ts";
import { withOwnSettings } from "./own_export.ts";

/** CIM's resource types. */
const CPU = 3, MEMORY = 4, ETHERNET = 10, FLOPPY = 14, CDS = [15, 16], DISKS = [17, 31];
/** Disk controllers and graphics, which are replaced by ours. */
const REPLACED = [5, 6, 20, 24];
const ITEMS_MAX = 2_048;

type Node = XmlElement | undefined;

/** @throws VirtxError invalid */
export function readOvf(xml: string, choice: OvaChoice = {}): ForeignVm {
  const envelope = parse(xml), system = chooseSystem(envelope, choice.vm);
  const { size, notes } = chooseSize(envelope, choice.size);
  const [hardware] = all(system, "VirtualHardwareSection"), items = itemsOf(hardware, size);
  const ofType = (...types: number[]) => items.filter((item) => types.includes(typeOf(item)));
  const config = (key: string) =>
    valueOf(all(hardware, "Config", "ExtraConfig").find((one) => valueOf(one, "key") === key), "value");
  // VirtualBox also lists the hardware of its snapshots.
  const vbox = all(system, "Machine")[0]?.children.find(({ name }) => name === "Hardware");
  const [cpu] = ofType(CPU), [memory] = ofType(MEMORY), [os] = all(system, "OperatingSystemSection");
  if (!memory) notes.push("it declares no memory, and gets 1 GiB unless you pass --memory");
  const isUefi = /^efi/i.test(config("firmware") || valueOf(all(system, "Firmware")[0], "type"));
  const known = [CPU, MEMORY, ETHERNET, ...CDS, ...DISKS, ...REPLACED];
  const dropped = items.filter((item) =>
    !known.includes(typeOf(item)) && !/vtpm|vmci/.test(text(item, "ResourceSubType")) &&
    (typeOf(item) !== FLOPPY || text(item, "HostResource"))
  ).map((item) => `device "${text(item, "ElementName") || text(item, "Caption") || typeOf(item)}"`);
  if ([cpu, memory].some((item) => all(item, "Reservation", "Limit").some((one) => +trimmedText(one) > 0))) {
    dropped.push("CPU or memory reservations and limits");
  }
  const keys = all(hardware, "ExtraConfig").map((one) => valueOf(one, "key"));
  if (keys.some((key) => /^guestinfo\./i.test(key))) dropped.push("guestinfo variables");
  const properties = propertiesOf(envelope, system, size);
  const iso = /\biso\b/i.test(valueOf(hardware, "transport"));
  return withOwnSettings(text(system, "VirtxdDefinition"), choice, {
    def: {
      name: nameOf(system),
      description: text(system, "Annotation"),
      cpudef: topology(
        count(text(cpu, "VirtualQuantity") || "1", "CPU count"),
        Number(text(cpu, "CoresPerSocket")),
      ),
      memory: {
        total: memory ? amountOf(memory, "memory") : 1_024,
      },
      firmware: isUefi ? Firmware.uefi : Firmware.bios,
      secure_boot: isUefi && /true/i.test(
        config("bootOptions.efiSecureBootEnabled") || config("uefi.secureBoot.enabled"),
      ),
      tpm: items.some((item) => text(item, "ResourceSubType") === "vmware.vtpm") ||
        valueOf(all(vbox, "TrustedPlatformModule")[0], "type").startsWith("v"),
      os: guestSystem(`${valueOf(os, "osType")} ${text(os, "Description")} ${text(os, "OSType")}`),
    },
    disks: disksOf(envelope, inBootOrder(system, items), size, dropped),
    nics: nicsOf(ofType(ETHERNET), vbox),
    dropped,
    notes,
    environment: properties.length > 0 ? { id: valueOf(system, "id"), iso, properties } : undefined,
    hasVariables: all(envelope, "File").some((file) => valueOf(file, "href") === EXPORTED_VARIABLES),
  });
}

/** The JSON of the definition in an export of virtxd. Empty for other descriptors. */
export function ownDefinition(xml: string): string {
  return text(parse(xml), "VirtxdDefinition");
}

/** A VM's properties, and those of the collections around it, to which its values may refer (§9.5). */
function propertiesOf(envelope: XmlElement, system: XmlElement, size: string): OvfProperty[] {
  const found = new Map<string, OvfProperty>();
  const leadsThere = (node: XmlElement) => node === system || all(node, "VirtualSystem").includes(system);
  for (let at: Node = envelope; at; at = at.children.find(leadsThere)) {
    for (const section of at.children.filter((inner) => kindOf(inner) === "ProductSection")) {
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

function parse(xml: string): XmlElement {
  try {
    return readXml(xml, /<((?:[\w.-]+:)?Envelope)\b/.exec(markupOf(xml))?.[1] ?? "Envelope");
  } catch (error) {
    refuse(`its descriptor is not valid OVF: ${errorMessage(error)}`);
  }
}

function chooseSystem(envelope: XmlElement, wanted: string | undefined): XmlElement {
  const systems = all(envelope, "VirtualSystem"), ids = systems.map((one) => `"${valueOf(one, "id")}"`);
  const [system, other] = systems.filter((one) =>
    !wanted || [valueOf(one, "id"), nameOf(one)].includes(wanted)
  );
  if (system && !other) return system;
  refuse(ids.length > 0 ? `choose one of its VMs with --vm: ${ids.join(", ")}` : "its descriptor has no VM");
}

function chooseSize(envelope: XmlElement, wanted: string | undefined): { size: string; notes: string[] } {
  const sizes = all(all(envelope, "DeploymentOptionSection")[0], "Configuration");
  const ids = sizes.map((one) => valueOf(one, "id")), listed = ids.join(", ") || "none";
  if (wanted && !ids.includes(wanted)) refuse(`it has no deployment size "${wanted}"; it has ${listed}`);
  const size = wanted ||
    valueOf(sizes.find((one) => /true|1/.test(valueOf(one, "default"))) ?? sizes[0], "id");
  return {
    size,
    notes: ids.length > 1 && !wanted ? [`deployment size "${size}"; --size takes ${listed}`] : [],
  };
}

function appliesTo(size: string, node: Node): boolean {
  const sizes = valueOf(node, "configuration");
  return !size || !sizes || sizes === size || sizes.split(/\s+/).includes(size);
}

/** Items with the same InstanceID are combined, and the later one wins (§9.8). */
function itemsOf(hardware: Node, size: string): XmlElement[] {
  const listed = all(hardware, "Item", "StorageItem", "EthernetPortItem"),
    items = new Map<string, XmlElement>();
  if (listed.length > ITEMS_MAX) refuse("its VM has too many devices");
  for (const [index, item] of listed.entries()) {
    if (!appliesTo(size, item) || /min|max/.test(valueOf(item, "bound"))) continue;
    const id = idOf(item), earlier = items.get(id);
    // Some products reuse an ID for another device.
    const isSame = earlier && valueOf(item, "configuration") && [0, typeOf(earlier)].includes(typeOf(item));
    if (isSame) items.set(id, { ...item, children: [...item.children, ...earlier.children] });
    else items.set(earlier || !id ? `#${index}` : id, item);
  }
  return [...items.values()];
}

/** Disks and CDs: VMware's boot devices, then by controller and unit. Kinds of controller stay in order. */
function inBootOrder(system: XmlElement, items: readonly XmlElement[]): XmlElement[] {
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

function disksOf(envelope: Node, drives: readonly Node[], size: string, dropped: string[]): ForeignDisk[] {
  const index = (name: string, key: string) =>
    new Map(all(envelope, name).map((one) => [valueOf(one, key), one]));
  const [files, disks, properties] = [index("File", "id"), index("Disk", "diskId"), index("Property", "key")];
  const hrefOf = (id: string) =>
    valueOf(files.get(id), "href") || refuse(`its descriptor lacks the file "${id}"`);
  const expand = (whole: string, key: string) => defaultOf(properties.get(key), size) || whole;
  return drives.flatMap((item): ForeignDisk[] => {
    const resource = text(item, "HostResource"), id = resource.replace(/^(ovf:)?\/*(disk|file)\//, "");
    const disk = resource.includes("file/") ? undefined : disks.get(id), ref = valueOf(disk, "fileRef");
    if (CDS.includes(typeOf(item))) {
      if (files.has(ref || id)) return [{ file: hrefOf(ref || id), device: DiskDevice.cdrom }];
      if (resource) dropped.push(`CD "${resource}"`);
      return [];
    }
    if (!resource) {
      if (text(item, "VirtualQuantity")) return [{ size: amountOf(item, "disk size") }];
      dropped.push(`disk "${text(item, "ElementName")}", which has neither file nor size`);
      return [];
    }
    if (!disk) {
      return files.has(id) ? [{ file: hrefOf(id) }] : refuse(`its descriptor lacks the disk "${id}"`);
    }
    if (valueOf(disk, "parentRef")) refuse(`disk "${id}" only has the changes to another disk`);
    const capacity = valueOf(disk, "capacity").replace(/^\$\{(.+)\}$/, expand) || (ref && "0");
    return [{
      file: ref ? hrefOf(ref) : undefined,
      size: mib(capacity, valueOf(disk, "capacityAllocationUnits") || "byte", `capacity of disk "${id}"`),
      bus: Object.values(DiskBus).find((bus) => `${bus}` === valueOf(item, "bus")) ?? DiskBus.sata,
    }];
  });
}

function nicsOf(items: readonly XmlElement[], vbox: Node): ImportedNic[] {
  const adapters = all(vbox, "Adapter").filter((one) => valueOf(one, "enabled") === "true");
  const unit = (item: Node) => Number(text(item, "AddressOnParent"));
  return items.toSorted((a, b) => unit(a) - unit(b)).map((item, at) =>
    nic(
      text(item, "Connection"),
      valueOf(adapters[at], "type") || text(item, "ResourceSubType"),
      text(item, "Address") || valueOf(adapters[at], "MACAddress"),
    )
  );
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

/** The outermost descendants with these local names. */
function all(root: Node, ...names: readonly string[]): XmlElement[] {
  return root?.children.flatMap((inner) => names.includes(kindOf(inner)) ? [inner] : all(inner, ...names)) ??
    [];
}

/** OVF 0.9 names sections by their xsi:type. */
function kindOf(node: XmlElement): string {
  const name = localName(node.name), isTyped = name === "Section" || name === "Content";
  return isTyped ? localName(valueOf(node, "type")).replace(/_Type$/, "") : name;
}

function text(root: Node, ...names: readonly string[]): string {
  return trimmedText(all(root, ...names)[0]);
}

function valueOf(node: Node, local: string): string {
  return [...node?.attributes ?? []].find(([name]) => localName(name) === local)?.[1].trim() ?? "";
}

function nameOf(system: XmlElement): string {
  return trimmedText(system.children.find(({ name }) => localName(name) === "Name")) || valueOf(system, "id");
}

const localName = (name: string): string => name.slice(name.indexOf(":") + 1);
const typeOf = (item: Node): number => Number(text(item, "ResourceType"));
const idOf = (item: Node): string => text(item, "InstanceID", "InstanceId");
