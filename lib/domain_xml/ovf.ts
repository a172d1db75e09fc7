// SPDX-License-Identifier: GPL-2.0-or-later
/** The descriptor of an appliance: DMTF DSP0243, "Open Virtualization Format", with CIM's resource types. */
import { DiskBus, DiskDevice, Firmware } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { allDisks, vcpus, type Vmdef } from "../model/vm.ts";
import {
  attribute,
  type Content,
  element,
  integer,
  printXml,
  trimmedText,
  type XmlElement,
} from "./element.ts";
import { ifReadable } from "./if_readable.ts";
import { readXml } from "./read.ts";
import { markupOf } from "./scan.ts";

const CPU = 3, MEMORY = 4, ETHERNET = 10, DISK = 17, SATA = 20;
/** Far more devices than any VM has. */
const ITEMS_MAX = 256;
const CIM = "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2";
const STREAM_VMDK = "http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized";

/** What a descriptor says of its machine. */
export interface Appliance {
  readonly name: string;
  readonly cpus: number;
  readonly memoryMiB: number;
  readonly firmware: Firmware;
  readonly isWindows: boolean;
  /** Each with the name of its file in the archive, or undefined if it is empty. */
  readonly disks: readonly { readonly file: string | undefined; readonly bus: DiskBus }[];
  /** What its interfaces were connected to. An archive must not choose its networks here. */
  readonly networks: readonly string[];
}

/**
 * Reads a descriptor of VMware, VirtualBox or virtxd. Guests from elsewhere may lack the drivers for virtio,
 * so their disks are on SATA.
 * @throws VirtxError invalid
 */
export function readOvf(xml: string): Appliance {
  const envelope = ifReadable(() =>
    readXml(xml, /<((?:\w+:)?Envelope)\b/.exec(markupOf(xml))?.[1] ?? "Envelope")
  );
  const all = (name: string, root = envelope) => root === undefined ? [] : [...descendants(root, name)];
  const [system, other] = all("VirtualSystem");
  if (system === undefined || other !== undefined) {
    throw new VirtxError("invalid", "its descriptor is not that of exactly one VM");
  }
  const text = (item: XmlElement | undefined, name: string) => item ? trimmedText(all(name, item)[0]) : "";
  const [hardware] = all("VirtualHardwareSection", system);
  const items = ["Item", "StorageItem", "EthernetPortItem"].flatMap((name) =>
    hardware ? all(name, hardware) : []
  );
  if (items.length > ITEMS_MAX) throw new VirtxError("invalid", "its VM has too many devices");
  const ofType = (type: number) => items.filter((item) => integer(text(item, "ResourceType")) === type);
  const [memory] = ofType(MEMORY), [os] = all("OperatingSystemSection", system);
  const isUefi =
    all("Config", system).some((one) =>
      valueOf(one, "key") === "firmware" && valueOf(one, "value") === "efi"
    ) ||
    all("Firmware", system).some((one) => valueOf(one, "type")?.startsWith("EFI"));
  const pairs = (name: string, key: string, value: string) =>
    new Map(all(name).map((one) => [valueOf(one, key), valueOf(one, value)]));
  const [references, files] = [pairs("Disk", "diskId", "fileRef"), pairs("File", "id", "href")];
  const fileOf = (item: XmlElement) => {
    const reference = references.get(text(item, "HostResource").split("/").at(-1));
    return reference && files.get(reference);
  };
  return {
    name: text(system, "Name") || (valueOf(system, "id") ?? ""),
    cpus: integer(text(ofType(CPU)[0], "VirtualQuantity")) ?? 1,
    memoryMiB: Math.ceil(
      (integer(text(memory, "VirtualQuantity")) ?? 0) * unitMiB(text(memory, "AllocationUnits")),
    ),
    firmware: isUefi ? Firmware.uefi : Firmware.bios,
    isWindows: /(?<!dar)win/i.test(`${valueOf(os, "osType")} ${text(os, "Description")}`),
    disks: ofType(DISK).map((item) => ({
      file: fileOf(item),
      bus: busOf(item),
    })),
    networks: ofType(ETHERNET).map((item) => text(item, "Connection")),
  };
}

/** A disk in an archive that is being written. In bytes. */
export interface OvfFile {
  readonly name: string;
  readonly size: number;
  readonly capacity: number;
}

/**
 * Writes a descriptor with devices that all products have. An attribute of virtxd's own tells a disk's bus.
 * @param files one for each disk that is no CD-ROM
 */
