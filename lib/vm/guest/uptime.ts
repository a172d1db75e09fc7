// SPDX-License-Identifier: GPL-2.0-or-later
/** A migration replaces the QEMU process, so the start time travels in the live XML, which ends at a stop. */
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { markChange, readMark } from "../../domain_xml/marks.ts";
import type { LocalDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";

type Vm = Pick<LocalDomain, "uuid" | "xml">;

/** When the VM's QEMU on this host was started, in UTC milliseconds. */
export function processStart(
  hypervisor: Pick<Hypervisor, "qemuStarted">,
  { uuid, xml = "" }: Vm,
): number | undefined {
  return hypervisor.qemuStarted(libvirtName(xml) ?? uuid);
}

/** The start time that a guest has brought from another host. */
export function carriedStart(live: string, definition: string | undefined): number | undefined {
  const mark = readMark(live, "started") ?? "";
  // After `virsh dumpxml | virsh define`, each new guest would inherit the mark.
  return /^\d{1,15}$/.test(mark) && mark !== readMark(definition, "started") ? Number(mark) : undefined;
}

/** Lets a guest that is about to migrate take its start time along. */
export async function carryStart(
  hypervisor: Pick<Hypervisor, "qemuStarted" | "liveXml" | "setMetadata">,
  vm: Vm,
): Promise<void> {
  const started = processStart(hypervisor, vm);
  if (started === undefined || carriedStart(await hypervisor.liveXml(vm.uuid), vm.xml) !== undefined) return;
  await hypervisor.setMetadata(vm.uuid, { ...markChange("started", String(started)), live: "only" });
}
