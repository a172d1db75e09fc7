// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { csvText } from "../../../../lib/cli/output/csv.ts";

/** Reads CSV as RFC 4180 describes it. */
function rowsOf(text: string) {
  const rows: string[][] = [[]];
  for (const [, quoted, bare = "", end] of text.matchAll(/(?:"((?:[^"]|"")*)"|([^",\n]*))([,\n])/gy)) {
    rows.at(-1)?.push(quoted?.replaceAll('""', '"') ?? bare);
    if (end === "\n") rows.push([]);
  }
  return rows.slice(0, -1);
}

Deno.test("csvText has a column for each field of any record", () => {
  const records = [
    { name: "a", free: -1, custom: null, hosts: ["x", "y"] },
    { name: 'b, "c"', custom: { name: "env" }, hosts: [{ up: true }] },
  ];
  assert.equal(
    csvText(records, true),
    'name,free,hosts,custom.name\na,-1,x y,\n"b, ""c""",,"[{""up"":true}]",env\n',
  );
  assert.equal(csvText([{ name: "a" }], false), "a\n");
  assert.equal(csvText([], true), "");
});

Deno.test("csvText keeps any text in its cell, and lets none begin a formula", async () => {
  assert.equal(csvText([{ note: "=SUM(A1)" }], false), "'=SUM(A1)\n");
  const text = fc.string({ unit: fc.constantFrom(...'=+-@;,"\t\r\n a1ä') });
  await fc.assert(fc.property(text, text, (key, note) => {
    const rows = rowsOf(csvText([{ first: 1, [`${key}k`]: note, last: 2 }], true));
    assert.deepEqual(rows.map((row) => row.map((cell) => cell.replaceAll("'", ""))), [
      ["first", `${key}k`, "last"],
      ["1", note, "2"],
    ]);
    for (const cell of rows.flat()) assert.doesNotMatch(cell, /(^|[;\t\r\n])\s*[=+\-@]/);
  }));
});
