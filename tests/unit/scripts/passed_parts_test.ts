// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PassedParts } from "../../../scripts/test/passed_parts.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("what has passed counts in resumed runs, until a run begins anew", async () => {
  await using dir = await TempDir.create();
  const open = (commit: string, resumes: boolean) =>
    PassedParts.open(`${dir.path}/lab/passed.txt`, { commit, resumes });
  await (await open("one", true)).add("a");
  await (await open("two", true)).add("b");
  const resumed = await open("three", true);
  assert.match(`${resumed.before("a")}, ${resumed.before("b")}`, /^on [\d-]+ at one, on [\d-]+ at two$/);
  assert.equal(resumed.before("c"), undefined);
  assert.equal((await open("four", false)).before("a"), undefined);
  assert.equal((await open("five", true)).before("a"), undefined);
});
