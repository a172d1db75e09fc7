// SPDX-License-Identifier: GPL-2.0-or-later
import { vcpus } from "../../model/vm.ts";
import { formatSize } from "../../model/sizes.ts";
import { addressBitsOf, cellCpus, cpuElement, DEFAULT_ADDRESS_BITS } from "../build_cpu.ts";
import { memoryBackingElement, numatuneElement } from "../build.ts";
import type { XmlNode } from "../xml/document.ts";
import { type Edit, refusal } from "../editing.ts";
import { attribute, child, element, printXml, type XmlElement } from "../xml/element.ts";
import { memoryMiB } from "../memory_size.ts";
import { hasForeignCpuList, writeOnlineCpus } from "../online_cpus.ts";

/** Changes the number, model and topology of the processors. */
export function editCpu({ domain, from, to, context }: Edit): void {
  const [before, wanted] = [cpuElement(from, context), cpuElement(to, context)];
  const isResized = from.memory.total !== to.memory.total || from.memory.max !== to.memory.max;
  editAddressWidth(domain, isResized && addressBitsOf(to) > DEFAULT_ADDRESS_BITS, before, wanted);
  if (printXml(before) === printXml(wanted)) return;
  editCount(
    domain,
    vcpus(from.cpudef),
    vcpus(to.cpudef),
    () => refusal(to, "cpudef", "cannot be changed: <vcpus> lists each CPU"),
  );
  const cpu = domain.child("cpu") ?? domain.append(element("cpu"));
  if (from.cpudef.model !== to.cpudef.model) {
    for (const name of ["mode", "match", "check", "migratable"]) cpu.set(name, attribute(wanted, name));
    // The vendor is that of the old model. libvirt refuses it without a model.
    for (const name of ["model", "vendor"]) replace(cpu, name, wanted);
  }
  if (differ(before, wanted, "topology")) setTopology(cpu, child(wanted, "topology"));
  if (from.cpudef.nodes !== to.cpudef.nodes) {
    if (!isOwnNuma(cpu.child("numa"))) {
      throw refusal(to, "cpudef.nodes", "cannot be changed: <numa> has settings that virtxd did not make");
    }
    replace(cpu, "numa", wanted);
  }
}

/** A VM without an address width only gets one if its memory changes, and outgrows QEMU's default. */
function editAddressWidth(domain: XmlNode, outgrows: boolean, before: XmlElement, wanted: XmlElement): void {
  const present = domain.child("cpu")?.child("maxphysaddr");
  const isOutdated = present
    ? differ(before, wanted, "maxphysaddr")
    : outgrows && child(wanted, "maxphysaddr") !== undefined;
  if (isOutdated) replace(domain.child("cpu") ?? domain.append(element("cpu")), "maxphysaddr", wanted);
}

function editCount(domain: XmlNode, before: number, after: number, listed: () => Error): void {
  if (before === after) return;
  if (hasForeignCpuList(domain)) throw listed();
  const vcpu = domain.child("vcpu") ?? domain.append(element("vcpu"));
  vcpu.setText(after);
  // Only some of the processors may be plugged in.
  const current = Number(attribute(vcpu, "current") ?? before);
  if (domain.child("vcpus")) writeOnlineCpus(domain, Math.min(current, after));
  else if (current !== before) vcpu.set("current", Math.min(current, after));
  const allocation = domain.child("memoryBacking")?.child("allocation");
  if (attribute(allocation, "threads") === String(before)) allocation?.set("threads", after);
}

/** libvirt adds "dies" and, later, "clusters". The model counts them among the sockets. */
function setTopology(cpu: XmlNode, wanted: XmlElement | undefined): void {
  const topology = cpu.child("topology") ?? cpu.append(element("topology"));
  for (const name of ["dies", "clusters"]) if (attribute(topology, name) !== undefined) topology.set(name, 1);
  for (const name of ["sockets", "cores", "threads"]) topology.set(name, attribute(wanted, name));
}

/** Whether virtxd could have written the cells: they have nothing but processors and memory. */
function isOwnNuma(numa: XmlNode | undefined): boolean {
  const known = ["id", "cpus", "memory", "unit"];
  const isOurs = (cell: XmlNode) =>
    cell.name === "cell" && cell.children.length === 0 &&
    [...cell.attributes.keys()].every((name) => known.includes(name));
  return numa?.children.every(isOurs) ?? true;
}

