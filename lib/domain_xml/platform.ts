// SPDX-License-Identifier: GPL-2.0-or-later
import { normalize } from "node:path/posix";
import { inNetworkPool } from "../model/storage/disk_ref.ts";
import { attribute, child, children, descend, trimmedText, type XmlElement } from "./xml/element.ts";
import { migrationBlockers } from "./migration_blockers.ts";
import { type HostObject, hostObjects } from "./host_objects.ts";
import { isOwnIscsiDisk } from "./devices/iscsi.ts";
import { isPlaceholder, mappingOf } from "./mappings.ts";
import { sourcePath } from "./parse_devices.ts";
import { readXml } from "./xml/read.ts";
import type { PoolVolume } from "./writable_disks.ts";
import { isBelow, SHARED_ROOT } from "../model/paths.ts";
import { unknownFiles } from "./unknown_files.ts";
import { markupOf } from "./xml/scan.ts";

/** The parts of a domain's XML that decide on which hosts it can run. */
export interface Platform {
  readonly arch: string;
  /** kvm, qemu, test. */
  readonly domainType: string;
  /** The versioned name that libvirt fills in: pc-i440fx-7.2. Empty if there is none. */
  readonly machine: string;
  /** Its path. Empty if there is none. */
  readonly emulator: string;
  /** custom, host-model, host-passthrough or maximum. Empty for QEMU's default processor. */
  readonly cpuMode: string;
  /** The whole `<cpu>` element as written. Empty if there is none. */
  readonly cpu: string;
  /** libvirt's name, which is unique on a host. For VMs that virtxd created it is the UUID. */
  readonly name: string;
  /** What libvirt must have on each host that runs it: secrets, network filters and storage pools. */
  readonly objects: readonly HostObject[];
  /** Network disks of other tools (RBD, iSCSI, NBD, …), by their paths in the model: "rbd:pool/image". */
  readonly networkDisks: readonly string[];
  /** Its disks that are volumes of libvirt's storage pools, by their paths in the model: "pool:volume". */
  readonly volumes: ReadonlyMap<string, PoolVolume>;
  /** What ties the VM to its host, in words. */
  readonly bound: readonly string[];
  /** What ties the VM to its host while it runs, in words. */
  readonly unmovable: readonly string[];
  /** What exists only on its host while the VM is off, in words. */
  readonly local: readonly string[];
}

/**
 * Reads domain XML that libvirt printed.
 * @throws VirtxError `internal` if it is not well-formed or not a `<domain>`
 */
export function parsePlatform(xml: string): Platform {
  const domain = readXml(xml, "domain", "kept");
  const type = descend(domain, "os", "type");
  return {
    arch: attribute(type, "arch") ?? "",
    domainType: attribute(domain, "type") ?? "",
    machine: attribute(type, "machine") ?? "",
    emulator: trimmedText(descend(domain, "devices", "emulator")),
    cpuMode: attribute(child(domain, "cpu"), "mode") ?? (child(domain, "cpu") ? "custom" : ""),
    cpu: cpuElementOf(xml),
    name: trimmedText(child(domain, "name")),
    objects: hostObjects(child(domain, "devices")),
    networkDisks: children(child(domain, "devices"), "disk")
      .filter((disk) => attribute(disk, "type") === "network" && !isOwnIscsiDisk(disk)).map(sourcePath)
      .filter((path) => !inNetworkPool(path)),
    volumes: poolVolumes(child(domain, "devices")),
    bound: boundParts(domain),
    unmovable: [
      ...unmovableDevices(child(domain, "devices")),
      ...unmovableVarstore(descend(domain, "os", "varstore")),
      ...migrationBlockers(domain).map((part) => `${part}; stop the VM and migrate it cold`),
    ],
    local: localState(child(domain, "devices")),
  };
}

/** The prototype gives such a channel to each VM that it creates. */
const VDAGENT =
  "a qemu-vdagent channel, which prevents live migration; stop the VM and migrate it cold, or remove the channel " +
  "while it is off (virsh edit)";

function poolVolumes(devices: XmlElement | undefined): ReadonlyMap<string, PoolVolume> {
  return new Map(
    children(devices, "disk").flatMap((disk): readonly [string, PoolVolume][] => {
      const source = child(disk, "source");
      const [pool, volume] = [attribute(source, "pool"), attribute(source, "volume")];
      return pool === undefined || volume === undefined ? [] : [[sourcePath(disk), { pool, volume }]];
    }),
  );
}

/** Types of interfaces and of input devices that are devices of the host. */
const HOST_CARDS = ["hostdev", "vdpa"], HOST_INPUTS = ["evdev", "passthrough"];

