// SPDX-License-Identifier: GPL-2.0-or-later
import { hasFeature } from "../model/engine_features.ts";
import { type Cpudef, vcpus, type Vmdef } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import { element, type XmlElement } from "./xml/element.ts";
import { MEMORY_SLOTS } from "./max_memory.ts";

/** The CPU models of a definition that are libvirt's modes. Any other is a named model. */
export const CPU_MODES: readonly string[] = ["host-model", "host-passthrough", "maximum"];

/** Replaces a mode that the host does not support. (host-passthrough needs KVM.) */
export const FALLBACK_CPU_MODE = "maximum";

/** The smallest number of physical address bits in the AMD64 architecture. */
const PHYSICAL_BITS_MIN = 36;

/**
 * The CPU mode to write for a model: the model itself, unless it is a mode that the host does not support.
 */
export function effectiveCpuModel(model: string, context: DomainContext): string {
  const modes = context.capabilities?.cpuModes;
  return CPU_MODES.includes(model) && modes !== undefined && !modes.has(model) ? FALLBACK_CPU_MODE : model;
}

/**
 * The `<cpu>` element (domain-xml.md). libvirt counts the sockets of all nodes. A definition with several
 * nodes has a NUMA cell for each, with an equal share of CPUs and memory.
 */
export function cpuElement(def: Vmdef, context: DomainContext): XmlElement {
  const { cpudef, memory } = def;
  const model = effectiveCpuModel(cpudef.model, context);
  const inner = [
    ...maxPhysicalAddress(addressBitsOf(def), context),
    element("topology", {
      sockets: cpudef.nodes * cpudef.sockets,
      cores: cpudef.cores,
      threads: cpudef.threads,
    }),
    ...numaCells(cpudef, memory.total),
  ];
  if (model === "") return element("cpu", {}, inner); // other tools may leave the model to QEMU
  if (!CPU_MODES.includes(model)) {
    const attributes = { mode: "custom", match: "exact", check: "none" };
    return element("cpu", attributes, element("model", { fallback: "forbid" }, model), inner);
  }
  return element(
    "cpu",
    { mode: model, check: "none", migratable: model === "host-model" ? undefined : "on" },
    inner,
  );
}

/**
 * Uses the address width of the host, limited to what the memory needs, so that guests can move to hosts with
 * a narrower one. libvirt before 9.3 does not support the limit. There, and without KVM, the width is
 * fixed if QEMU's default is too small.
 */
function maxPhysicalAddress(bits: number, context: DomainContext): readonly XmlElement[] {
  if (context.arch !== "x86_64" || !hasFeature("libvirt_address_width", context.libvirtVersion)) return [];
  if (context.domainType === "kvm" && hasFeature("libvirt_address_width_limit", context.libvirtVersion)) {
    return [element("maxphysaddr", { mode: "passthrough", limit: bits })];
  }
  return bits > DEFAULT_ADDRESS_BITS ? [element("maxphysaddr", { mode: "emulate", bits })] : [];
}

/** The address width of QEMU's CPU models. */
export const DEFAULT_ADDRESS_BITS = 40;

/** {@link addressBits} with room for memory hotplug. QEMU leaves 1 GiB for the alignment of each slot. */
export function addressBitsOf({ memory }: Pick<Vmdef, "memory">): number {
  return addressBits(memory.max ? memory.max + 1024 * MEMORY_SLOTS : memory.total);
}

/**
 * The space that QEMU's PC machines need in addition to memory: a hole below 4 GiB, and a window for PCI
 * devices above.
 */
const HOLES_MIB = (4 + 32) * 1024;

/**
 * AMD reserves the addresses up to 1 TiB for HyperTransport. Memory that would reach them is placed above.
 */
const AMD_HOLE_MIB = 1012 * 1024;
const AMD_HOLE_END_MIB = 1024 * 1024;

/**
 * The number of physical address bits that a guest needs. The size of its memory alone (domain-xml.md) would
 * give too few: QEMU does not start a q35 guest of 32 GiB with 36 bits ("phys-bits too low").
 */
export function addressBits(memoryMiB: number): number {
  const used = memoryMiB + HOLES_MIB;
  const last = used > AMD_HOLE_MIB ? AMD_HOLE_END_MIB + used : used;
  return Math.max(PHYSICAL_BITS_MIN, 20 + Math.ceil(Math.log2(last)));
}

function numaCells(cpudef: Cpudef, memoryMiB: number): readonly XmlElement[] {
  if (cpudef.nodes <= 1) return [];
  // The memory of another tool's VM need not divide evenly.
  const below = (id: number): number => Math.floor(memoryMiB * id / cpudef.nodes);
  const cells = cellCpus(cpudef).map((cpus, id) =>
    element("cell", { id, cpus, memory: below(id + 1) - below(id), unit: "MiB" })
  );
  return [element("numa", {}, cells)];
}

/** The processors of each NUMA cell, as libvirt writes them: "0-3", "4-7". */
export function cellCpus(cpudef: Cpudef): readonly string[] {
  const share = vcpus(cpudef) / cpudef.nodes;
  return Array.from({ length: cpudef.nodes }, (_, id) => {
    const first = id * share;
    return share === 1 ? `${first}` : `${first}-${first + share - 1}`;
  });
}
