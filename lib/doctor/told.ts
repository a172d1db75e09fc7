// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster, type Fault } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import type { HostItem } from "../client/hosts.ts";
import { ifKnown } from "../client/optional.ts";
import { poolsIfKnown } from "../client/pools.ts";
import { Server } from "../client/server.ts";
import type { PoolItem } from "../client/storage.ts";
import type { CaStatus, HaStatus, Recertification } from "../model/api.gen.ts";
import { errorMessage, VirtxError } from "../model/error.ts";

const TIMEOUT_MS = 20_000;

/** What virtxd on this host reports about itself and its cluster. */
export interface Told {
  readonly version: string;
  readonly hosts: readonly HostItem[];
  readonly faults: readonly Fault[];
  /** Patterns of the block devices that VMs may use on every host. */
  readonly allowedDevices: readonly string[];
  /** The pools of files. */
  readonly pools: readonly PoolItem[];
  readonly ha: HaStatus;
  /** Where the audit trail was changed afterwards, or empty. */
  readonly auditFlaw: string;
  /** The progress of replacing the cluster's authority. Undefined if that is not under way. */
  readonly recertification?: Recertification | undefined;
  readonly ca?: CaStatus | undefined;
}

/** Asks virtxd on this host by its socket. `away` says why it does not answer. */
export async function askVirtxd(): Promise<Told | { readonly away: string }> {
  using server = localServer();
  const cluster = new Cluster(server);
  try {
    const { version } = await cluster.call("GET /healthz");
    const [hosts, faults, allowedDevices, pools, ha, audit, recertification] = await Promise.all([
      cluster.hosts(),
      cluster.faults(),
      cluster.call("GET /devices/allowed").then(({ items }) => items),
      poolsIfKnown(cluster),
      cluster.call("GET /ha"),
      cluster.call("GET /audit", { query: { check: true, limit: 1 } }),
      cluster.recertification(),
    ]);
    return {
      version,
      hosts,
      faults,
      allowedDevices,
      pools,
      ha,
      auditFlaw: audit.flaw ?? "",
      recertification,
      ca: await ifKnown(cluster.call("GET /cluster/ca")),
    };
  } catch (error) {
    if (error instanceof VirtxError && !error.isDefect) return { away: errorMessage(error) };
    throw error;
  }
}

/** The socket of virtxd on this host. */
export function localServer(): Server {
  return new Server({ endpoints: DEFAULT_ENDPOINTS, signal: AbortSignal.timeout(TIMEOUT_MS), headers: {} });
}
