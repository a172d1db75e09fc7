// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostSettings } from "../model/cluster/host_settings.ts";
import type { Cluster } from "./cluster.ts";
import { ifAnswered, orTell, type TellUnknown } from "./optional.ts";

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