/**
 * Gives the NUMA cells the new number of processors and the new memory. Each cell keeps its share. libvirt
 * takes the guest's memory from them, and refuses cells with more processors than the VM has.
 */
export function editCells({ domain, from, to }: Edit): void {
  const cells = domain.child("cpu")?.child("numa")?.children.filter(({ name }) => name === "cell") ?? [];
  if (cells.length === 0 || from.cpudef.nodes !== to.cpudef.nodes) return;
  if (vcpus(from.cpudef) !== vcpus(to.cpudef)) {
    const [before, after] = [cellCpus(from.cpudef), cellCpus(to.cpudef)];
    const isOwn = cells.length === 1 || cells.every((cell, at) => attribute(cell, "cpus") === before[at]);
    if (!isOwn) throw refusal(to, "cpudef", "cannot be changed: <numa> lists the CPUs of each cell");
    for (const [at, cell] of cells.entries()) cell.set("cpus", after[at]);
  }
  if (from.memory.total === to.memory.total) return;
  const sizes = cells.map((cell) =>
    memoryMiB(element("memory", { unit: attribute(cell, "unit") }, attribute(cell, "memory") ?? ""))
  );
  const sum = sizes.reduce((total, size) => total + size, 0);
  let [before, given] = [0, 0];
  for (const [at, cell] of cells.entries()) {
    before += sizes[at] ?? 0;
    const upToHere = Math.round(to.memory.total * before / sum);
    cell.set("memory", upToHere - given);
    cell.set("unit", "MiB");
    given = upToHere;
  }
}

/** Changes the size of the memory and the kind of its pages. */
export function editMemory({ domain, devices, from, to }: Edit): void {
  if (from.memory.total !== to.memory.total) {
    if (devices.child("memory")) {
      throw refusal(to, "memory.total", "cannot be changed: the VM has memory modules");
    }
    if (to.memory.max !== undefined && to.memory.total > to.memory.max) {
      throw refusal(to, "memory.total", `must be at most ${formatSize(to.memory.max)}, the VM's <maxMemory>`);
    }
    const current = domain.child("currentMemory");
    const given = current && memoryMiB(current);
    for (const node of [domain.child("memory") ?? domain.append(element("memory"))]) {
      setMiB(node, to.memory.total);
    }
    // The guest may have returned some of its memory.
    if (current && (given === from.memory.total || (given ?? 0) > to.memory.total)) {
      setMiB(current, to.memory.total);
    }
  }
  if (from.memory.hp !== to.memory.hp) {
    editPages(domain, to.memory.hp, memoryBackingElement(to.memory.hp ? to : from));
  }
}

function setMiB(node: XmlNode, mib: number): void {
  node.set("unit", "MiB");
  node.setText(mib);
}

function editPages(domain: XmlNode, huge: boolean, ours: XmlElement): void {
  const backing = domain.child("memoryBacking");
  if (huge) {
    const into = backing ?? domain.append(element("memoryBacking"));
    for (const part of ours.children) if (!into.child(part.name)) into.append(part);
    return;
  }
  backing?.remove(backing.child("hugepages"));
  const allocation = backing?.child("allocation");
  const threads = attribute(child(ours, "allocation"), "threads");
  if (attribute(allocation, "threads") === threads) backing?.remove(allocation);
  if (backing?.children.length === 0) domain.remove(backing);
}

/** Changes whether numad places the guest. */
export function editPlacement({ domain, from, to }: Edit): void {
  if (from.numa.placement === to.numa.placement) return;
  const tune = domain.child("numatune");
  const memory = tune?.child("memory");
  if (to.numa.placement) {
    if (memory) {
      memory.set("placement", "auto");
      memory.set("nodeset", undefined);
    } else if (tune) tune.append(element("memory", { mode: "strict", placement: "auto" }));
    else domain.append(numatuneElement());
    return;
  }
  tune?.remove(memory);
  if (tune?.children.length === 0) domain.remove(tune);
  // numad then places the processors, too.
  const vcpu = domain.child("vcpu");
  if (attribute(vcpu, "placement") === "auto") vcpu?.set("placement", "static");
}

function replace(parent: XmlNode, name: string, wanted: XmlElement): void {
  const fresh = child(wanted, name);
  if (fresh) parent.put(parent.child(name), fresh);
  else parent.remove(parent.child(name));
}

function differ(before: XmlElement, wanted: XmlElement, name: string): boolean {
  const printed = (of: XmlElement | undefined) => of && printXml(of);
  return printed(child(before, name)) !== printed(child(wanted, name));
}
