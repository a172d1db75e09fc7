// SPDX-License-Identifier: GPL-2.0-or-later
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

/** The part of virConnectGetCapabilities that virtxd uses. */
export interface Capabilities {
  readonly host: HostCapabilities;
  /** What the host can run, with one entry per architecture. */
  readonly guests: readonly GuestCapabilities[];
}

export interface HostCapabilities {
  /** Undefined if the driver does not report it, as the test driver. */
  readonly uuid: string | undefined;
  readonly arch: string;
  /** Empty if unknown. */
  readonly vendor: string;
  /** Empty if unknown. */
  readonly model: string;
  /** The width of physical addresses. Undefined if unknown. */
  readonly addressBits?: number;
  /** Hz, or 0 if unknown. */
  readonly tscFrequencyHz: number;
  /** libvirt counts the `sockets` of one NUMA node. Undefined if unknown. */
  readonly topology:
    | { readonly sockets: number; readonly dies: number; readonly cores: number; readonly threads: number }
    | undefined;
  /** At least one. */
  readonly numaNodes: number;
  /** Page sizes in KiB, in ascending order. */
  readonly pageSizesKiB: readonly number[];
}

export interface GuestCapabilities {
  readonly arch: string;
  /** Path of the emulator. */
  readonly emulator: string;
  /** kvm, qemu, test. */
  readonly domainTypes: readonly string[];
  /** Names and aliases, such as pc-q35-7.2 and q35. */
  readonly machines: ReadonlySet<string>;
  /** Those of them that a later QEMU will drop. */
  readonly deprecatedMachines: ReadonlySet<string>;
}

/** Reads the result of virConnectGetCapabilities (libvirt's formatcaps). */
export function parseCapabilities(xml: string): Capabilities {
  const root = readXml(xml, "capabilities");
  const guests = children(root, "guest").filter((guest) => trimmedText(child(guest, "os_type")) === "hvm");
  return { host: parseHost(child(root, "host")), guests: guests.map(parseGuest) };
}

function parseHost(host: XmlElement | undefined): HostCapabilities {
  const cpu = child(host, "cpu");
  const counter = children(cpu, "counter").find((entry) => attribute(entry, "name") === "tsc");
  const topology = child(cpu, "topology");
  const addressBits = integer(attribute(child(cpu, "maxphysaddr"), "bits"));
  const count = (name: string) => integer(attribute(topology, name)) ?? 1;
  return {
    uuid: trimmedText(child(host, "uuid")) || undefined,
    arch: trimmedText(child(cpu, "arch")),
    vendor: trimmedText(child(cpu, "vendor")),
    model: trimmedText(child(cpu, "model")),
    ...addressBits && { addressBits },
    tscFrequencyHz: integer(attribute(counter, "frequency")) ?? 0,
    topology: topology && {
      sockets: count("sockets"),
      dies: count("dies"),
      cores: count("cores"),
      threads: count("threads"),
    },
    numaNodes: Math.max(1, children(descend(host, "topology", "cells"), "cell").length),
    pageSizesKiB: children(cpu, "pages").map((pages) => integer(attribute(pages, "size")) ?? 0)
      .filter((size) => size > 0).toSorted((a, b) => a - b),
  };
}

function parseGuest(guest: XmlElement): GuestCapabilities {
  const arch = child(guest, "arch");
  return {
    arch: attribute(arch, "name") ?? "",
    emulator: trimmedText(child(arch, "emulator")),
    domainTypes: children(arch, "domain").map((domain) => attribute(domain, "type") ?? ""),
    machines: new Set(children(arch, "machine").map(trimmedText)),
    deprecatedMachines: new Set(
      children(arch, "machine").filter((machine) => attribute(machine, "deprecated") === "yes").map(
        trimmedText,
      ),
    ),
  };
}
