// SPDX-License-Identifier: GPL-2.0-or-later
/** What vSphere's properties say about a VM. */
import { child, descend, type XmlElement } from "../../../../domain_xml/xml/element.ts";
import { importedName } from "../../../../vm/foreign/proposal.ts";
import type { FoundVm } from "../plans/source.ts";
import { type ManagedObject, property, textAt, typeOf } from "./soap.ts";

export const DEVICES = "config.hardware.device";

export const VM_PROPERTIES: readonly string[] = [
  "name",
  "config.instanceUuid",
  "config.template",
  "config.keyId",
  "config.managedBy",
  "config.files.vmPathName",
  "config.hardware.numCPU",
  "config.hardware.memoryMB",
  DEVICES,
  "runtime.powerState",
  "runtime.connectionState",
  "runtime.faultToleranceState",
  "runtime.host",
  "guest.toolsRunningStatus",
  "guest.hostName",
  "guest.ipAddress",
  "rootSnapshot",
  "summary.storage",
];

/** What VMs refer to. */
export const SITE_PROPERTIES: Readonly<Record<string, readonly string[]>> = {
  Folder: ["name", "parent"],
  Datacenter: ["name", "parent"],
  Datastore: ["name", "parent", "summary.type", "summary.url", "info"],
  HostSystem: ["name", "datastore"],
  Network: ["name"],
};

/** Those objects by their IDs. */
export type Site = ReadonlyMap<string, ManagedObject>;

export interface Datastore {
  readonly name: string;
  /** What a .vmx file calls it below /vmfs/volumes. */
  readonly volume: string;
  readonly type: string;
  /** The inventory path of its datacenter. */
  readonly datacenter: string;
  /** SERVER:/PATH, or empty. */
  readonly nfsExport: string;
}

export interface DatastoreFile {
  readonly datastore: Datastore;
  readonly path: string;
}

export interface VsphereVm extends FoundVm {
  readonly esxi: string;
  readonly vmx: DatastoreFile;
  readonly disks: readonly DatastoreFile[];
}

/** @param server the host name or address of the vCenter */
export function describeVm(vm: ManagedObject, site: Site, server: string): VsphereVm {
  const host = site.get(property(vm, "runtime.host"));
  const fileOf = (text: string): DatastoreFile => {
    const [, name = "", path = ""] = /^\[(.*?)\] ?(.*)$/.exec(text) ?? [];
    return { datastore: datastoreOf(name, host, site), path };
  };
  const devices = devicesOf(vm);
  const drives = devices.filter((device) => typeOf(device) === "VirtualDisk");
  const disks = drives.map((drive) => fileOf(textAt(drive, "backing", "fileName")));
  const vmx = fileOf(property(vm, "config.files.vmPathName"));
  const running = property(vm, "runtime.powerState") === "poweredOn";
  const nics = devices.filter(macOf).map((device) => ({
    mac: macOf(device),
    network: networkOf(child(device, "backing"), site),
    connectsAtStart: connectsAtStart(device),
    isUp: running ? isConnected(device) : connectsAtStart(device),
  }));
  const size = Math.ceil(
    drives.reduce((sum, drive) => sum + number(textAt(drive, "capacityInKB")), 0) / 1_024,
  );
  const committed = number(textAt(vm.properties.get("summary.storage"), "committed"));
  const canShutDown = !running || property(vm, "guest.toolsRunningStatus") === "guestToolsRunning";
  const has = (type: string): boolean => devices.some((device) => typeOf(device) === type);
  return {
    esxi: property(host, "name"),
    vmx,
    disks,
    nics,
    canShutDown,
    candidate: {
      id: idOf(vm),
      name: importedName(nameOf(vm)),
      running,
      cpus: number(property(vm, "config.hardware.numCPU")),
      memory: number(property(vm, "config.hardware.memoryMB")),
      size,
      used: Math.min(size, Math.ceil(committed / 2 ** 20)),
      networks: [...new Set(nics.map(({ network }) => network))],
      datastores: [...new Set([vmx, ...disks].map(({ datastore }) => datastore.name))].filter(Boolean),
      obstacles: [...vmObstacles(vm, server), ...diskObstacles(vm, drives, disks)],
      warnings: applying([
        [!canShutDown, "VMware Tools is not running"],
        [has("VirtualPCIPassthrough"), "its PCI devices stay behind"],
      ]),
    },
  };
}

/** A VM whose files are lost has no configuration. */
export function idOf(vm: ManagedObject): string {
  return property(vm, "config.instanceUuid") || vm.id;
}

