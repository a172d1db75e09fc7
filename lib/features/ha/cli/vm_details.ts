// SPDX-License-Identifier: GPL-2.0-or-later
import { ASIDE_MS, ifKnown } from "../../../client/optional.ts";
import { haLines, haVmRecord } from "../../../cli/views/ha_status.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { ExtraDetails } from "../../../cli/core/extra_details.ts";

/** A VM's HA state, for `vm get`. */
export async function haDetails(cluster: Cluster, uuid: string, now: number): Promise<ExtraDetails> {
  const ha = await ifKnown(cluster.call("GET /vms/{uuid}/ha", { uuid, timeoutMs: ASIDE_MS }));
  return { record: { ha: ha ? haVmRecord(ha) : null }, lines: ha ? haLines(ha, now) : [] };
}
