// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ClusterObjects } from "../../../lib/registry/cluster_objects.ts";
import { DEFAULTS } from "../../../lib/registry/defaults.ts";
import { VOLUME_POOLS } from "../../../lib/registry/volume_pool_record.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("a change of an object honours If-Match, and its dry run changes nothing", async () => {
  await using dir = await TempDir.create();
  const { call } = apiFixture({ defaults: new ClusterObjects(DEFAULTS, { tree: localTree(dir.path) }) });
  const headers = { "if-match": (await call("GET", "/defaults")).headers.get("etag") ?? "" };
  const statuses: number[] = [];
  for (const rest of ["a?dry_run=true", "b", "c?dry_run=true", "d"]) {
    statuses.push((await call("PUT", `/defaults/presets/${rest}`, { flags: {} }, headers)).status);
  }
  assert.deepEqual(statuses, [204, 204, 412, 412]);
  assert.deepEqual(await (await call("GET", "/defaults")).json(), {
    presets: [{ name: "b", flags: {} }],
    catalogue: "",
  });
});

Deno.test("the objects of a kind are listed, and shown with their status", async () => {
  await using dir = await TempDir.create();
  const objects = new ClusterObjects(VOLUME_POOLS, { tree: localTree(dir.path) });
  const spec = { name: "fast", lun: "36001", ready: true };
  await objects.change("fast", () => spec);
  const problemOf = (name: string) => Promise.resolve(`${name} is full`);
  const { call } = apiFixture({ objects: [{ id: "Pool", objects, problemOf }] });
  const get = async (rest: string) => await (await call("GET", `/objects/volume-pools${rest}`)).json();
  assert.deepEqual(await get(""), { items: [{ name: "fast", spec }] });
  assert.deepEqual(await get("/fast"), { spec, hosts: [{ host: HERE, problem: "fast is full" }] });
  for (const name of ["slow", "a%2Fb", "%25"]) assert.equal((await get(`/${name}`)).status, 404);
});
