// SPDX-License-Identifier: GPL-2.0-or-later
import { Firmware } from "../model/enums.ts";
import type { Operation } from "../model/operation.ts";
import { type Cpudef, type Disk, vcpus, type Vmdef } from "../model/vm.ts";
import { given } from "../std/given.ts";
import { readNetworkBoot } from "./boot_order.ts";
import { CPU_MODES, FALLBACK_CPU_MODE } from "./build_cpu.ts";
import { readCloudInit } from "./cloud_init.ts";
import { attribute, child, children, descend, integer, trimmedText, type XmlElement } from "./xml/element.ts";
import { readPolicy } from "./error_policy.ts";
import { readGuestSystem } from "./guest_system.ts";
import { readHardware } from "./hardware.ts";
import { readIdentities } from "./identities.ts";
import { ifReadable } from "./xml/if_readable.ts";
import { readNics } from "./managed_nics.ts";
import { readMaxMemory } from "./max_memory.ts";
import { memoryMiB } from "./memory_size.ts";
import { DEVICES_NAMESPACE, type KnownDevice, readMetadata } from "./metadata.ts";
import { readOnlineCpus } from "./online_cpus.ts";
import { diskElements, NO_DISK, parseDisks } from "./parse_devices.ts";
import { readXml } from "./xml/read.ts";
import { type Parts, readParts } from "./xml/read_parts.ts";
import { readDescription } from "./settings.ts";
import { summarise } from "./summary.ts";
import { withThreadSetting } from "./threadless.ts";
import { hasSecureBoot, hasTpm } from "./trusted_boot.ts";
import { withTuning } from "./tuning.ts";
import { readWatchdog } from "./watchdog.ts";

/** The content of a domain's XML. */
export interface ParsedDomain {
  readonly uuid: string;
  /** Disk sizes are 0, because the XML does not contain them. */
  readonly def: Vmdef;
  /** The last operation of each kind, in the XML's order. */
  readonly operations: readonly Operation[];
}

/**
 * Reads the XML of any domain: inactive, live or migratable, created by virtxd or not. The result includes
 * what libvirt chose (MAC addresses, genid). It never fails because of something that the model cannot
 * describe; that is mapped to the closest match. Live XML has a concrete CPU instead of host-model, so read
 * the inactive XML to get a definition.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function parseDomainXml(xml: string): ParsedDomain {
  return parseDomain(readXml(xml, "domain", "kept"));
}

/** The same for a `<domain>` that has been read. */
export function parseDomain(domain: XmlElement): ParsedDomain {
  const devices = child(domain, "devices");
  const metadata = readMetadata(domain);
  const identities = readIdentities(domain);
  const identified = <Device>(all: readonly Device[], nodes: readonly XmlElement[]): Device[] =>
    all.map((device, at) => ({ ...nodes[at] && identities.get(nodes[at]), ...device }));
  const [osdisk = NO_DISK, ...disks] = identified(parseDisks(devices), diskElements(devices?.children ?? []));
  const policy = readPolicy(domain), watchdog = readWatchdog(devices);
  const { uuid, name, vlanid, custom, vcpus } = summarise(domain, metadata);
  return {
    uuid,
    def: withTuning({
      name,
      cpudef: {
        ...parseCpu(child(domain, "cpu"), vcpus, attribute(metadata.asked, "cpu")),
        ...given({ online: readOnlineCpus(domain) }),
      },
      memory: {
        total: memoryMiB(child(domain, "memory")),
        hp: descend(domain, "memoryBacking", "hugepages") !== undefined,
        ...given({ max: readMaxMemory(domain) }),
      },
      numa: { placement: attribute(descend(domain, "numatune", "memory"), "placement") === "auto" },
      osdisk: withThreadSetting(osdisk, domain),
      disks: disks.map((disk) => withThreadSetting(disk, domain)),
      nets: identified(readNics(domain, vlanid), children(devices, "interface")),
      vlanid,
      firmware: parseFirmware(child(domain, "os")),
      genid: parseGenid(child(domain, "genid")) ?? attribute(metadata.asked, "genid") ?? "",
      ...(policy && { on_io_error: policy }),
      ...(watchdog && { watchdog }),
      ...given({
        os: readGuestSystem(domain),
        description: readDescription(domain),
        tpm: hasTpm(devices) || undefined,
        secure_boot: hasSecureBoot(child(domain, "os")) || undefined,
        network_boot: readNetworkBoot(devices),
        cloud_init: readCloudInit(domain),
      }),
      ...readHardware(domain),
      custom,
    }, domain),
    operations: metadata.operations,
  };
}

