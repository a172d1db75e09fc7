// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";

const PAGE = new URL("../../lib/docs/internals/security-tests.md", import.meta.url);

Deno.test("each threat on the page about security names tests that exist", async () => {
  const rows = (await Deno.readTextFile(PAGE)).split("\n- ").slice(1);
  assert.ok(rows.length > 25);
  for (const row of rows) {
    const tests = Array.from(row.matchAll(/`([\w/]+_test\.ts)`/g), ([, path]) => path);
    assert.ok(tests.length > 0, row);
    for (const path of tests) await Deno.stat(new URL(`../${path}`, import.meta.url));
  }
});
