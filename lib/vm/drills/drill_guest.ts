// SPDX-License-Identifier: GPL-2.0-or-later
/** The throw-away guests that prove that a copy of a VM boots. */
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { removeQemuLog } from "../../libvirt/qemu_log.ts";
import { orRefusal, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import type { Vmdef } from "../../model/vm.ts";
import { delay } from "../../std/delay.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { headroomOf } from "../../model/cluster/memory_budget.ts";
import { ceilSize, floorSize } from "../../model/sizes.ts";
import { hardwareNeedsInXml } from "../../domain_xml/checks/hardware_needs.ts";

const POLL_MS = 1_000;

/** @throws VirtxError conflict: this host has too little memory left for the guest */
export function requireDrillMemory(
  { inventory, monitor }: {
    readonly inventory: Pick<Inventory, "host">;
    readonly monitor: Pick<HostMonitor, "uuid">;
  },
  { memory }: Vmdef,
  advice: string = "choose another (--host)",
): void {
  const host = inventory.host(monitor.uuid);
  const free = host ? Math.max(0, headroomOf(host.resources)) : 0;
  if (memory.total <= free) return;
  throw new VirtxError(
    "conflict",
    msg`it needs ${ceilSize(memory.total)}, and this host has ${floorSize(free)} left; ${safe(advice)}`,
  );
}

/** Starts the guest, and waits for its agent. Returns why it did not come up, or "". */
export async function bootDrill(
  hypervisor: Hypervisor,
  uuid: string,
  xml: string,
  deadlineS: number,
  signal: AbortSignal,
): Promise<string> {
  const [lack] = await hypervisor.offers.lacks(hardwareNeedsInXml(xml));
  if (lack) return `this host does not have ${lack.what}`;
  const refusal = await orRefusal(hypervisor.startTransient(xml));
  if (refusal instanceof VirtxError) {
    return refusal.kind === "refused" ? refusal.message : Promise.reject(refusal);
  }
  for (const end = performance.now() + 1_000 * deadlineS; performance.now() < end;) {
    await delay(POLL_MS, signal);
    const live = await hypervisor.liveXml(uuid).catch(ignoreNotFound);
    if (live === undefined) return "the guest powered off or crashed";
    if (
      hasConnectedAgent(live) && !(await orRefusal(hypervisor.agents.report(uuid)) instanceof VirtxError)
    ) return "";
  }
  return `its guest agent did not answer within ${deadlineS} s`;
}

/** Ends the guest, also one that an earlier virtxd has left. Its log only stays if it has not passed. */
export async function endDrill(
  { hypervisor, storage }: { readonly hypervisor: Hypervisor; readonly storage: Pick<Storage, "tpm"> },
  uuid: string,
  hasPassed: boolean = false,
): Promise<void> {
  if (await hypervisor.isActive(uuid).catch(ignoreNotFound)) {
    await hypervisor.destroy(uuid, { graceful: false }).catch(ignoreNotFound);
  }
  await storage.tpm.dropDrill(uuid);
  if (hasPassed) await removeQemuLog(uuid);
}
