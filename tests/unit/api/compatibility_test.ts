// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { OpenApiDocument, OperationObject, Schema } from "../../../lib/api/docs/openapi.ts";
import { brokenPromises } from "../../support/api_compatibility.ts";

/** A document with one operation, which takes and answers the same shape. */
function documentWith(shape: Schema, more: Partial<OperationObject> = {}): OpenApiDocument {
  const content = { "application/json": { schema: { $ref: "#/components/schemas/Thing" } } };
  const put = {
    "operationId": "Put",
    "x-virtx-access": "operator",
    "tags": [],
    "summary": "",
    "requestBody": { content },
    "responses": { 200: { description: "", content } },
    ...more,
  };
  const info = { title: "", version: "", description: "" };
  return { openapi: "3.1.0", info, paths: { "/thing": { put } }, components: { schemas: { Thing: shape } } };
}

const withField = (size: Schema, required: readonly string[] = []) =>
  documentWith({ type: "object", properties: { size }, required });
const SIZE = { type: "integer", maximum: 9 };
const EMPTY = documentWith({ type: "object" });

Deno.test("additions break nothing, and everything else is found", () => {
  const query = { name: "all", in: "query", schema: { type: "boolean" } } as const;
  const named = (...names: string[]) =>
    withField({ type: "integer", enum: [0, 1], "x-enum-varnames": names });
  const cases: readonly (readonly [OpenApiDocument, OpenApiDocument, ...string[]])[] = [
    [EMPTY, withField(SIZE)],
    [withField(SIZE), withField({ type: "integer" })],
    [documentWith({}), documentWith({}, { parameters: [query] })],
    [withField(SIZE), EMPTY, "Put body.size is gone", "Put 200.size is gone"],
    [EMPTY, withField(SIZE, ["size"]), "Put body.size is required"],
    [withField(SIZE, ["size"]), withField(SIZE), "Put 200.size may be missing"],
    [withField(SIZE), withField({ ...SIZE, maximum: 8 }), "Put body.size has the maximum 8"],
    [withField({ enum: ["a", "b"] }), withField({ enum: ["a", "c"] }), "Put body.size no longer takes b"],
    [
      named("on"),
      named("off", "on"),
      "Put body.size no longer has on as 0",
      "Put 200.size no longer has on as 0",
    ],
    [
      withField({ type: "string" }),
      withField({ type: ["string", "null"] }),
      "Put 200.size has the type string,null instead of string",
    ],
    [documentWith({}, { parameters: [query] }), documentWith({}), "Put parameter all is gone"],
    [
      documentWith({}),
      documentWith({}, { parameters: [{ ...query, required: true }] }),
      "Put parameter all is required",
    ],
    [documentWith({}), documentWith({}, { "x-virtx-access": "admin" }), "Put needs admin"],
    [documentWith({}), documentWith({}, { responses: {} }), "Put 200 is gone"],
    [EMPTY, { ...EMPTY, paths: {} }, "Put (PUT /thing) is gone"],
  ];
  for (const [old, now, ...expected] of cases) assert.deepEqual(brokenPromises(now, [old]), expected);
});

Deno.test("a field or an operation may go after two releases have deprecated it, and not after one", () => {
  const cases = [
    [withField(SIZE), withField({ ...SIZE, deprecated: true }), EMPTY],
    [documentWith({}), documentWith({}, { deprecated: true }), { ...EMPTY, paths: {} }],
  ] as const;
  for (const [normal, deprecated, without] of cases) {
    assert.deepEqual(brokenPromises(without, [deprecated, deprecated]), []);
    assert.notDeepEqual(brokenPromises(without, [deprecated, normal]), []);
    assert.notDeepEqual(brokenPromises(without, [deprecated]), []);
  }
});
