// SPDX-License-Identifier: GPL-2.0-or-later
import { sharesOfHosts, visibleVms } from "../../../api/visible_vms.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { ConsistencySchema } from "../../../api/routes/vms/snapshots.ts";
import { respondJson } from "../../../http/respond.ts";
import { LABEL, LABEL_RULE } from "../../../model/placement_rules.ts";
import { given } from "../../../std/given.ts";
import { flag, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { HostSnapshots, SnapshotFilter } from "../server/host_snapshots.ts";

const Query = z.strictObject({
  name: text("Only the snapshots with this name").regex(LABEL, LABEL_RULE).optional(),
  sizes: z.enum(["true", "false"]).optional().openapi({ description: "false: do not touch the storage" }),
});

const ListSchema = z.object({
  items: z.array(
    z.object({
      vm: Uuid,
      vmname: text("The name of its VM"),
      name: text("Its name"),
      description: text("A free-text description"),
      taken: timestamp("When it was taken"),
      consistency: ConsistencySchema,
      current: flag("Whether the VM's present state comes from it"),
      job: text("The snapshot job that took it").optional(),
      physical: int64(
        "MiB that it holds in files: what was written before it, and its memory. Missing until it is " +
          "measured: ask again",
      ).optional(),
      growth: int64("MiB that were written after it, up to the next snapshot. Measured with physical")
        .optional(),
    }).openapi("ClusterSnapshot"),
  ),
  missing: z.array(
    z.object({
      host: Uuid.optional(),
      vm: Uuid.optional(),
      reason: text("Why the snapshots of this host or VM are not listed"),
    }).openapi("UnlistedSnapshots"),
  ),
}).openapi("ClusterSnapshotList");

const COMMON = {
  access: "viewer",
  method: "get",
  tag: "Snapshots",
  query: Query,
} as const;

function filterOf({ name, sizes }: z.output<typeof Query>): SnapshotFilter {
  return { name, measures: sizes !== "false" };
}

export function addSnapshotListOperations(api: RouteContext, snapshots: HostSnapshots): void {
  api.endpoints.add({
    ...COMMON,
    id: "ClusterSnapshotList",
    path: "/snapshots",
    summary: "List the snapshots of all VMs",
    description: "Each host measures for up to 1.5 s, and then goes on in the background. So slow storage " +
      "leaves sizes out, but delays nothing. Sizes are up to ten minutes old.",
    isFiltered: true,
    answers: { 200: { description: "The oldest first", schema: ListSchema } },
  }, async ({ query, exchange, request }) => {
    const vms = visibleVms(api, exchange.principal);
    const { shares, missing } = await sharesOfHosts(api, vms.values(), {
      path: (host) => `/hosts/${host}/snapshots?${new URLSearchParams(given(query))}`,
      own: () => snapshots.list(filterOf(query)),
      parse: (answer) => ListSchema.safeParse(answer).data,
      signal: request.signal,
    });
    // During a migration, two hosts have the VM.
    const ofOwners = <Item extends { readonly vm?: string | undefined }>(
      host: string,
      all: readonly Item[],
    ) => all.filter(({ vm = "" }) => vms.get(vm)?.host === host);
    return respondJson(200, {
      items: [...shares].flatMap(([host, { items }]) => ofOwners(host, items)).sort((a, b) =>
        a.taken - b.taken
      ),
      missing: [
        ...missing.map(({ host, reason }) => ({ host, reason })),
        ...[...shares].flatMap(([host, share]) => ofOwners(host, share.missing)),
      ],
    });
  });

  api.endpoints.add({
    ...COMMON,
    id: "HostSnapshotList",
    path: "/hosts/{uuid}/snapshots",
    summary: "List the snapshots of a host's VMs",
    description: "The host's share of ClusterSnapshotList.",
    at: ({ uuid }) => uuid,
    answers: { 200: { description: "By VM", schema: ListSchema } },
    failures: ["not_found", "unavailable", "unreachable", "timeout"],
  }, async ({ query }) => respondJson(200, await snapshots.list(filterOf(query))));
}
