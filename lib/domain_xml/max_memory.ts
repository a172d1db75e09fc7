// SPDX-License-Identifier: GPL-2.0-or-later
/** The room for memory that is plugged into a running guest (libvirt's formatdomain, "Memory Allocation"). */
import { vcpus, type Vmdef } from "../model/vm.ts";
import type { XmlNode } from "./xml/document.ts";
import { child, element, type XmlElement } from "./xml/element.ts";
import { memoryMiB } from "./memory_size.ts";

/** How often memory can be plugged in between two starts. */
export const MEMORY_SLOTS = 16;

/** QEMU does not start with slots and no room. So a VM that has grown to its maximum gets this much more. */
const LEAST_ROOM_MIB = 2;

/** The most memory in MiB, or undefined if none can be plugged in. */
export function readMaxMemory(domain: XmlElement): number | undefined {
  const most = child(domain, "maxMemory");
  const total = memoryMiB(child(domain, "memory"));
  return most && (memoryMiB(most) === total + LEAST_ROOM_MIB ? total : memoryMiB(most));
}

/** Call it when the domain has the memory and the processors of the definition. */
export function writeMaxMemory(domain: XmlNode, { memory: { total, max }, cpudef }: Vmdef): void {
  if (max === undefined) return domain.remove(domain.child("maxMemory"));
  const most = domain.child("maxMemory") ?? domain.append(element("maxMemory", { slots: MEMORY_SLOTS }));
  const mib = max === total ? max + LEAST_ROOM_MIB : max;
  if (memoryMiB(most) !== mib) {
    most.set("unit", "MiB");
    most.setText(mib);
  }
  // Memory is plugged into a NUMA cell.
  const cpu = domain.child("cpu") ?? domain.append(element("cpu"));
  if (cpu.child("numa")) return;
  const cpus = vcpus(cpudef) === 1 ? "0" : `0-${vcpus(cpudef) - 1}`;
  cpu.append(element("numa", {}, element("cell", { id: 0, cpus, memory: total, unit: "MiB" })));
}
