// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { type BodyReader, invalidRequest, NO_BODY } from "../../http/body.ts";
import { announcesBody, showBody } from "../../http/get_body.ts";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { isUuid } from "../../model/uuid.ts";
import { requireInTime } from "../../peers/arrival.ts";
import { check } from "../../wire/check.ts";
import { UUID_RULE } from "../../wire/fields.ts";
import { type FilterFields, withFilter } from "../../wire/filter_body.ts";
import type { Exchange } from "./exchange.ts";
import type { Input, JsonBody, Operation, OperationHandler } from "./operation.ts";
import { readQuery } from "./query.ts";
import { readPreference } from "../../http/preferences.ts";
import { onBehalfOf } from "../../vm/queue/requester.ts";

/**
 * Reads and checks a request, and calls the handler. A GET without a body stays synchronous.
 * @param given the parameter in the path, if it has one
 * @throws HttpError or VirtxError with every field at fault
 */
export function serveOperation<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  handler: OperationHandler<Query, Body>,
  exchange: Exchange,
  given: Readonly<Record<string, string>>,
  bodies: BodyReader,
): Response | Promise<Response> {
  if (operation.filter && announcesBody(exchange.request)) {
    return serveFilter(operation, operation.filter, handler, exchange, bodies);
  }
  const issues: FieldIssue[] = [];
  const uuid = given.uuid?.toLowerCase() ?? "";
  if (uuid !== "" && !isUuid(uuid)) issues.push(fieldIssue("uuid", safe(UUID_RULE)));
  const query = readQuery(exchange.request.url, operation.query, issues);
  if (issues.length === 0 && "dry_run" in query && query.dry_run === "true") exchange.readsOnly = true;
  const input = {
    uuid,
    name: given.name ?? "",
    query,
    body: undefined as z.output<Body>,
    bytes: NO_BODY.bytes,
    request: exchange.request,
    exchange,
  };
  if (operation.hasBinaryBody) return serveBinary(() => handler(input), exchange, issues);
  if (operation.method !== "get") return serveBody(operation, handler, input, issues, bodies);
  // The body of a GET has no meaning (RFC 9110 §9.3.1).
  if (issues.length > 0) throw invalidRequest(issues);
  return handler(input);
}

/** Answers a list request whose filter may be in the body. */
async function serveFilter<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  fields: FilterFields,
  handler: OperationHandler<Query, Body>,
  exchange: Exchange,
  bodies: BodyReader,
): Promise<Response> {
  const { request } = exchange;
  showBody(request);
  if (request.body === null) {
    const known = Object.values(fields).join(", ");
    throw invalidRequest([fieldIssue("", msg`cannot be read; filter by query parameters: ${safe(known)}`)]);
  }
  const { value, bytes } = await readBody({ request, exchange }, bodies);
  const issues: FieldIssue[] = [];
  const url = withFilter(request.url, value, fields, issues);
  const query = readQuery(url, operation.query, issues);
  if (issues.length > 0) throw invalidRequest(issues);
  // Answers are cached by URL. So the handler gets a URL with the filter, and the client must not store the
  // answer under its own.
  const asked = new Request(url);
  const body = undefined as z.output<Body>;
  const response = await handler({ uuid: "", name: "", query, body, bytes, request: asked, exchange });
  response.headers.delete("etag");
  response.headers.set("cache-control", "no-store");
  return response;
}

async function serveBody<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  handler: OperationHandler<Query, Body>,
  input: Input<Query, Body>,
  issues: FieldIssue[],
  bodies: BodyReader,
): Promise<Response> {
  const { bytes, value } = await readBody(input, bodies);
  if (input.exchange.fromHost) requireInTime(input.request.headers);
  const body = checkBody(operation.body, value, issues);
  if (issues.length > 0) throw invalidRequest(issues);
  const { waitsIfBusy } = readPreference(input.request.headers);
  const isDryRun = input.query.dry_run === "true";
  return await onBehalfOf({ waitsIfBusy, isDryRun }, () => handler({ ...input, body, bytes }));
}

async function serveBinary(
  answer: () => Response | Promise<Response>,
  { connection }: Exchange,
  issues: readonly FieldIssue[],
): Promise<Response> {
  try {
    if (issues.length > 0) throw invalidRequest(issues);
    return await answer();
  } catch (error) {
    connection.held?.hangUpSoon(); // the rest of the body would be taken for the next request
    throw error;
  }
}

function readBody(
  { request, exchange }: Pick<Input<z.ZodObject, z.ZodType>, "request" | "exchange">,
  bodies: BodyReader,
) {
  // If the body is not read to its end, its rest would be taken for the next request.
  return bodies.json(request, () => exchange.connection.held?.hangUpSoon());
}

function checkBody<Body extends z.ZodType>(
  expected: JsonBody<Body> | undefined,
  given: unknown,
  issues: FieldIssue[],
): z.output<Body> {
  if (expected === undefined) {
    if (given !== undefined) issues.push(fieldIssue("", msg`must be empty, or null`));
    return undefined as z.output<Body>;
  }
  const before = issues.length;
  const body = check(expected.schema, given === undefined && expected.optional ? {} : given, issues);
  if (issues.length === before) issues.push(...expected.rules?.(body) ?? []);
  return body;
}
