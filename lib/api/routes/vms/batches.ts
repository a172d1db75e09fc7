// SPDX-License-Identifier: GPL-2.0-or-later
import { toError } from "../../../http/answer_error.ts";
import { HEADERS } from "../../../http/headers.ts";
import { problemOf } from "../../../http/problem.ts";
import { JSON_TYPE, respondJson } from "../../../http/respond.ts";
import { warningIn } from "../../../http/warning.ts";
import { isAway, VirtxError } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { delay } from "../../../std/delay.ts";
import { looseFields } from "../../../std/fields.ts";
import { flag, int32, text, Uuid } from "../../../wire/fields.ts";
import { TrackedOperationSchema } from "../../../wire/operations.ts";
import { ProblemSchema } from "../../../wire/problem.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Connection } from "../../pipeline/exchange.ts";
import type { Tracking } from "../../pipeline/tracking.ts";
import { BatchQuerySchema } from "../../schema/queries.ts";

const ROUTES = [
  "POST /vms/{uuid}/runstate/boot",
  "DELETE /vms/{uuid}/runstate/boot",
  "POST /vms/{uuid}/runstate/restart",
  "POST /vms/{uuid}/runstate/reset",
  "POST /vms/{uuid}/runstate/pause",
  "DELETE /vms/{uuid}/runstate/pause",
  "POST /vms/{uuid}/runstate/migrate",
  "DELETE /vms/{uuid}",
] as const;
const ITEMS_MAX = 10_000;
const PARALLEL_MAX = 64;
/** How often a long operation is looked up, and how often in a row its host may fail to answer. */
const LOOK_MS = 500;
const FAILED_LOOKS_MAX = 240;

const BatchSchema = z.strictObject({
  route: z.enum(ROUTES).openapi({ description: "The method and the path of the request for each VM" }),
  items: z.array(
    z.strictObject({
      uuid: Uuid,
      body: z.record(z.string(), z.unknown()).optional().openapi({ description: "The body of its request" }),
    }).openapi("BatchItem"),
  ).min(1).max(ITEMS_MAX),
  parallel: int32("How many are in progress at a time", PARALLEL_MAX, 1).default(4),
  stoponerror: flag("After a failure, skip the VMs whose turn has not come").default(false),
}).openapi("Batch");

const OutcomeSchema = z.object({
  uuid: Uuid,
  warning: text("What may surprise although it succeeded").optional(),
  error: ProblemSchema.optional(),
}).openapi("BatchOutcome");
const ResultSchema = z.object({ items: z.array(OutcomeSchema) }).openapi("BatchResult");

type Batch = z.output<typeof BatchSchema>;
type Outcome = z.output<typeof OutcomeSchema>;
/** Sends a request in the name of the batch's user. @throws VirtxError unless it succeeds */
type Ask = (method: string, path: string, body?: unknown) => Promise<Response>;

/** Dependencies of {@link addBatchOperation}. */
export interface BatchOptions {
  readonly tracking: Tracking;
  /** The whole pipeline, so that each request is authorized, limited, audited and forwarded as usual. */
  readonly send: (request: Request, connection: Connection) => Response | Promise<Response>;
  /** Aborts when virtxd begins to stop. */
  readonly stopping: AbortSignal;
}

