// SPDX-License-Identifier: GPL-2.0-or-later
/** The balloon takes memory from a guest, and virtio-mem adds it (libvirt's kbase "Memory devices"). */
import { MEMORY_BLOCK_MIB } from "../../model/limits.ts";
import { formatSize } from "../../model/sizes.ts";
import { msg } from "../../model/message.ts";
import { attribute, child, children, descend, element, printXml, type XmlElement } from "../xml/element.ts";
import { MEMORY_SLOTS } from "../max_memory.ts";
import { memoryMiB } from "../memory_size.ts";
import { STANDARD_DEVICES } from "../devices/standard_devices.ts";
import { type Difference, isLive, type LiveAction, type Machine, replacing } from "./difference.ts";
import type { Slots } from "./slots.ts";

/** The key of the difference. */
export const MEMORY = "memory.total";

/** The unit in which a guest takes the memory of a device, in MiB: a transparent hugepage. */
const UNIT_MIB = 2;

/** The memory that a guest has now, or that a definition gives it at its start, in MiB. */
export function currentMiB({ domain, def }: Machine): number {
  // The balloon of a guest that has just started can tell a few KiB more than there are.
  return Math.min(memoryMiB(child(domain, "currentMemory")) || Infinity, def.memory.total);
}

/** Whether the guest has another amount of memory than the definition says. */
export function hasOtherMemory(live: Machine, wanted: Machine): boolean {
  const { total } = wanted.def.memory;
  // If other tools let the guest start with an inflated balloon, its size is up to them.
  return (currentMiB(wanted) === total ? currentMiB(live) : live.def.memory.total) !== total;
}

/** Plans how a guest gets the memory of the definition. */
export function otherMemory(
  live: Machine,
  { def: { memory: { total } } }: Machine,
  slots: Slots,
): Difference {
  const what = `change the memory from ${formatSize(currentMiB(live))} to ${formatSize(total)}`;
  return { key: MEMORY, field: MEMORY, what, remedy: remedy(live, total, slots) };
}

function remedy(live: Machine, total: number, slots: Slots): Difference["remedy"] {
  const { memory, cpudef } = live.def;
  if (memory.hp) return "hugepages cannot be changed while the guest runs";
  const plugged = children(live.devices, "memory").filter((device) =>
    attribute(device, "model") === "virtio-mem"
  );
  const base = plugged.reduce((rest, device) => rest - partMiB(device, "size"), memory.total);
  const hasBalloon = STANDARD_DEVICES.balloon.isIn(live.devices);
  if (total < base && !hasBalloon) {
    return msg`the guest has no balloon; [virtx vm modernize] adds one for the future`;
  }
  if (total > Math.max(memory.total, memory.max ?? 0)) {
    const most = memory.max === undefined
      ? "can only grow while it runs if its maximum memory was set before"
      : `its maximum memory is ${formatSize(memory.max)}`;
    return `the guest has started with ${formatSize(base)}, and ${most}`;
  }
  let rest = Math.max(0, total - base);
  if (rest % MEMORY_BLOCK_MIB !== 0) {
    return `memory beyond the ${formatSize(base)} of its start comes in blocks of ${MEMORY_BLOCK_MIB} MiB`;
  }
  const actions: LiveAction[] = hasBalloon ? [{ kind: "balloon", mib: Math.min(total, base) }] : [];
  for (const device of plugged) {
    const share = Math.min(rest, partMiB(device, "size"));
    rest -= share;
    if (share !== partMiB(device, "requested")) {
      actions.push({ kind: "update", xml: printXml(requesting(device, share)) });
    }
  }
  if (rest === 0) return actions;
  if (cpudef.nodes > 1) return "memory is not plugged into a guest with several NUMA nodes";
  if (plugged.length >= MEMORY_SLOTS) return `memory has been plugged in ${MEMORY_SLOTS} times`;
  const added = slots.plug(newDevice(rest));
  return isLive(added) ? [...actions, ...added] : added;
}

/** A device is no larger than needed, because hosts reserve all of it, and so does a migration. */
export function newDevice(mib: number, requestedMiB = mib): XmlElement {
  const parts = [
    sized("size", mib),
    element("node", {}, 0),
    sized("block", UNIT_MIB),
    sized("requested", requestedMiB),
  ];
  return element("memory", { model: "virtio-mem" }, element("target", {}, parts));
}

function requesting(device: XmlElement, mib: number): XmlElement {
  const target = child(device, "target") ?? element("target");
  return replacing(device, ["target"], replacing(target, ["requested", "current"], sized("requested", mib)));
}

function sized(name: string, mib: number): XmlElement {
  return element(name, { unit: "MiB" }, mib);
}

export function partMiB(device: XmlElement, name: string): number {
  return memoryMiB(descend(device, "target", name));
}
