// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import fc from "fast-check";
import { type DrawnRequest, drawnRequest, KNOWN, type OpenApiDocument } from "./openapi_arbitrary.ts";

/** If a request takes longer than this, something hangs. */
const PATIENCE_MS = 60_000;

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
  const property = fc.asyncProperty(drawnRequest(document), async (drawn) => {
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
  await fc.assert(property, { numRuns: o.runs });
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
  const { promise: tooLate, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => reject(new Error(`no answer within ${PATIENCE_MS} ms`)), PATIENCE_MS);
  try {
    return await Promise.race([o.send(request), tooLate]);
  } finally {
    clearTimeout(timer);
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
