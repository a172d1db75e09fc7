// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { hostOfOperation } from "../../../api/routes/operations.ts";
import { respondJson } from "../../../http/respond.ts";
import { flag, int32, list, text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { CHECK_NAMES, DEFAULT_PARALLEL, PARALLEL_MAX } from "../model/checks.ts";
import type { ClusterTests } from "../server/service.ts";

const SELECTED_MAX = 2_000;

const Options = z.strictObject({
  hosts: list(Uuid, SELECTED_MAX, "The hosts that get VMs; empty: all"),
  pools: list(Uuid, SELECTED_MAX, "The pools that get disks; empty: all"),
  parallel: int32("Hosts at a time", PARALLEL_MAX, 1).default(DEFAULT_PARALLEL),
  cpu_model: text("The CPU model of the VMs").regex(/^[\w.-]{1,64}$/, "must be a CPU model").default(
    "host-model",
  ),
}).openapi("ClusterTestOptions");

const Summary = z.object({
  id: Uuid,
  passed: int32("The number of checks that have passed"),
  failed: int32("Those that have failed"),
  skipped: int32("Those that do not apply"),
}).openapi("ClusterTestSummary");

const Status = z.object({
  running: flag("Whether more checks may follow"),
  total: int32("The number of checks so far"),
  items: z.array(
    z.object({
      check: z.enum(CHECK_NAMES),
      host: text("The host's name; empty: the cluster"),
      target: text("The path of a pool, the name of a network, or empty"),
      result: z.enum(["passed", "failed", "skipped"]),
      ms: int32("How long it took, in milliseconds"),
      detail: text("Why it has failed or was skipped, or what was tested"),
      remedy: text("What to do about a failure"),
    }).openapi("ClusterTestCheck"),
  ),
}).openapi("ClusterTestStatus");

export function addTestOperations(
  { endpoints, tracking, inventory }: RouteContext,
  load: () => Promise<ClusterTests>,
): void {
  endpoints.add({
    id: "ClusterTest",
    access: "admin",
    method: "post",
    path: "/cluster/tests",
    tag: "Hosts",
    summary: "Test the cluster",
    description:
      "Checks the pools, networks and fence devices. On each host and pool, it starts, backs up, restores, " +
      "snapshots and migrates a throwaway VM. It removes what it has created, also if it is cancelled. " +
      "The `vm` of the operation means nothing.",
    body: { schema: Options, optional: true, example: { parallel: 2 } },
    answers: { 200: { description: "The test has ended, even if checks have failed", schema: Summary } },
    tracked: true,
    failures: ["not_found", "conflict", "cancelled"],
    dryRun: async ({ body }) => void await (await load()).plan(body),
  }, (input) =>
    tracking.answer(input, {
      run: async (_vm, control, id) => await (await load()).run(id, input.body, input, control),
      answer: (summary) => respondJson(200, summary),
    }));

  endpoints.add({
    id: "ClusterTestGet",
    access: "admin",
    method: "get",
    path: "/cluster/tests/{uuid}",
    tag: "Hosts",
    summary: "Get the checks of a cluster test",
    description:
      "Any host answers, by the id of the test's operation. A host keeps its last four tests until virtxd restarts.",
    query: z.strictObject({
      offset: text("How many checks to leave out").regex(/^\d{1,9}$/, "must be a number").optional(),
    }),
    answers: {
      200: { description: "Up to 500 checks, in the order in which they have ended", schema: Status },
    },
    at: hostOfOperation(inventory),
  }, async ({ uuid, query }) => respondJson(200, (await load()).status(uuid, Number(query.offset ?? 0))));
}