/** Devices and directories of the host, and files that are not on shared storage. */
function boundParts(domain: XmlElement): readonly string[] {
  const devices = child(domain, "devices");
  const files = [
    ...["kernel", "initrd", "dtb"].map((name) => descend(domain, "os", name)),
    ...children(descend(domain, "os", "acpi"), "table"),
    // Persistent memory (nvdimm, virtio-pmem) holds data, like a disk.
    ...children(devices, "memory").map((memory) => descend(memory, "source", "path")),
  ].map(trimmedText);
  return [
    ...unmapped(devices, "hostdev").map((device) =>
      `a device of this host (${attribute(device, "type") ?? "hostdev"}); remove it first`
    ),
    ...children(devices, "interface").filter((entry) => HOST_CARDS.includes(attribute(entry, "type") ?? ""))
      .map(() => "a physical NIC of this host; replace it with a NIC on a bridge first"),
    ...children(devices, "input").filter((entry) => HOST_INPUTS.includes(attribute(entry, "type") ?? ""))
      .map(() => "an input device of this host; remove it first"),
    ...hostInterfaces(devices).map((device) =>
      `a NIC on this host's device ${device} (macvtap); put it on a bridge first`
    ),
    ...unmapped(devices, "filesystem").map((entry) => attribute(child(entry, "source"), "dir") ?? "")
      .filter((directory) => !isBelow(directory, SHARED_ROOT))
      .map((directory) => `the directory "${directory}" of this host; remove it first`),
    ...children(devices, "tpm").filter((tpm) => attribute(child(tpm, "backend"), "type") === "passthrough")
      .map(() => "this host's TPM; remove it first"),
    ...files.filter((path) => path !== "" && !isBelow(path, SHARED_ROOT)).map((path) =>
      `the file ${path} of this host; put it below ${SHARED_ROOT} first`
    ),
    ...unknownFileTies(domain),
  ];
}

/** The files of this host that unknown elements name, in words. Other hosts see those on shared storage. */
export function unknownFileTies(domain: XmlElement): readonly string[] {
  return unknownFiles(domain).filter(({ path }) => !isBelow(normalize(path), SHARED_ROOT)).map((
    { element, path },
  ) =>
    `the file ${path} of this host in <${element}>, which virtxd cannot take along; ` +
    `put the file below ${SHARED_ROOT} or remove the element first (virsh edit)`
  );
}

/** The guest's memory has the variables, but the target's libvirt needs a file to start with. */
function unmovableVarstore(varstore: XmlElement | undefined): readonly string[] {
  const path = attribute(varstore, "path");
  if (path === undefined || isBelow(path, SHARED_ROOT) || attribute(varstore, "template")) return [];
  return [`UEFI variables in ${path} of this host, without a template; stop the VM and migrate it cold`];
}

/** The devices of a kind that other tools have added. Other hosts may have the same mappings. */
function unmapped(devices: XmlElement | undefined, kind: string): readonly XmlElement[] {
  const isGuest = !devices?.children.some(isPlaceholder);
  return children(devices, kind).filter((one) =>
    isGuest ? mappingOf(one) === undefined : !isPlaceholder(one)
  );
}

/** The devices of the host that interfaces use directly (macvtap), without a network. */
function hostInterfaces(devices: XmlElement | undefined): readonly string[] {
  return children(devices, "interface").filter((entry) => attribute(entry, "type") === "direct")
    .map((entry) => child(entry, "source")).filter((source) => attribute(source, "network") === undefined)
    .map((source) => attribute(source, "dev") ?? "");
}

/** TPM state at a custom path only moves with a running guest. */
function localState(devices: XmlElement | undefined): readonly string[] {
  return children(devices, "tpm").filter((tpm) =>
    attribute(child(tpm, "backend"), "type") === "emulator" && descend(tpm, "backend", "source")
  )
    .map(() => "a TPM whose state is at a custom path; start the VM and migrate it live");
}

/**
 * What QEMU cannot migrate: qemu-vdagent (before QEMU 10.1), shared directories, and a disk that is being
 * copied.
 */
function unmovableDevices(devices: XmlElement | undefined): readonly string[] {
  const agents = children(devices, "channel").filter((channel) =>
    attribute(channel, "type") === "qemu-vdagent"
  );
  const copied = children(devices, "disk").filter((disk) => child(disk, "mirror") !== undefined);
  return [
    ...(devices?.children ?? []).flatMap((device) => mappingOf(device) ?? []).map((name) =>
      `the mapping "${name}"; stop the VM and migrate it cold`
    ),
    ...unmapped(devices, "filesystem").map(() =>
      "a directory that it shares with the host; stop the VM and migrate it cold, or remove the directory while it is off"
    ),
    ...copied.map((disk) => {
      const target = attribute(child(disk, "target"), "dev");
      return `disk ${target} is being copied; end that first (virsh blockjob … ${target})`;
    }),
    ...agents.map(() => VDAGENT),
  ];
}

/**
 * Relies on libvirt's indentation, so that a deeper element, such as one in metadata, is not mistaken for it.
 */
function cpuElementOf(xml: string): string {
  return /\n {2}(<cpu(?: [^>\n]*)?\/>|<cpu(?: [^>\n]*)?>[^]*?\n {2}<\/cpu>)/.exec(markupOf(xml))?.[1] ?? "";
}