export function printOvf(def: Vmdef, files: readonly OvfFile[]): string {
  const info = (text: string) => element("Info", {}, text);
  const references = files.map(({ name, size }, at) =>
    element("File", { "ovf:id": `file${at}`, "ovf:href": name, "ovf:size": size })
  );
  const disks = files.map(({ capacity }, at) =>
    element("Disk", {
      "ovf:diskId": `disk${at}`,
      "ovf:fileRef": `file${at}`,
      "ovf:capacity": capacity,
      "ovf:format": STREAM_VMDK,
    })
  );
  const networks = [...new Set(def.nets.map(({ name }) => name))].map((name) =>
    element("Network", { "ovf:name": name })
  );
  const os = def.os === "windows" ? "windows9_64Guest" : "otherLinux64Guest";
  return '<?xml version="1.0" encoding="UTF-8"?>\n' + printXml(element(
    "Envelope",
    {
      "xmlns": "http://schemas.dmtf.org/ovf/envelope/1",
      "xmlns:ovf": "http://schemas.dmtf.org/ovf/envelope/1",
      "xmlns:rasd": `${CIM}/CIM_ResourceAllocationSettingData`,
      "xmlns:vmw": "http://www.vmware.com/schema/ovf",
      "xmlns:virtxd": "urn:virtxd:ovf",
    },
    element("References", {}, references),
    element("DiskSection", {}, info("Disks"), disks),
    element("NetworkSection", {}, info("Networks"), networks),
    element(
      "VirtualSystem",
      { "ovf:id": def.name },
      info("A VM of virtxd"),
      element("Name", {}, def.name),
      element("OperatingSystemSection", { "ovf:id": 1, "vmw:osType": os }, info("Operating system")),
      element("VirtualHardwareSection", {}, info("Hardware"), ...hardwareOf(def)),
    ),
  ));
}

function hardwareOf(def: Vmdef): readonly Content[] {
  let id = 0;
  // The schema wants the properties of an item in alphabetical order.
  const item = (properties: Record<string, string | number>, attributes = {}) => {
    const all = Object.entries({ InstanceID: ++id, ...properties }).toSorted(([a], [b]) => a < b ? -1 : 1);
    return element("Item", attributes, all.map(([name, value]) => element(`rasd:${name}`, {}, value)));
  };
  const controller = item({ ElementName: "SATA", ResourceType: SATA, ResourceSubType: "AHCI" });
  const firmware = { "ovf:required": "false", "vmw:key": "firmware", "vmw:value": "efi" };
  return [
    controller,
    item({ ElementName: "CPUs", ResourceType: CPU, VirtualQuantity: def.cpudef.online ?? vcpus(def.cpudef) }),
    item({
      ElementName: "Memory",
      ResourceType: MEMORY,
      AllocationUnits: "byte * 2^20",
      VirtualQuantity: def.memory.total,
    }),
    allDisks(def).filter(({ device }) => device !== DiskDevice.cdrom).map(({ bus }, at) =>
      item(
        {
          ElementName: `Disk ${at}`,
          ResourceType: DISK,
          Parent: 1,
          AddressOnParent: at,
          HostResource: `ovf:/disk/disk${at}`,
        },
        { "virtxd:bus": bus },
      )
    ),
    def.nets.map(({ name }, at) =>
      item({
        ElementName: `Interface ${at}`,
        ResourceType: ETHERNET,
        ResourceSubType: "E1000",
        Connection: name,
      })
    ),
    def.firmware === Firmware.uefi ? element("vmw:Config", firmware) : undefined,
  ];
}

/** Products differ in their prefixes, so only local names count. */
function* descendants(root: XmlElement, local: string): Generator<XmlElement> {
  for (const inner of root.children) {
    if (localName(inner.name) === local) yield inner;
    else yield* descendants(inner, local);
  }
}

function valueOf(of: XmlElement | undefined, local: string): string | undefined {
  return [...of?.attributes ?? []].find(([name]) => localName(name) === local)?.[1];
}

function localName(name: string): string {
  return name.slice(name.indexOf(":") + 1);
}

function busOf(item: XmlElement): DiskBus {
  return Object.values(DiskBus).find((bus) => bus === integer(attribute(item, "virtxd:bus"))) ?? DiskBus.sata;
}

/** "byte * 2^30", or the older "MegaBytes". */
function unitMiB(unit: string): number {
  const power = /^byte *\* *2\^(\d\d)$/.exec(unit)?.[1] ??
    { b: 0, k: 10, g: 30 }[unit.charAt(0).toLowerCase()] ?? 20;
  return 2 ** (Number(power) - 20);
}
