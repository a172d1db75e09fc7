// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { OperationList, TrackedOperation } from "../../lib/model/api.gen.ts";
import { seedFor } from "./drawn_seed.ts";
import { type DrawnRequest, drawnRequest, KNOWN, type OpenApiDocument } from "./openapi_arbitrary.ts";

/** If a request takes longer than this, something hangs. */
const PATIENCE_MS = 60_000;

/** How often a request without an answer is checked for waiting for a guest. */
const LOOK_MS = 200;

/** What an operation may wait for as long as its request says. */
const REQUESTED_WAITS = ["the guest to shut down", "the guest to boot and start SSH", "the end of a pause"];

/** The statuses that are allowed for any request, whatever its operation declares. */
const ALWAYS = ["400", "403", "404", "405", "413", "415"];

export interface FuzzOptions {
  /** Sends one request; the path begins with "/". */
  readonly send: (request: Request) => Response | Promise<Response>;
  /** The base URL of the API. */
  readonly base: string;
  readonly runs: number;
  /** The UUIDs of existing VMs and hosts. VMs that are created during the test are added. */
  readonly known: string[];
  /** Changes requests that would have too much effect. Undefined omits the request. */
  readonly tame?: (request: DrawnRequest) => DrawnRequest | undefined;
}

type Api = Pick<FuzzOptions, "send" | "base">;

/** The number of answers with each status. */
export type FuzzTally = Map<number, number>;

/**
 * Sends random requests that are generated from the API's OpenAPI document, and checks each answer against
 * it: the operation declares the status, it is never 500, it arrives in time, and errors have problem
 * details.
 */
export async function fuzzApi(o: FuzzOptions): Promise<FuzzTally> {
  const document: OpenApiDocument = await (await o.send(new Request(`${o.base}/openapi.json`))).json();
  const tally: FuzzTally = new Map();
  let sent = 0;
  const property = fc.property(drawnRequest(document), async (drawn) => {
    const request = o.tame ? o.tame(drawn) : drawn;
    if (request === undefined) return;
    const response = await answered(o, request, sent++);
    const text = await textOf(response);
    tally.set(response.status, (tally.get(response.status) ?? 0) + 1);
    judge(request, response, text);
    if (request.operation.operationId === "VmCreate" && response.status === 201) {
      o.known.push(JSON.parse(text));
    }
  });
  await fc.assert(property, { numRuns: o.runs, seed: seedFor(`${o.runs} random requests`) });
  await cancelWaitsForGuests(o); // those of requests that were answered at once
  return tally;
}

/** Returns the body, or nothing if it never ends. */
async function textOf(response: Response): Promise<string> {
  if (response.headers.get("content-type") !== "text/event-stream") return await response.text();
  await response.body?.cancel();
  return "";
}

async function answered(
  o: FuzzOptions,
  { method, path, headers, body }: DrawnRequest,
  turn: number,
): Promise<Response> {
  const known = o.known[turn % o.known.length] ?? "";
  const request = new Request(o.base + path.replace(KNOWN, known), {
    method,
    headers,
    ...(body !== undefined && { body }),
  });
  return await answerTo(request, o);
}

/**
 * Sends a request, and throws if it hangs. A request may wait as long as it says for a guest that ignores its
 * shutdown or has no SSH server, so such a wait is cancelled, as a user would. The answer is then due.
 */
export async function answerTo(request: Request, api: Api): Promise<Response> {
  const answer = Promise.resolve(api.send(request));
  const end = performance.now() + PATIENCE_MS;
  while (performance.now() < end) {
    const response = await within(LOOK_MS, answer);
    if (response) return response;
    await within(end - performance.now(), cancelWaitsForGuests(api));
  }
  throw new Error(`no answer within ${PATIENCE_MS} ms`);
}

/** Returns undefined if the promise takes longer. */
async function within<T>(ms: number, promise: Promise<T>): Promise<T | undefined> {
  const { promise: tooLate, resolve } = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => resolve(undefined), ms);
  try {
    return await Promise.race([promise, tooLate]);
  } finally {
    clearTimeout(timer);
  }
}

async function cancelWaitsForGuests({ send, base }: Api): Promise<void> {
  const call = async (method: string, path: string) =>
    await (await send(new Request(`${base}/operations${path}`, { method }))).json();
  const { items }: OperationList = await call("GET", "?state=running&limit=1000");
  for (const { id } of items) {
    const { progress }: TrackedOperation = await call("GET", `/${id}`);
    if (REQUESTED_WAITS.includes(progress?.waitsfor ?? "")) await call("DELETE", `/${id}`);
  }
}

function judge({ operation }: DrawnRequest, response: Response, text: string): void {
  const { status, headers } = response;
  const declared = [...ALWAYS, ...Object.keys(operation.responses)];
  assert.notEqual(status, 500, text);
  assert.ok(
    declared.includes(String(status)) || (status === 200 && declared.includes("2XX")),
    `${operation.operationId} does not declare ${status}: ${text}`,
  );
  if (status >= 400) {
    assert.equal(headers.get("content-type"), "application/problem+json");
    assert.equal(JSON.parse(text).status, status);
  }
}
