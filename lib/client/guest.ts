// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestInfo, VmMetrics } from "../model/api.gen.ts";
import { Runstate } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import type { Cluster } from "./cluster.ts";
import { ifKnown } from "./optional.ts";
import type { VmItem } from "./vms.ts";

/** How long a command that only mentions the addresses waits for a guest agent. */
const AGENT_MS = 1_500;
const HOSTS_AT_ONCE = 16;

/** What a running guest reports, or undefined if the server does not tell at once. */
export async function guestIfKnown(cluster: Cluster, vm: string): Promise<GuestInfo | undefined> {
  return await ifKnown(cluster.call("GET /vms/{uuid}/guest", { uuid: vm, timeoutMs: AGENT_MS }));
}

/** Undefined if the VM's host runs openSUSE/virtx, or does not tell at once. */
export async function metricsIfKnown(cluster: Cluster, vm: string): Promise<VmMetrics | undefined> {
  return await ifKnown(cluster.call("GET /vms/{uuid}/metrics", { uuid: vm, timeoutMs: AGENT_MS }));
}

/**
 * The addresses of the running ones among these VMs, by UUID. Each of their hosts is asked once.
 * @param unknown is told of a host that does not answer
 * @param deadline when to stop asking, by performance.now()
 */
export async function addressesOf(
  cluster: Cluster,
  vms: readonly VmItem[],
  unknown: (host: string, why: string) => void,
  deadline?: number,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const running = vms.filter(({ runstate }) => runstate === Runstate.running);
  const found = new Map<string, readonly string[]>();
  await forEachConcurrently(HOSTS_AT_ONCE, Map.groupBy(running, ({ host }) => host), async ([host, own]) => {
    const limit = deadline === undefined ? undefined : { timeoutMs: Math.ceil(deadline - performance.now()) };
    if (limit && limit.timeoutMs <= 0) return;
    try {
      const { items } = await cluster.call("GET /hosts/{uuid}/addresses", { uuid: host, ...limit });
      for (const { uuid, addresses } of items) {
        if (own.some((vm) => vm.uuid === uuid)) found.set(uuid, addresses);
      }
    } catch (error) {
      if (!(error instanceof VirtxError) || (error.kind === "internal" && !limit)) throw error;
      unknown(host, error.message);
    }
  });
  return found;
}

/** The same for a list that must not wait for slow hosts. Their addresses are left out. */
export function addressesIfKnown(
  cluster: Cluster,
  vms: readonly VmItem[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  return addressesOf(cluster, vms, () => {}, performance.now() + AGENT_MS);
}
