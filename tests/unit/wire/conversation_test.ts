// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Schema, Validator } from "@cfworker/json-schema";
import { type OpenApiDocument, operationsOf } from "../../../lib/api/docs/openapi.ts";
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import type { FieldIssue } from "../../../lib/model/error.ts";
import { STATES_PATH } from "../../../lib/peers/http_peers.ts";
import { check } from "../../../lib/wire/check.ts";
import { parseDomainStatus, parseTargetCheck, parseVerdict } from "../../../lib/wire/migrations.ts";
import { TrackedOperationSchema } from "../../../lib/wire/operations.ts";
import { parseStates, parseVector, WantsSchema } from "../../../lib/wire/origins.ts";
import type * as z from "../../../lib/wire/zod.ts";
import { answerProblem } from "../../support/documented_answers.ts";
import { jsonFixture } from "../../support/fixtures.ts";
import { hostConversation, type Said } from "../../support/host_conversation.ts";
import type { Conversation } from "../../support/releases/conversation.ts";
import { numberedUuid } from "../../support/vm_info.ts";

/** scripts/record_release.ts writes it from the previous release. If a test fails, fix the product. */
const { version, staged: RECORDED, overheard } = jsonFixture("wire/conversation.json") as
  & Conversation
  & { readonly version: string };

function recorded(request: string): Said {
  const found = RECORDED.find((said) => said.request.startsWith(request));
  assert.ok(found, request);
  return found;
}

/** Parses a value by a schema. Fails if the schema refuses it. */
function reader<S extends z.ZodType>(schema: S): (value: unknown) => unknown {
  return (value) => {
    const issues: FieldIssue[] = [];
    const result = check(schema, value, issues);
    assert.deepEqual(issues, []);
    return result;
  };
}

/** Fails unless all old fields are there with the same values. There may be more fields. */
function assertKeeps(now: unknown, before: unknown, at: string): void {
  if (typeof before !== "object" || before === null) return assert.deepEqual(now, before, at);
  assert.ok(typeof now === "object" && now !== null, at);
  if (Array.isArray(before)) assert.equal((now as unknown[]).length, before.length, at);
  const fields = new Map(Object.entries(now));
  for (const [name, value] of Object.entries(before)) assertKeeps(fields.get(name), value, `${at}.${name}`);
}

Deno.test("the conversation is that of the previous release", () => assert.equal(version, PREVIOUS_VERSION));

Deno.test("a host sends and answers everything that hosts of the version before rely on", async () => {
  const now = await hostConversation();
  assert.deepEqual(now.map(({ request }) => request), RECORDED.map(({ request }) => request));
  for (const [at, { request, sent, answered }] of RECORDED.entries()) {
    assertKeeps(now[at]?.sent, sent, `${request} sent`);
    assertKeeps(now[at]?.answered, answered, `${request} answered`);
  }
});

Deno.test("everything that a host of the version before sends and answers is understood, and nothing is lost", () => {
  const states = recorded("POST /cluster/states");
  const check = recorded("POST /cluster/migration-check");
  const cases: readonly [read: (value: unknown) => unknown, values: readonly unknown[]][] = [
    [parseVector, recorded("GET /cluster/vector").answered],
    [reader(WantsSchema), states.sent],
    [parseTargetCheck, check.sent],
    [parseVerdict, check.answered],
    [parseDomainStatus, recorded(`GET /cluster/migrations/${numberedUuid(1)}`).answered],
    [reader(TrackedOperationSchema), recorded("GET /operations/").answered],
  ];
  for (const [read, values] of cases) {
    assert.ok(values.length > 0);
    for (const value of values) assert.deepEqual(read(value), value);
  }
  assert.equal(states.answered.length, 2);
  for (const state of states.answered) {
    assertKeeps({ ...parseStates([state])[0], more: false }, state, "state");
  }
});

Deno.test("this version has the routes, and takes the bodies, that real hosts of the version before have used", () => {
  const document = jsonFixture("api/openapi.json") as OpenApiDocument;
  // /vms/import is no /vms/{uuid}.
  const operations = [...operationsOf(document)].sort((a, b) =>
    a.path.split("{").length - b.path.split("{").length
  );
  const bodyOf = ({ requestBody }: typeof operations[number]) =>
    requestBody?.content["application/json"]?.schema as Schema | undefined;
  const validator = new Validator(
    {
      components: { schemas: document.components.schemas },
      anyOf: operations.flatMap((one) => bodyOf(one) ?? []),
    },
    { schemaKeywords: { components: "schema", schemas: "map" } },
  );
  const used = new Set<string>();
  for (const { request, sent, status, answered } of overheard) {
    const [method = "", path = ""] = request.split(/[ ?]/);
    const operation = operations.find((one) =>
      one.method.toUpperCase() === method &&
      new RegExp(`^${one.path.replace(/\{\w+\}/g, "[^/]+")}$`).test(path)
    );
    assert.ok(operation, request);
    used.add(operation.operationId);
    const schema = bodyOf(operation);
    for (const body of sent.filter((one) => one !== null)) { // null stands for no body
      assert.ok(schema, request);
      assert.deepEqual(validator.validateAt(body, schema).errors, [], request);
    }
    // All routes fail in one format, and the lines of states are read below.
    if (status >= 400 || path === STATES_PATH) continue;
    for (const answer of answered) {
      assert.equal(answerProblem(method, path, status, JSON.stringify(answer)), undefined);
    }
  }
  assert.ok(used.size >= 20, `only ${[...used]}`);
});

Deno.test("nothing is lost of the states and migration checks of real hosts of the version before", () => {
  const cases: readonly [request: string, part: "sent" | "answered", read: (value: unknown) => unknown][] = [
    ["GET /cluster/vector", "answered", parseVector],
    [`POST ${STATES_PATH}`, "answered", (state) => ({ ...parseStates([state])[0], more: false })],
    ["POST /cluster/migration-check", "sent", parseTargetCheck],
    ["POST /cluster/migration-check", "answered", parseVerdict],
  ];
  for (const [request, part, read] of cases) {
    const values = overheard.filter((one) => one.request.startsWith(request)).flatMap((one) => one[part]);
    assert.ok(values.length > 0, request);
    for (const value of values) assertKeeps(read(value), value, request);
  }
});
