// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import type { ReplicaList } from "../../../model/api.gen.ts";
import { startRuleOfReplica } from "../client/replicas.ts";

/** Lets a batch promote replicas in the start order of their VMs. */
export function orderPromotions({ batchRules }: Pick<RouteContext, "batchRules">): void {
  batchRules.set("POST /replicas/{uuid}/promote", async (requests) => {
    const { items } = await requests.read<ReplicaList>("/replicas");
    const replicas = new Map(items.map((replica) => [replica.uuid, replica]));
    return ({ uuid, body }) => {
      const replica = replicas.get(uuid);
      return replica && startRuleOfReplica(body?.start === false ? { ...replica, delay: 0 } : replica);
    };
  });
}