/** The operation that sends one request for each of several VMs, so that its client need not stay. */
export function addBatchOperation(endpoints: Endpoints, { tracking, send, stopping }: BatchOptions): void {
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
      "is cancelled or virtxd ends, the VMs whose turn has not come stay as they are. The `vm` of the batch means nothing.",
    query: BatchQuerySchema,
    body: {
      schema: BatchSchema,
      example: { route: ROUTES[0], items: [{ uuid: "7a1de39b-2b7a-4d0f-9d5c-3c1b0f6f7a10" }] },
    },
    answers: { 200: { description: "The outcome for each VM, also with dry_run", schema: ResultSchema } },
    namedHost: () => "",
    isOwn: () => Promise.resolve(true),
    tracked: true,
    failures: ["cancelled"],
  }, async (input) => {
    const { principal, client, body: batch } = input;
    const ask: Ask = async (method, path, body) => {
      const headers = { "content-type": JSON_TYPE, "prefer": "respond-async, wait=1" };
      const sent = method === "GET" ? {} : { method, headers, body: JSON.stringify(body ?? null) };
      const connection = { loopback: false, principal, client: () => client };
      const response = await send(new Request(`http://localhost${path}`, sent), connection);
      if (!response.ok) throw toError(response, await response.text());
      return response;
    };
    if (input.query.dry_run === "true") {
      return respondJson(200, await runBatch(batch, "?dry_run=true", ask, stopping, stopping));
    }
    return await tracking.answer(input, {
      async run(_id, control) {
        let turn = 0;
        const waitsfor = () => `VM ${turn} of ${batch.items.length}`;
        if (batch.parallel === 1) {
          control.follow(() => ({ total: 0, done: 0, rate: 0, timeleft: 0, waitsfor: waitsfor() }));
        }
        const result = await runBatch(batch, "", ask, control.signal, stopping, () => turn++);
        const failed = result.items.filter(({ error }) => error !== undefined);
        const [first] = failed;
        if (first) control.warn(`${failed.length} of ${batch.items.length} failed: ${first.error?.detail}`);
        return result;
      },
      answer: (result) => respondJson(200, result),
    });
  });
}

async function runBatch(
  { route, items, parallel, stoponerror }: Batch,
  query: string,
  ask: Ask,
  cancelled: AbortSignal,
  stopping: AbortSignal,
  onTurn?: () => void,
): Promise<z.output<typeof ResultSchema>> {
  const [method = "", template = ""] = route.split(" ");
  const ended = AbortSignal.any([cancelled, stopping]);
  const outcomes: Outcome[] = [];
  let begun = 0;
  await forEachConcurrently(parallel, [...items.entries()], async ([at, { uuid, body }]) => {
    if (ended.aborted) return;
    const path = template.replace("{uuid}", uuid) + query;
    if (stoponerror && outcomes.some(({ error }) => error !== undefined)) {
      const skipped = new VirtxError("cancelled", "It was skipped, because an earlier VM failed");
      outcomes[at] = { uuid, error: problemOf(skipped, path) };
      return;
    }
    begun++;
    onTurn?.();
    try {
      outcomes[at] = { uuid, ...await outcomeOf(await ask(method, path, body), ask, ended) };
    } catch (error) {
      if (ended.aborted) return;
      if (!(error instanceof VirtxError)) throw error;
      outcomes[at] = { uuid, error: problemOf(error, path) };
    }
  });
  if (!ended.aborted) return { items: outcomes };
  const rest = `${begun} of ${items.length} VMs were processed, and the others are unchanged`;
  throw stopping.aborted
    ? new VirtxError("interrupted", `virtxd stopped during the batch: ${rest}`)
    : new VirtxError("cancelled", `The batch was cancelled: ${rest}`);
}

/** Waits for the end of the operation that a request has begun. */
async function outcomeOf(answer: Response, ask: Ask, signal: AbortSignal): Promise<Omit<Outcome, "uuid">> {
  const id = answer.headers.get(HEADERS.operation);
  if (answer.status !== 202 || id === null) return { warning: warningIn(answer.headers) || undefined };
  for (let failures = 0;; await delay(LOOK_MS, signal)) {
    try {
      const found = await (await ask("GET", `/operations/${id}`)).json();
      const { state, error, warning, result } = TrackedOperationSchema.parse(found);
      const warnings = [looseFields(result).text("warning"), warning].filter(Boolean);
      if (state !== "running") return { error, warning: warnings.join("; ") || undefined };
      failures = 0;
    } catch (error) {
      if (!isAway(error) || ++failures > FAILED_LOOKS_MAX) {
        throw VirtxError.wrap(error, `The outcome of operation ${id} is unknown`);
      }
    }
  }
}
