// SPDX-License-Identifier: GPL-2.0-or-later
import { type CpuModel, readCpuModel } from "./cpu_model.ts";
import {
  attribute,
  child,
  children,
  descend,
  integer,
  trimmedText,
  type XmlElement,
} from "../xml/element.ts";
import { readXml } from "../xml/read.ts";

/**
 * What libvirt and QEMU support for one machine type: the part of virConnectGetDomainCapabilities that virtxd
 * uses.
 */
export interface DomainCapabilities {
  /** Path of the emulator. */
  readonly emulator: string;
  readonly domainType: string;
  /** The versioned name, such as pc-q35-7.2. */
  readonly machine: string;
  readonly arch: string;
  /** The highest number of virtual CPUs, or 0 if unknown. */
  readonly maxVcpus: number;
  readonly iothreads: boolean;
  /** Firmware that libvirt can choose automatically: efi, bios. */
  readonly firmware: ReadonlySet<string>;
  /** Paths of firmware images. */
  readonly loaders: readonly string[];
  /** host-passthrough, maximum, host-model, custom. */
  readonly cpuModes: ReadonlySet<string>;
  /** Named models that libvirt knows. Empty if unknown. */
  readonly knownCpuModels: ReadonlySet<string>;
  /** Named models that this host can run. */
  readonly cpuModels: ReadonlySet<string>;
  /** The most that a guest can get here, which is less than the physical CPU has. Undefined if unknown. */
  readonly hostCpu: CpuModel | undefined;
  /** Undefined, here and below, if this libvirt does not list them. */
  readonly rngBackends: ReadonlySet<string> | undefined;
  readonly enlightenments: ReadonlySet<string> | undefined;
  readonly genid: boolean;
}

/** Reads the result of virConnectGetDomainCapabilities (libvirt's formatdomaincaps). */
export function parseDomainCapabilities(xml: string): DomainCapabilities {
  const root = readXml(xml, "domainCapabilities");
  const cpu = child(root, "cpu");
  const devices = child(root, "devices");
  const custom = children(cpu, "mode").find((mode) => attribute(mode, "name") === "custom");
  const hostCpu = readCpuModel(
    children(cpu, "mode").find((mode) => attribute(mode, "name") === "host-model"),
  );
  return {
    emulator: trimmedText(child(root, "path")),
    domainType: trimmedText(child(root, "domain")),
    machine: trimmedText(child(root, "machine")),
    arch: trimmedText(child(root, "arch")),
    maxVcpus: integer(attribute(child(root, "vcpu"), "max")) ?? 0,
    iothreads: isSupported(child(root, "iothreads")),
    firmware: enumValues(child(root, "os"), "firmware") ?? new Set(),
    loaders: children(descend(root, "os", "loader"), "value").map(trimmedText),
    cpuModes: new Set(
      children(cpu, "mode").filter(isSupported).map((mode) => attribute(mode, "name") ?? ""),
    ),
    knownCpuModels: new Set(children(custom, "model").map(trimmedText)),
    cpuModels: new Set(
      children(custom, "model").filter((model) => attribute(model, "usable") === "yes").map(trimmedText),
    ),
    hostCpu: hostCpu.model === "" ? undefined : hostCpu,
    rngBackends: enumValues(child(devices, "rng"), "backendModel"),
    enlightenments: enumValues(descend(root, "features", "hyperv"), "features"),
    genid: isSupported(descend(root, "features", "genid")),
  };
}

function isSupported(of: XmlElement | undefined): boolean {
  return attribute(of, "supported") === "yes";
}

/** The values of `<enum name=…>` within an element. Empty if the element is not supported. */
export function enumValues(of: XmlElement | undefined, name: string): ReadonlySet<string> | undefined {
  if (of === undefined) return undefined;
  const values = children(of, "enum").find((candidate) => attribute(candidate, "name") === name);
  return new Set(isSupported(of) ? children(values, "value").map(trimmedText) : []);
}