export function devicesOf(vm: ManagedObject): readonly XmlElement[] {
  return vm.properties.get(DEVICES)?.children ?? [];
}

/** Empty unless it is a NIC. */
export function macOf(device: XmlElement): string {
  return textAt(device, "macAddress").toLowerCase();
}

export function connectsAtStart(device: XmlElement): boolean {
  return textAt(device, "connectable", "startConnected") === "true";
}

export function isConnected(device: XmlElement): boolean {
  return textAt(device, "connectable", "connected") === "true";
}

function vmObstacles(vm: ManagedObject, server: string): readonly string[] {
  const connection = property(vm, "runtime.connectionState");
  const manager = textAt(vm.properties.get("config.managedBy"), "extensionKey");
  const addresses = ["guest.hostName", "guest.ipAddress"].map((name) => property(vm, name).toLowerCase());
  return applying([
    [connection !== "connected", `vSphere shows it as ${connection || "unknown"}`],
    [addresses.includes(server), "it is this vCenter; import it last, from its ESXi host"],
    [property(vm, "config.template") === "true", "it is a template; convert it to a VM"],
    [property(vm, "runtime.powerState") === "suspended", "it is suspended; resume it"],
    [vm.properties.has("config.keyId"), "it is encrypted; remove its vTPM, and decrypt it"],
    [manager !== "", `it is managed by ${manager}`],
    [
      !/^(notConfigured)?$/.test(property(vm, "runtime.faultToleranceState")),
      "it uses Fault Tolerance; turn that off",
    ],
  ]);
}

function diskObstacles(
  vm: ManagedObject,
  drives: readonly XmlElement[],
  disks: readonly DatastoreFile[],
): readonly string[] {
  const backings = drives.map((drive) => child(drive, "backing"));
  const hasSnapshots = Boolean(vm.properties.get("rootSnapshot")?.children.length);
  const isShared = backings.some((backing) => textAt(backing, "sharing") === "sharingMultiWriter") ||
    devicesOf(vm).some((device) => /^(physical|virtual)Sharing$/.test(textAt(device, "sharedBus")));
  return applying([
    [drives.length === 0, "it has no disk"],
    [hasSnapshots, "it has snapshots; delete them"],
    [
      !hasSnapshots && backings.some((backing) => child(backing, "parent")),
      "it has delta disks; consolidate them, or make a full clone",
    ],
    [
      backings.some((backing) => /RawDisk/.test(typeOf(backing))),
      "it has a raw device mapping; remove that, and attach the LUN here afterwards",
    ],
    [isShared, "it shares disks with other VMs"],
    [
      disks.some(({ datastore }) => /vsan|vvol|pmem/i.test(datastore.type)),
      "its disks are not files; move them to NFS or VMFS with Storage vMotion",
    ],
  ]);
}

function applying(findings: readonly (readonly [applies: boolean, text: string])[]): readonly string[] {
  return findings.flatMap(([applies, text]) => applies ? [text] : []);
}

function networkOf(backing: XmlElement | undefined, site: Site): string {
  const portGroup = textAt(backing, "port", "portgroupKey");
  return nameOf(site.get(portGroup)) || portGroup || textAt(backing, "deviceName") ||
    textAt(backing, "opaqueNetworkId") || "unknown";
}

/** Names of datastores repeat across datacenters, so only those of the VM's host count. */
function datastoreOf(name: string, host: ManagedObject | undefined, site: Site): Datastore {
  const found = host?.properties.get("datastore")?.children.map((one) => site.get(textAt(one)))
    .find((one) => nameOf(one) === name);
  const nas = descend(found?.properties.get("info"), "nas");
  const ancestors: ManagedObject[] = [];
  for (let at = found; at && !ancestors.includes(at); at = site.get(property(at, "parent"))) {
    ancestors.unshift(at);
  }
  return {
    name,
    volume: property(found, "summary.url").split("/").findLast(Boolean) ?? name,
    type: property(found, "summary.type"),
    datacenter: ancestors.slice(0, ancestors.findIndex(({ type }) => type === "Datacenter") + 1)
      .map((one) => property(one, "name")).join("/"),
    nfsExport: nas ? `${textAt(nas, "remoteHost")}:${textAt(nas, "remotePath")}` : "",
  };
}

/** vSphere escapes %, / and \ in names. */
function nameOf(object: ManagedObject | undefined): string {
  return property(object, "name").replace(/%(25|2f|5c)/gi, (escaped) => decodeURIComponent(escaped));
}

function number(text: string): number {
  return Number(text) || 0;
}
