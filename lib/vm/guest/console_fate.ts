// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { DomainState } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isNotFound } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";

/**
 * Why a console ended:
 * - `stopped`: the guest has stopped
 * - `moved`: the guest has moved to another host
 * - `taken`: another user has taken the console
 * - `lost`: libvirt is away
 * - `unread`: the client did not read the guest's output in time
 * - `untaken`: the guest did not read its input
 * - `closed`: the client closed it
 */
type ConsoleFate = "stopped" | "moved" | "taken" | "lost" | "unread" | "untaken" | "closed";

export interface ConsoleEnding {
  readonly fate: ConsoleFate;
  /** A sentence with the names of VM and host. */
  readonly reason: string;
}

/** virDomainShutoffReason */
const SHUTOFF_MIGRATED = 4;
/** How long to search for a guest that has left this host. */
const SEARCH_MS = 10_000;
/** A stopping guest closes its console before libvirt notices that QEMU has ended. */
const STOP_MS = 3_000;
const LOOK_MS = 100;

/** Where a guest is looked for. */
export interface FateParts {
  readonly hypervisor: Pick<Hypervisor, "state">;
  readonly monitor: Pick<HostMonitor, "domain" | "uuid">;
  readonly inventory: Pick<Inventory, "vm" | "host">;
}

/** Finds out why the console or screen of a guest was closed. Undefined if the guest still runs here. */
export async function guestFate(
  o: FateParts,
  uuid: string,
  name: string,
): Promise<ConsoleEnding | undefined> {
  const { hypervisor, inventory, monitor } = o;
  const began = performance.now();
  do {
    const now = await look(hypervisor, uuid);
    if (now === "off") return { fate: "stopped", reason: `VM "${name}" has stopped` };
    if (now === "here" && performance.now() >= began + STOP_MS) return undefined;
    if (now === "away") return { fate: "lost", reason: "libvirt is unreachable" };
    const host = inventory.vm(uuid)?.host;
    if (now === "gone" && host !== undefined && host !== monitor.uuid) {
      const where = inventory.host(host)?.def.name ?? host;
      return { fate: "moved", reason: `VM "${name}" has moved to host "${where}"` };
    }
    await delay(LOOK_MS);
  } while (performance.now() < began + SEARCH_MS);
  return { fate: "stopped", reason: `VM "${name}" is no longer on this host` };
}

async function look(
  hypervisor: FateParts["hypervisor"],
  uuid: string,
): Promise<"here" | "off" | "gone" | "away"> {
  try {
    const { state, reason } = await hypervisor.state(uuid);
    if (state !== DomainState.shutoff) return "here";
    return reason === SHUTOFF_MIGRATED ? "gone" : "off";
  } catch (error) {
    return isNotFound(error) ? "gone" : "away";
  }
}
