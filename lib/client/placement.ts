// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostStatusList } from "../model/api.gen.ts";
import type { HostSettings } from "../model/cluster/host_settings.ts";
import type { Cluster } from "./cluster.ts";
import { ASIDE_MS, ifAnswered, orTell, type TellUnknown } from "./optional.ts";

/** How long a command waits for what it only shows in addition. */
const EXTRA_MS = 2_000;

/** The settings of hosts, by UUID. Empty if the server cannot tell soon. */
export async function hostSettingsIfKnown(
  cluster: Cluster,
  tell: TellUnknown,
  timeoutMs: number = EXTRA_MS,
): Promise<ReadonlyMap<string, HostSettings>> {
  const request = cluster.call("GET /placement/hosts", { timeoutMs });
  const list = await ifAnswered(orTell(request, "maintenance and other host settings", tell));
  return new Map(
    list?.items.map((
      { host, failuredomain, migrationaddress, memoryreserve, memoryovercommit, ...rest },
    ) => [host, {
      ...rest,
      failureDomain: failuredomain,
      migrationAddress: migrationaddress ?? "",
      memoryReserve: memoryreserve,
      memoryOvercommit: memoryovercommit,
    }]),
  );
}

/** What each host is doing for the cluster. Undefined if the server cannot tell soon, or at all. */
export async function hostStatusesIfKnown(
  cluster: Cluster,
  tell: TellUnknown,
): Promise<HostStatusList | undefined> {
  const request = cluster.call("GET /placement/status", { timeoutMs: ASIDE_MS });
  return await ifAnswered(orTell(request, "which hosts are empty", tell));
}