const DISK_PARTS: Parts = new Map([[
  "devices",
  new Map<string, Parts>([["disk", "all"], ["controller", "all"]]),
]]);

/**
 * Only the disks, the OS disk first and without identities. It is several times faster than
 * {@link parseDomainXml}.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function parseAllDisks(xml: string): readonly Disk[] {
  // Only the slower reader accepts unknown entities.
  const domain = ifReadable(() => readParts(xml, "domain", DISK_PARTS)) ?? readXml(xml, "domain", "kept");
  return parseDisks(child(domain, "devices"));
}

/** Only the operations. Empty if the definition cannot be read. */
export function operationsOf(xml: string): readonly Operation[] {
  return ifReadable(() => parseDomainXml(xml).operations) ?? [];
}

/** Only the block devices that the VM is known to have had. Throws as {@link parseDomainXml}. */
export function knownDevicesOf(xml: string): readonly KnownDevice[] {
  return xml.includes(DEVICES_NAMESPACE) ? readMetadata(readXml(xml, "domain", "kept")).devices : [];
}

/** libvirt has not filled in an empty `<genid>` yet. */
function parseGenid(genid: XmlElement | undefined): string | undefined {
  return genid && (trimmedText(genid).toLowerCase() || "auto");
}

/**
 * Reads the CPU. If the topology is missing or does not account for all virtual CPUs, each of them counts as
 * a socket. So the product always equals the guest's number of CPUs.
 */
function parseCpu(cpu: XmlElement | undefined, total: number, asked: string | undefined): Cpudef {
  const mode = attribute(cpu, "mode") ?? "";
  const written = CPU_MODES.includes(mode) ? mode : trimmedText(child(cpu, "model"));
  const model = written === FALLBACK_CPU_MODE && asked !== undefined ? asked : written;
  const nodes = Math.max(1, children(child(cpu, "numa"), "cell").length);
  const topology = child(cpu, "topology");
  const count = (name: string) => integer(attribute(topology, name)) ?? 1;
  const sockets = count("sockets") * count("dies") * count("clusters") / nodes;
  const told: Cpudef = { model, nodes, sockets, cores: count("cores"), threads: count("threads") };
  if (topology !== undefined && Number.isInteger(sockets) && vcpus(told) === total) return told;
  return { model, nodes: 1, sockets: total, cores: 1, threads: 1 };
}

/**
 * libvirt omits the firmware attribute from migratable XML. There a pflash loader or variables indicate UEFI,
 * and `<bios>` indicates BIOS (domain-xml.md). Of a ROM, only its name tells. aarch64 only has UEFI.
 */
export function parseFirmware(os: XmlElement | undefined): Firmware {
  const chosen = attribute(os, "firmware");
  if (chosen !== undefined) return chosen === "efi" ? Firmware.uefi : Firmware.bios;
  const loader = child(os, "loader");
  if (attribute(loader, "type") === "pflash" || child(os, "nvram") || child(os, "varstore")) {
    return Firmware.uefi;
  }
  if (/(ovmf|edk2|efi)[^/]*$/i.test(trimmedText(loader))) return Firmware.uefi;
  if (child(os, "bios")) return Firmware.bios;
  return attribute(child(os, "type"), "arch") === "aarch64" ? Firmware.uefi : Firmware.bios;
}
