// SPDX-License-Identifier: GPL-2.0-or-later
import { ASIDE_MS, ifKnown, orTell } from "../../../client/optional.ts";
import { haLines, haVmRecord } from "../../../cli/views/ha_status.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { ExtraDetails } from "../../../cli/core/extra_details.ts";

/** A VM's HA state, for `vm get`. */
export async function haDetails(cluster: Cluster, uuid: string, now: number): Promise<ExtraDetails> {
  let unknown: string | undefined;
  const request = cluster.call("GET /vms/{uuid}/ha", { uuid, timeoutMs: ASIDE_MS });
  const ha = await ifKnown(orTell(request, "HA", (_, reason) => unknown = reason));
  return {
    record: { ha: ha ? haVmRecord(ha) : null, haunknown: unknown ?? null },
    lines: ha ? haLines(ha, now) : unknown ? [["HA", `unknown: ${unknown}`]] : [],
  };
}
