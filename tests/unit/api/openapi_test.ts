// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type OpenApiDocument, operationsOf, type Schema } from "../../../lib/api/docs/openapi.ts";
import { clientFiles } from "../../../scripts/api_client.ts";
import { applySchemaSource } from "../../../scripts/reference/apply_schema.ts";
import { ALL_PARTS } from "../../support/all_parts.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { fixture, golden } from "../../support/fixtures.ts";
import { numberedUuid } from "../../support/vm_info.ts";

Deno.test("the OpenAPI document and the client generated from it are as agreed, byte for byte", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const text = await (await cluster.host(0).call("GET", "/openapi.json")).text();
  const document = JSON.parse(text);
  // The file has line breaks, so that differences can be read. They are the only difference.
  assert.equal(text, JSON.stringify(document));
  const readable = JSON.stringify(document, null, 2) + "\n";
  assert.equal(readable, golden("api/openapi.json", readable));
  const files = { ...clientFiles(document), "cli/apply/schema.gen.ts": applySchemaSource(document) };
  for (const [path, source] of Object.entries(files)) {
    assert.equal(source, golden(`../../lib/${path}`, source));
  }
});

Deno.test("no published pattern has a lookaround, which validators in Go and Rust refuse", () => {
  assert.equal(fixture("api/openapi.json").match(/"pattern": .*\(\?<?[=!].*/g), null);
});

/** Operations that change nothing, and are a POST because their question is a body. */
const QUESTIONS = ["KeptDiskPair", "PlacementRank", "PlacementPlan", "PlacementRebalancing"];
/** These change nothing but the sender's own session or account. */
const OF_SESSIONS = [
  "Login",
  "Enrol",
  "EnrolmentPrepare",
  "AccountPassword",
  "AccountSeed",
  "AccountAuthenticator",
  "AccountRecoveryCodes",
  "AccountSessionEnd",
  "SessionBegin",
  "SessionEnd",
  "SessionLink",
  "SessionRedeem",
  "SessionAuthorize",
  "SessionCallback",
  "OidcDevice",
  "RemoteLogin",
];

Deno.test("every operation says whom it is meant for: viewers only read, and only hosts do what is between hosts", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const { paths } = await (await cluster.host(0).call("GET", "/openapi.json")).json();
  const operations = Object.values<Record<string, Record<string, unknown>>>(paths)
    .flatMap((item) => Object.entries(item));
  assert.ok(operations.length > 40);
  for (const [method, { operationId, tags, "x-virtx-access": access }] of operations) {
    const allowed = operationId === "HostJoin" || operationId === "HostCertificatesRenewExpired"
      ? ["public"] // such a host has no valid certificate
      : String(tags) === "Between clusters"
      ? ["public"] // their handlers check the key of a remote
      : String(tags) === "Between hosts"
      ? ["peer"]
      : method === "get" || [...QUESTIONS, ...OF_SESSIONS].includes(String(operationId))
      ? ["public", "viewer", "operator", "admin"]
      : ["operator", "admin"];
    assert.ok(allowed.includes(String(access)), `${operationId}: ${access}`);
  }
});

Deno.test("the summary of every operation on a VM mentions it, since errors have its name there", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const { paths } = await (await cluster.host(0).call("GET", "/openapi.json")).json();
  const summaries = Object.entries<Record<string, { summary: string }>>(paths)
    .flatMap(([path, item]) => path.startsWith("/vms/{uuid}") ? Object.values(item) : [])
    .map(({ summary }) => summary);
  assert.ok(summaries.length > 10);
  assert.deepEqual(summaries.filter((summary) => !/^[A-Z].*\ba VM\b(?!')/.test(summary)), []);
});

Deno.test("the document has nothing that generators of clients get wrong", () => {
  const document: OpenApiDocument = JSON.parse(fixture("api/openapi.json"));
  const faults: string[] = [];
  const look = (place: string, schema: Schema, isNamed = false) => {
    faults.push(
      ...["allOf", "anyOf", "oneOf", "default"].filter((key) => key in schema).map((key) =>
        `${place}: ${key}`
      ),
    );
    if (schema.properties && !isNamed) faults.push(`${place} has no name`);
    if (schema.type !== "string" && schema.enum?.length !== schema["x-enum-varnames"]?.length) {
      faults.push(`${place} has values without names`);
    }
    if (schema.items) look(`${place}[]`, schema.items);
    for (const [name, field] of Object.entries(schema.properties ?? {})) look(`${place}.${name}`, field);
  };
  for (const [name, shape] of Object.entries(document.components.schemas)) look(name, shape, true);
  for (const { operationId, parameters = [], requestBody, responses } of operationsOf(document)) {
    const bodies = [requestBody, ...Object.values(responses)].flatMap((part) =>
      Object.values(part?.content ?? {})
    );
    for (const { schema } of [...parameters, ...bodies]) look(operationId, schema);
  }
  assert.deepEqual(faults, []);
});

Deno.test("a change that has no dry run refuses the parameter, before anything is done", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const { call } = cluster.host(0);
  const changes = operationsOf(await (await call("GET", "/openapi.json")).json())
    .filter(({ method, parameters = [] }) =>
      method !== "GET" && !parameters.some(({ name }) => name === "dry_run")
    );
  // The others change nothing, or only the sender's own membership, password or session.
  assert.deepEqual(
    changes.filter(({ tags }) => !String(tags).startsWith("Between ")).map((one) => one.operationId).sort(),
    [
      "ImportSurvey",
      "IscsiDiscover",
      "KeptDiskPair",
      "StorageCheck",
      "PlacementRank",
      "PlacementPlan",
      "PlacementRebalancing",
      "TeamHandOverPlan",
      "Login",
      "Enrol",
      "EnrolmentPrepare",
      "AccountPassword",
      "AccountSeed",
      "AccountAuthenticator",
      "AccountRecoveryCodes",
      "SessionBegin",
      "SessionEnd",
      "SessionLink",
      "SessionRedeem",
      "SecretCompare",
      "SessionAuthorize",
      "SessionCallback",
      "OidcDevice",
      "RemoteLogin",
      "FenceDeviceTest",
      "HostJoin",
      "HostCertificatesRenewExpired",
    ].sort(),
  );
  for (const { operationId, method, path, requestBody } of changes) {
    const url = `${path.replace(/\{\w+\}/, numberedUuid(1))}?dry_run=true`;
    const response = await call(method, url, requestBody?.content["application/json"]?.example);
    const { errors } = await response.json();
    assert.equal(response.status, 400, operationId);
    assert.partialDeepStrictEqual(errors[0], {
      field: "dry_run",
      message: "is not possible with this operation, so nothing was done",
    });
  }
});

Deno.test("a request without any query is refused if a parameter is required", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const { call } = cluster.host(0);
  let tried = 0;
  for (
    const { operationId, method, path, parameters = [], requestBody } of operationsOf(
      JSON.parse(fixture("api/openapi.json")),
    )
  ) {
    const required = parameters.filter((one) => one.in === "query" && one.required).map(({ name }) => name);
    if (required.length === 0) continue;
    const body = requestBody?.content["application/json"]?.example;
    const response = await call(method, path.replace(/\{\w+\}/, numberedUuid(1)), body);
    const { errors = [] } = await response.json();
    assert.deepEqual([response.status, errors.map(({ field = "" }) => field)], [400, required], operationId);
    tried++;
  }
  assert.ok(tried > 15);
});
