// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type Capabilities,
  type DomainContext,
  type DomainType,
  machineType,
  parseCapabilities,
  parseDomainCapabilities,
  parseSysinfo,
} from "../domain_xml/mod.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { Firmware } from "../model/enums.ts";
import { ignoring } from "../model/error.ts";
import type { Hostdef } from "../model/cluster/host.ts";
import type { Libc } from "../posix/libc.ts";
import { v5 as namedUuid } from "uuid";
import type { HostCapacity } from "./figures.ts";
import { capacityOf, hostdefOf } from "./hostdef.ts";
import { parseLoadFactor, parseMaxFrequency, parseOsRelease } from "./proc.ts";

/** The configured domain type. `auto`: KVM if libvirt offers it. */
export type DomainTypeSetting = "auto" | "kvm" | "qemu";

/** The facts about this host that stay the same while libvirt runs. */
export interface LocalHost {
  readonly uuid: string;
  readonly def: Hostdef;
  readonly capacity: HostCapacity;
  readonly contexts: ReadonlyMap<Firmware, DomainContext>;
}

const MAX_FREQUENCY_FILE = "/sys/devices/system/cpu/cpu0/cpufreq/cpuinfo_max_freq";
const LOAD_FACTOR_FILE = "/etc/numa-preplace.conf";
const OS_RELEASE_FILES = ["/etc/os-release", "/usr/lib/os-release"];

/** The namespace for UUIDs of hosts that have none: those of libvirt's test driver. */
const NAMELESS_HOSTS = "5d7b6a3e-2c0f-4f53-9a55-0d8a4f1c7e21";

/** Asks libvirt and the system what this host is, and what its VMs can use. */
export async function learnLocalHost(
  hypervisor: Hypervisor,
  libc: Libc,
  setting: DomainTypeSetting,
): Promise<LocalHost> {
  const [hostname, capabilitiesXml, node, sysinfo] = await Promise.all([
    hypervisor.hostname(),
    hypervisor.capabilities(),
    hypervisor.nodeInfo(),
    hypervisor.sysinfo().then(parseSysinfo).catch(ignoring("refused")),
  ]);
  const capabilities = parseCapabilities(capabilitiesXml);
  const osRelease = OS_RELEASE_FILES.map((path) => libc.findKernelFile(path)).find((text) =>
    text !== undefined
  );
  const os = parseOsRelease(osRelease ?? "");
  const maxMhz = parseMaxFrequency(libc.findKernelFile(MAX_FREQUENCY_FILE) ?? "");
  const loadFactor = parseLoadFactor(libc.findKernelFile(LOAD_FACTOR_FILE));
  return {
    uuid: capabilities.host.uuid ?? namedUuid(hostname, NAMELESS_HOSTS),
    def: hostdefOf({ hostname, capabilities: capabilities.host, node, sysinfo, os }),
    capacity: capacityOf(node, maxMhz, loadFactor),
    contexts: await learnContexts(hypervisor, capabilities, setting),
  };
}

/** A host whose libvirt has not described it yet. */
export function blankLocalHost(uuid: string, name: string): LocalHost {
  const def = {
    name,
    cpuarch: { arch: Deno.build.arch, vendor: "" },
    cpudef: { model: "", nodes: 0, sockets: 0, cores: 0, threads: 0 },
    tscfreq: 0,
    sysinfo: { version: "", date: "" },
    osid: "",
    osv: "",
  };
  return { uuid, def, capacity: { cpus: 0, mhz: 0, loadFactor: 0 }, contexts: new Map() };
}

/**
 * The type of this host's domains. libvirt offers KVM only if its QEMU can use /dev/kvm, so `auto` needs no
 * other check.
 */
export function domainTypeOf(
  driver: string,
  capabilities: Capabilities,
  setting: DomainTypeSetting,
): DomainType {
  if (driver === "TEST") return "test";
  if (setting !== "auto") return setting;
  const native = capabilities.guests.filter((guest) => guest.arch === capabilities.host.arch);
  return native.some((guest) => guest.domainTypes.includes("kvm")) ? "kvm" : "qemu";
}

async function learnContexts(
  hypervisor: Hypervisor,
  capabilities: Capabilities,
  setting: DomainTypeSetting,
): Promise<ReadonlyMap<Firmware, DomainContext>> {
  const { driver, libvirtVersion } = hypervisor;
  const { arch } = capabilities.host;
  const domainType = domainTypeOf(driver, capabilities, setting);
  const machines = capabilities.guests.find((guest) => guest.arch === arch)?.machines;
  const contexts = Object.values(Firmware).map(async (firmware): Promise<[Firmware, DomainContext]> => {
    const guest = { arch, machine: machineType(arch, firmware, machines), virttype: domainType };
    // The test driver accepts any definition, but its newer versions report empty capabilities.
    const offered = domainType === "test"
      ? undefined
      : await hypervisor.domainCapabilities(guest).then(parseDomainCapabilities).catch(ignoring("refused"));
    return [firmware, { arch, domainType, libvirtVersion, capabilities: offered, machines }];
  });
  return new Map(await Promise.all(contexts));
}
