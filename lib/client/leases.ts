// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "./cluster.ts";
import { ifAnswered } from "./optional.ts";

/** The keys of all leases. Undefined if the server cannot tell, or does not tell this user. */
export async function leaseKeys(cluster: Cluster): Promise<ReadonlySet<string> | undefined> {
  const keys = await ifAnswered(cluster.call("GET /leases/keys", { timeoutMs: 3_000 }));
  return keys && new Set(keys.items);
}
