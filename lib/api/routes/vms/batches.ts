// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { START_ROUTE } from "../../../model/batch.ts";
import { text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Batches } from "../../batches/batches.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Tracking } from "../../pipeline/tracking.ts";
import {
  BatchControlSchema,
  BatchResultSchema,
  BatchSchema,
  BatchStatusSchema,
  checkBatch,
} from "../../schema/batches.ts";
import { BatchQuerySchema } from "../../schema/queries.ts";
import { hostOfOperation, type OperationLookup, starterOf } from "../operations.ts";

/** Operations that send one request for each of several VMs, so that their client need not stay. */
export function addBatchOperations(
  endpoints: Endpoints,
  o: OperationLookup & { readonly tracking: Tracking; readonly batches: Batches },
): void {
  const { batches, tracking } = o;
  const hostOf = hostOfOperation(o.inventory);

  endpoints.add({
    id: "VmBatch",
    access: "operator",
    method: "post",
    path: "/batches",
    tag: "VMs",
    summary: "Change several VMs",
    description:
      "This host sends the request for each VM in your name, a few at a time. Each is checked by itself, and " +
      "is an operation of its own. If one fails, the others go on, unless stoponerror is set. If the batch " +
      "is cancelled, its token ends, or virtxd ends without `resume`, the VMs whose turn has not come stay " +
      "as they are. The `vm` of the batch means nothing: see its `objects`.",
    query: BatchQuerySchema,
    body: {
      schema: BatchSchema,
      rules: checkBatch,
      example: { route: START_ROUTE, items: [{ uuid: "7a1de39b-2b7a-4d0f-9d5c-3c1b0f6f7a10" }] },
    },
    answers: {
      200: { description: "The outcome for each VM, also with dry_run", schema: BatchResultSchema },
    },
    namedHost: () => "",
    isOwn: () => Promise.resolve(true),
    tracked: true,
    failures: ["cancelled"],
  }, async (input) => {
    const { acceptsLosses } = input.ticket.preference;
    const plan = await batches.plan(input.body, { ...input, acceptsLosses });
    if (input.query.dry_run === "true") return respondJson(200, await batches.dryRun(plan));
    return await tracking.answer(input, {
      targets: batches.targetsOf(plan),
      run: (_vm, control, id) => batches.run(id, plan, control),
      answer: (result) => respondJson(200, result),
    });
  });

  const ofBatch = {
    path: "/batches/{uuid}",
    tag: "Operations",
    at: hostOf,
    namedHost: hostOf,
    answers: { 200: { description: "The batch and its VMs", schema: BatchStatusSchema } },
  } as const;

  endpoints.add({
    ...ofBatch,
    id: "BatchGet",
    access: "viewer",
    method: "get",
    summary: "Get the progress of each VM of a batch",
    description: "Any host answers, by the id of the batch's operation.",
    query: z.strictObject({ since: text("The cursor of an earlier answer").optional() }),
  }, ({ uuid, query }) => respondJson(200, batches.status(uuid, query.since)));

  endpoints.add({
    ...ofBatch,
    id: "BatchControl",
    access: "operator",
    method: "put",
    summary: "Pause, continue or stop a batch",
    description:
      "VMs in progress are not affected. After a pause or a stop, the answer shows all that have begun.",
    body: { schema: BatchControlSchema, example: { mode: "stop" } },
    isOwn: async ({ uuid, request }, { name }) => await starterOf(o, uuid, request.signal) === name,
    dryRun: ({ uuid }) => Promise.resolve(void batches.status(uuid)),
  }, async ({ uuid, body }) => {
    await batches.setMode(uuid, body.mode);
    return respondJson(200, batches.status(uuid));
  });
}
