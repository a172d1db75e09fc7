// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import type { Leases } from "../../../lease/leases.ts";
import type { HaFailover } from "../../../model/api.gen.ts";
import { isPoolDevice } from "../../../model/cluster/fence.ts";
import type { HaStatus } from "../../../model/cluster/ha.ts";
import { IMAGES_ROOT, isBelow, SHARED_ROOT } from "../../../model/paths.ts";
import type { Libc } from "../../../posix/libc.ts";
import {
  isNfs,
  type Mount,
  MOUNT_STATS_FILE,
  mountOf,
  MOUNTS_FILE,
  mountsIn,
  nfsLeaseSeconds,
} from "../../../posix/mounts.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { stallsWhenHostDies } from "../../../storage/mount_flaws.ts";
import { isCurrent } from "../model/bmc_trigger.ts";
import { failoverTime, type ProofMethod } from "../model/failover_time.ts";
import type { FenceDevices } from "./fence/devices.ts";
import type { HeartbeatFile } from "./fence/heartbeat_file.ts";
import type { PoolFence } from "./fence/pool_fence.ts";

const POOL_READS = 4;

export interface ForecastOptions {
  readonly leases: Pick<Leases, "member" | "hostLeases">;
  readonly devices: Pick<FenceDevices, "all"> | undefined;
  readonly heartbeats: () => Promise<Pick<HeartbeatFile, "read">>;
  readonly pool: () => Promise<Pick<PoolFence, "heartbeat">>;
  readonly libc: Pick<Libc, "readKernelFile" | "findKernelFile">;
  readonly log: Logger;
}

/**
 * Predicts the failover time of the active hosts, slowest first, from the heartbeats that they really write.
 * No BMC is asked. Undefined outside the lockspace.
 */
export async function forecast(
  o: ForecastOptions,
  all: HaStatus["hosts"],
): Promise<readonly HaFailover[] | undefined> {
  const timing = o.leases.member?.timing;
  if (timing === undefined) return undefined;
  const mounts = mountsIn(o.libc.readKernelFile(MOUNTS_FILE));
  const facts = { timing, hosts: all.length, nfsLeaseS: longestNfsLease(o, mounts) };
  const methods = await fenceMethods(o, mountOf(SHARED_ROOT, mounts));
  const active = all.filter(({ state }) => state === "active").map(({ uuid }) => uuid);
  const groups = Map.groupBy(active, (host) => methods.get(host) ?? "lease");
  return Array.from(groups, ([method, hosts]) => ({ ...failoverTime(method, facts), hosts }))
    .sort((a, b) => b.seconds - a.seconds);
}

async function fenceMethods(o: ForecastOptions, root: Mount | undefined): Promise<Map<string, ProofMethod>> {
  const devices = o.devices?.all ?? [];
  // Such a stall looks like an outage to the others.
  const usesHeartbeats = !devices.every(isPoolDevice) && !(root && stallsWhenHostDies(root));
  const unread = unlessDefect(o.log, "cannot read heartbeats");
  const beating = usesHeartbeats ? await beatingHosts(o).catch(unread) : undefined;
  const methods = new Map<string, ProofMethod>();
  await forEachConcurrently(POOL_READS, devices, async (device) => {
    if (isPoolDevice(device)) {
      const heartbeat = await (await o.pool()).heartbeat(device).catch(unread);
      methods.set(device.host, heartbeat?.witnesses.length ? "pool" : "unusable_pool");
    } else {
      // Only a host that writes heartbeats watches those of others.
      methods.set(device.host, beating?.has(device.host) && beating.size > 1 ? "bmc" : "late_bmc");
    }
  });
  return methods;
}

async function beatingHosts(o: ForecastOptions): Promise<ReadonlySet<string>> {
  const leases = await o.leases.hostLeases();
  const heartbeats = await (await o.heartbeats()).read(leases);
  const beating = [...leases].filter(([host, lease]) =>
    lease.stamp && isCurrent(heartbeats.get(host), lease)
  );
  return new Set(beating.map(([host]) => host));
}

function longestNfsLease({ libc }: ForecastOptions, mounts: readonly Mount[]): number | undefined {
  const stats = libc.findKernelFile(MOUNT_STATS_FILE) ?? "";
  const images = mountOf(IMAGES_ROOT, mounts);
  const times = mounts.filter((mount) =>
    isNfs(mount) && (mount === images || isBelow(mount.path, IMAGES_ROOT))
  )
    .map(({ path }) => nfsLeaseSeconds(path, stats));
  return times.every((seconds) => seconds !== undefined) ? Math.max(0, ...times) : undefined;
}
