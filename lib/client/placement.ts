// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostSettings } from "../model/cluster/host_settings.ts";
import type { Cluster } from "./cluster.ts";
import { ifAnswered } from "./optional.ts";

/** How long a command waits for what it only shows in addition. */
const EXTRA_MS = 2_000;

/** The settings of hosts, by UUID. Empty if the server cannot tell soon. */
export async function hostSettingsIfKnown(cluster: Cluster): Promise<ReadonlyMap<string, HostSettings>> {
  const list = await ifAnswered(cluster.call("GET /placement/hosts", { timeoutMs: EXTRA_MS }));
  return new Map(
    list?.items.map((
      { host, failuredomain, migrationaddress, ...rest },
    ) => [host, { ...rest, failureDomain: failuredomain, migrationAddress: migrationaddress ?? "" }]),
  );
}
