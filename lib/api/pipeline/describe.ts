// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteConfig } from "@asteasolutions/zod-to-openapi";
import * as z from "../../wire/zod.ts";
import type { ErrorKind } from "../../model/error.ts";
import type { Answer, Operation, RequestHeader } from "./operation.ts";
import { statusOf, titleOf } from "../../wire/failure_kinds.ts";
import { IDEMPOTENCY_KEY_PATTERN } from "../../http/preferences.ts";
import { PROBLEM_JSON } from "../../http/problem.ts";
import { BYTES_TYPE, JSON_TYPE } from "../../http/respond.ts";
import { mapValues } from "../../std/map_values.ts";
import { text, Uuid } from "../../wire/fields.ts";
import { TrackedOperationSchema } from "../../wire/operations.ts";
import { ProblemSchema } from "../../wire/problem.ts";

const UuidInPath = z.object({ uuid: Uuid });
const NameInPath = z.object({ name: text("Its name or id") });

/** Failures that every operation can have. */
const ALWAYS: readonly ErrorKind[] = ["invalid", "denied", "internal", "unavailable"];

/** The same of operations that are not for everybody. */
const PROTECTED: readonly ErrorKind[] = [...ALWAYS, "unauthenticated", "too_many_requests"];

/** Failures of requests that are forwarded. */
const PASSED: readonly ErrorKind[] = ["unreachable", "unavailable", "timeout", "loop"];

/** Headers of answers to reads. */
const STALE = {
  "X-VirtX-Stale":
    "For how many seconds libvirt has been unavailable. What this host says of itself is from memory",
  "X-VirtX-Cluster-Stale":
    "For how many seconds Serf has been unavailable. What is said of other hosts is from memory",
  "X-VirtX-Incomplete": "Why VMs may be missing: the hosts that have not reported theirs yet",
};

/** Request headers of changes. Idempotency keys must be unique, so each operation has its own example. */
const trackedHeaders = (operation: string): Readonly<Record<string, RequestHeader>> => ({
  Prefer: {
    description:
      "respond-async: answer 202 at once and continue in the background (RFC 7240). With wait=10 as well, only if it takes " +
      "longer than 10 s. wait-if-busy: wait for a backup of the VM or similar work, instead of vm_busy. " +
      "accept-losses: make an update that would otherwise fail with unaccepted_loss",
    example: "respond-async",
  },
  "Idempotency-Key": {
    description:
      "Chosen by the client: 1 to 200 visible ASCII characters, such as a UUID. For a day, the same request with the same key is " +
      "carried out once and gets the same answer. If it failed, it is tried again. A different request with the key is refused " +
      "(422). The host that carries out the request keeps the key. So send a retry to any host if the request names its VM or " +
      "host, and to the same host otherwise. After a migration, look at its operation instead, since the VM may be on " +
      "another host",
    example: `"${operation}-of-web1-on-monday"`,
    pattern: IDEMPOTENCY_KEY_PATTERN,
  },
});

/** Headers of answers to changes. */
const TRACKED = { "X-VirtX-Operation": "The id of the operation, for OperationGet. Errors have it as well" };

/** Describes an operation for the OpenAPI document. */
export function describeOperation<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
): RouteConfig {
  const { id, access, method, path, tag, summary, deprecated, query, body } = operation;
  const description = deprecated
    ? `Deprecated since ${deprecated.since}. ${deprecated.instead}\n\n${operation.description ?? ""}`.trim()
    : operation.description;
  const headers = { ...operation.tracked && trackedHeaders(id), ...operation.headers };
  return {
    operationId: id,
    "x-virtx-access": access,
    ...operation.forTeams && { "x-virtx-teams": operation.forTeams.needs },
    method,
    path,
    tags: [tag],
    summary,
    ...(description !== undefined && { description }),
    ...(deprecated && { deprecated: true }),
    ...(access === "public" && { security: [] }),
    request: {
      ...(path.includes("{uuid}") && { params: UuidInPath }),
      ...(path.includes("{name}") && { params: NameInPath }),
      ...(query && { query }),
      ...(Object.keys(headers).length > 0 && { headers: z.object(mapValues(headers, requestHeaderSchema)) }),
      // OpenAPI 3.1's spelling. With format: binary, openapi-generator's Rust client does not compile.
      ...operation.hasBinaryBody &&
        { body: { content: { [BYTES_TYPE]: { schema: { type: "string", contentMediaType: BYTES_TYPE } } } } },
      ...(body && {
        body: {
          required: body.optional !== true,
          content: {
            [JSON_TYPE]: { schema: body.schema, ...("example" in body && { example: body.example }) },
          },
        },
      }),
    },
    responses: { ...successes(operation), ...failures(operation) },
  };
}

function successes(
  { answers, method, tag, tracked }: Operation<z.ZodObject, z.ZodType>,
): RouteConfig["responses"] {
  const stale = method === "get" && (tag === "VMs" || tag === "Hosts") ? STALE : {};
  const common = { ...stale, ...(tracked && TRACKED) };
  const all = tracked ? { ...answers, 202: accepted(answers[202]) } : answers;
  return Object.fromEntries(
    Object.entries(all).map(([status, { description, schema, type, headers }]) => [status, {
      description,
      ...(schema && { content: { [type ?? JSON_TYPE]: { schema } } }),
      headers: z.object(mapValues({ ...headers, ...common }, headerSchema)),
    }]),
  );
}

/** The 202 answer of a change. Some operations have one of their own. */
function accepted(own: Answer | undefined): Answer {
  const begun = "With Prefer: respond-async: the operation, which has begun";
  return {
    description: own ? `${own.description}. ${begun}` : begun,
    schema: TrackedOperationSchema,
    headers: {
      Location: "With Prefer: respond-async: the path of the operation",
      "Preference-Applied": "respond-async",
    },
  };
}

function failures(
  { access, path, body, at, tracked, failures = [] }: Operation<z.ZodObject, z.ZodType>,
): RouteConfig["responses"] {
  const kinds = [
    ...(access === "public" ? ALWAYS : PROTECTED),
    ...(path.includes("{") ? ["not_found" as const] : []),
    ...failures,
  ];
  if (at !== undefined) kinds.push(...PASSED);
  if (tracked) kinds.push("conflict");
  const titles = new Map(kinds.map((kind) => [statusOf(kind), titleOf(kind)]));
  if (body) {
    titles.set(408, "The body did not arrive in time");
    titles.set(413, "The body is longer than 1 MiB").set(415, "The body is not application/json");
  }
  const content = { [PROBLEM_JSON]: { schema: ProblemSchema } };
  return Object.fromEntries(
    [...titles].toSorted(([a], [b]) => a - b).map((
      [status, description],
    ) => [status, { description, content }]),
  );
}

function requestHeaderSchema({ description, example, pattern }: RequestHeader): z.ZodType {
  return z.string().optional().openapi({ description, example, ...(pattern !== undefined && { pattern }) });
}

function headerSchema(description: string): z.ZodType {
  return z.string().optional().openapi({ description });
}
