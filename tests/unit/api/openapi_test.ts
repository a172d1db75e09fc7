// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ALL_PARTS } from "../../support/all_parts.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { golden } from "../../support/fixtures.ts";

Deno.test("the OpenAPI document is the one that was agreed on, byte for byte", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const text = await (await cluster.host(0).call("GET", "/openapi.json")).text();
  const document = JSON.parse(text);
  // The file has line breaks, so that differences can be read. They are the only difference.
  assert.equal(text, JSON.stringify(document));
  const readable = JSON.stringify(document, null, 2) + "\n";
  assert.equal(readable, golden("api/openapi.json", readable));
});

/** Operations that change nothing, and are a POST because their question is a body. */
const QUESTIONS = ["PlacementRank", "PlacementPlan", "PlacementRebalancing"];

Deno.test("every operation says whom it is meant for: viewers only read, and only hosts do what is between hosts", async () => {
  await using cluster = await ApiCluster.start(1, ALL_PARTS);
  const { paths } = await (await cluster.host(0).call("GET", "/openapi.json")).json();
  const operations = Object.values<Record<string, Record<string, unknown>>>(paths)
    .flatMap((item) => Object.entries(item));
  assert.ok(operations.length > 40);
  for (const [method, { operationId, tags, "x-virtx-access": access }] of operations) {
    const allowed = operationId === "HostJoin"
      ? ["public"] // a new host has nothing but its invitation
      : String(tags) === "Between hosts"
      ? ["peer"]
      : method === "get" || QUESTIONS.includes(String(operationId))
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
