// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { readAnswer, readAs } from "../../../lib/client/read.ts";
import { requestFor, type Route } from "../../../lib/client/routes.ts";
import { ANSWERS } from "../../../lib/client/shapes.gen.ts";
import { HostState, Runstate } from "../../../lib/model/enums.ts";
import { jsonFixture } from "../../support/fixtures.ts";
import { type JsonSchema, type OpenApiDocument, valid } from "../../support/openapi_arbitrary.ts";

type Answer = { readonly content?: Readonly<Record<string, { readonly schema: JsonSchema }>> } | undefined;

const RELEASES = [...Deno.readDirSync(new URL("../../fixtures/api/released", import.meta.url))];

for (const file of ["openapi.json", ...RELEASES.map(({ name }) => `released/${name}`)]) {
  Deno.test(`the client reads every answer that ${file} allows`, async () => {
    // The client checks no patterns, and generating strings for them is slow.
    const text = JSON.stringify(
      jsonFixture(`api/${file}`),
      (key, value) => key === "pattern" ? undefined : value,
    );
    const document: OpenApiDocument = JSON.parse(text);
    let count = 0;
    for (const route of Object.keys(ANSWERS) as Route[]) {
      const [method = "", path = "", dryRun] = route.split(/[ ?]/);
      const responses = document.paths[path]?.[method.toLowerCase()]?.responses;
      const schema = (dryRun ? ["2XX", 200] : [201, 202, 200])
        .map((status) => (responses?.[status] as Answer)?.content?.["application/json"]?.schema).find(
          Boolean,
        );
      if (schema === undefined) continue;
      count++;
      await fc.assert(fc.property(valid(document, schema), (body) => void readAnswer(route, body)), {
        numRuns: 50,
        seed: 1,
      });
    }
    assert.ok(count >= 10, `${count} routes`);
  });
}

Deno.test("fields that openSUSE/virtx does not send get their defaults", () => {
  assert.partialDeepStrictEqual(readAs("VmRunstate", { runstate: Runstate.paused, host: "h" }), {
    lastrunstate: Runstate.paused,
    cstate: HostState.active,
  });
  const progress = { total: 3, transferred: 2, remaining: 1, rate: 0.5 };
  assert.partialDeepStrictEqual(readAs("MigrationInfo", { state: 1, progress }), {
    progress: { ...progress, downtime: 0 },
    target: "",
  });
  const cpudef = { model: "", nodes: 1, sockets: 1, cores: 1, threads: 1 };
  const def = { name: "go1", cpuarch: { arch: "x86_64", vendor: "" }, cpudef, osid: "", osv: "" };
  const fields = { ...def, cstate: 1, memoryavailable: 1, hpavailable: 0, ts: 0 };
  assert.partialDeepStrictEqual(readAs("HostListFields", fields), { ...fields, conditions: [], api: "" });
  assert.deepEqual(readAs("VmstatsOplog", { items: null }), { items: [] });
});

Deno.test("unknown fields of a newer host are dropped, and unknown enum values are no error", () => {
  assert.deepEqual(readAs("TrashedFile", { path: "/a", state: "new", more: 1 }), {
    path: "/a",
    state: "new",
    unseen: undefined,
  });
  assert.partialDeepStrictEqual(readAs("VmRunstate", { runstate: 99, cstate: 99, host: "h" }), {
    runstate: Runstate.none,
    cstate: HostState.invalid,
  });
  assert.equal(readAs("Consistency", "new"), "crash");
  const operation = { id: "", op: "", vm: "", host: "", state: "new", started: 1 };
  assert.equal(readAs("TrackedOperation", { ...operation, ended: 0 }).state, "running");
  assert.equal(readAs("TrackedOperation", { ...operation, ended: 2 }).state, "new");
});

Deno.test("a malformed answer is an error that names the route and the field", () => {
  const cases: readonly (readonly [Route, unknown, string])[] = [
    ["GET /vms", undefined, "body is not an object"],
    ["GET /vms", {}, "body.items is not a list"],
    ["GET /vms", { items: [{ uuid: 1 }] }, "body.items[0].uuid is not text"],
    ["GET /vms", { items: [], next: 1 }, "body.next is not text"],
    ["GET /vms/{uuid}", { uuid: "", def: { osdisk: {}, disks: 1 } }, "body.def is not a VM definition"],
    ["GET /vms/{uuid}/samples", { ts: [1], cpu: [null, "1"] }, "body.cpu[1] is not a number"],
    ["GET /defaults", { presets: [{ name: "", flags: { a: 1 } }] }, "body.presets[0].flags.a is not a list"],
  ];
  for (const [route, body, what] of cases) {
    assert.throws(() => readAnswer(route, body), {
      kind: "unavailable",
      message:
        `The server's answer is not as expected: ${route}, ${what}. Is it another version, or not virtxd at all?`,
    });
  }
});

Deno.test("parameters are escaped, and undefined ones are left out", () => {
  const secret = requestFor("DELETE /secrets/{name}", { name: "a/b ?$&", query: { force: undefined } });
  assert.deepEqual(secret, { method: "DELETE", path: "/secrets/a%2Fb%20%3F%24%26", body: undefined });
  assert.equal(requestFor("GET /vms", { query: { name: "a&b", limit: 0 } }).path, "/vms?name=a%26b&limit=0");
  const dry = requestFor("POST /vms/import?dry_run=true", { query: { duplicate_name: "allow" }, body: {} });
  assert.equal(dry.path, "/vms/import?dry_run=true&duplicate_name=allow");
});
