// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { respondJson } from "../../http/respond.ts";
import { HostState } from "../../model/enums.ts";
import { maySee } from "../../model/access/principal.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { MemberOf } from "../lists/list_items.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";

const TargetsSchema = z.array(
  z.object({
    targets: z.array(text("The address and port of a host")),
    labels: z.object({ instance: text("Its name"), arch: text("Its architecture") }),
  }).openapi("PrometheusTarget"),
);

/** The operation by which Prometheus finds all hosts through one. */
export function addDiscoveryOperation(
  endpoints: Endpoints,
  o: { readonly inventory: Pick<Inventory, "hosts">; readonly hostUuid: string; readonly memberOf: MemberOf },
): void {
  endpoints.add({
    id: "PrometheusTargets",
    access: "viewer",
    method: "get",
    path: "/sd/prometheus",
    tag: "Service",
    summary: "List the hosts for Prometheus",
    description: "For its http_sd_configs. A host that has failed stays, so that `up` shows it. Hosts that " +
      "have left, and those of openSUSE/virtx, are left out.",
    isFiltered: true,
    answers: { 200: { description: "One target for each host", schema: TargetsSchema } },
  }, ({ request, exchange: { principal } }) =>
    respondJson(
      200,
      [...o.inventory.hosts()].flatMap(({ uuid, def, cstate }) => {
        const { api, runs } = o.memberOf(uuid);
        const url = api || (uuid === o.hostUuid ? request.url : undefined); // a host without Serf has no address
        if (!url || cstate === HostState.left || runs === "prototype" || !maySee(principal, uuid)) return [];
        return [{ targets: [new URL(url).host], labels: { instance: def.name, arch: def.cpuarch.arch } }];
      }),
    ));
}
