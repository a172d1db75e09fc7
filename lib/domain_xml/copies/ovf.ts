// SPDX-License-Identifier: GPL-2.0-or-later
/** The descriptor of an appliance: DMTF DSP0243, "Open Virtualization Format", with CIM's resource types. */
import { DiskDevice, Firmware } from "../../model/enums.ts";
import { allDisks, vcpus, type VmCreateOptions, type Vmdef } from "../../model/vm.ts";
import { type Content, element, printXml } from "../xml/element.ts";
import { isWindows } from "../../model/definition/os_profile.ts";

const OTHER = 1, CPU = 3, MEMORY = 4, ETHERNET = 10, CD = 15, DISK = 17, SATA = 20;
const CIM = "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2";
const STREAM_VMDK = "http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized";

/** A file in an archive that is being written. In bytes. */
export interface OvfFile {
  readonly name: string;
  readonly size: number;
  /** Only for a disk. */
  readonly capacity?: number | undefined;
}

/**
 * Writes a descriptor with devices that all products have. An optional section has virtxd's own settings.
 * @param files one for each disk that is no CD-ROM, then the others
 */
export function printOvf(def: Vmdef, files: readonly OvfFile[]): string {
  const info = (text: string) => element("Info", {}, text);
  const references = files.map(({ name, size }, at) =>
    element("File", { "ovf:id": `file${at}`, "ovf:href": name, "ovf:size": size })
  );
  const disks = files.filter(({ capacity }) => capacity).map(({ capacity }, at) =>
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
  const os = isWindows(def.os) ? "windows9_64Guest" : "otherLinux64Guest";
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
      element("VirtualHardwareSection", {}, info("Hardware"), ...hardwareOf(def, files)),
      element(
        "virtxd:SettingsSection",
        { "ovf:required": "false" },
        info("Settings for virtxd"),
        element("virtxd:VirtxdDefinition", {}, JSON.stringify(def)),
      ),
    ),
  ));
}

/** The document from which a guest reads its properties (§11.1). */
export function printEnvironment({ id, properties }: NonNullable<VmCreateOptions["environment"]>): string {
  const namespace = "http://schemas.dmtf.org/ovf/environment/1";
  return '<?xml version="1.0" encoding="UTF-8"?>\n' + printXml(element(
    "Environment",
    { "xmlns": namespace, "xmlns:oe": namespace, "oe:id": id },
    element("PlatformSection", {}, element("Kind", {}, "virtxd")),
    element(
      "PropertySection",
      {},
      properties.map(({ key, value }) => element("Property", { "oe:key": key, "oe:value": value })),
    ),
  ));
}

function hardwareOf(def: Vmdef, files: readonly OvfFile[]): readonly Content[] {
  let id = 0;
  // The schema wants the properties of an item in alphabetical order.
  const item = (properties: Record<string, string | number>, attributes = {}) => {
    const all = Object.entries({ InstanceID: ++id, ...properties }).toSorted(([a], [b]) => a < b ? -1 : 1);
    return element("Item", attributes, all.map(([name, value]) => element(`rasd:${name}`, {}, value)));
  };
  const controller = item({ ElementName: "SATA", ResourceType: SATA, ResourceSubType: "AHCI" });
  const optional = { "ovf:required": "false" };
  const config = (key: string, value: string) =>
    element("vmw:Config", { ...optional, "vmw:key": key, "vmw:value": value });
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
    files.flatMap(({ name }, at) =>
      !name.endsWith(".iso") ? [] : item({
        ElementName: name,
        ResourceType: CD,
        Parent: 1,
        AddressOnParent: at,
        HostResource: `ovf:/file/file${at}`,
      })
    ),
    def.nets.map(({ name, mac }, at) =>
      item({
        ...mac && { Address: mac },
        ElementName: `Interface ${at}`,
        ResourceType: ETHERNET,
        ResourceSubType: "E1000",
        Connection: name,
      })
    ),
    def.tpm
      ? item({ ElementName: "TPM", ResourceType: OTHER, ResourceSubType: "vmware.vtpm" }, optional)
      : undefined,
    def.firmware === Firmware.uefi ? config("firmware", "efi") : undefined,
    def.secure_boot ? config("bootOptions.efiSecureBootEnabled", "true") : undefined,
  ];
}
