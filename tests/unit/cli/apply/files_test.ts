// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { stringify } from "yaml";
import { parseEntries } from "../../../../lib/cli/apply/files.ts";
import { diffFields } from "../../../../lib/cli/apply/kind.ts";

const RUNS = { seed: 1, numRuns: 100 };

Deno.test("a field has its line in each format", () => {
  for (
    const [file, text] of Object.entries({
      "a.yaml": "\uFEFF---\r\n---\r\ndisks:\r\n  - size: 1\r\n  - size: 2\r\n",
      "a.json": '{\n\t"disks": [\n\t\t{"size": 1},\n\t\t{\n\t\t"size": 2}]}',
      "list": '[\n{"disks": [\n{"size": 1},\n\n{"size": 2}]}]',
      "a.toml": "[[disks]]\nsize = 1\n\n[[disks]]\nsize = 2\n",
    })
  ) {
    const found = parseEntries(file, text, []).map((
      { value, at },
    ) => [JSON.stringify(value), at("disks[1].size")]);
    assert.deepEqual(found, [['{"disks":[{"size":1},{"size":2}]}', `${file}:5`]]);
  }
  const mistakes: string[] = [];
  parseEntries("a.yaml", "name: a\n---\nname: b\nname: c\n", mistakes);
  parseEntries("b.yaml", "\n", mistakes);
  assert.deepEqual(mistakes, ["a.yaml:4:1: the key is given twice", "b.yaml: the file is empty"]);
});

Deno.test("a stream is read whole, and a damaged one gives entries or mistakes with a place", async () => {
  const objects = fc.array(fc.record({ name: fc.string(), tags: fc.array(fc.string()) }), { minLength: 1 });
  await fc.assert(
    fc.property(objects, fc.nat(50), fc.string(), (all, cut, noise) => {
      const text = all.map((one) => stringify(one)).join("---\n"), mistakes: string[] = [];
      assert.equal(
        JSON.stringify(parseEntries("a.yaml", text, []).map(({ value }) => value)),
        JSON.stringify(all),
      );
      const entries = parseEntries("a", text.slice(0, cut) + noise + text.slice(cut), mistakes);
      for (const place of [...entries.map(({ at }) => at("tags[0]")), ...mistakes]) {
        assert.match(place, /^a:/);
      }
    }),
    RUNS,
  );
});

Deno.test("an empty field equals a missing one, but an empty item does not", () => {
  assert.deepEqual(diffFields({ a: 0, b: "", c: [], d: { e: false } }, {}), []);
  assert.deepEqual(diffFields({ rules: [] }, { rules: [{}] }), [{
    field: "rules[0]",
    before: "",
    after: "{}",
  }]);
});

Deno.test("merge keys and anchors serve thousands of objects, but not a billion laughs", () => {
  const read = (text: string) => {
    const mistakes: string[] = [];
    return { values: parseEntries("a.yaml", text, mistakes).map(({ value }) => value), mistakes };
  };
  const bases = "- x-a: &a {cpus: 1, memory: 1}\n  x-b: &b {memory: 2, os: 2}\n";
  const { values, mistakes } = read(bases + "- {cpus: 3, <<: [*a, *b]}\n".repeat(3_000));
  assert.deepEqual([mistakes, values.length, values.at(-1)], [[], 3_000, { cpus: 3, memory: 1, os: 2 }]);
  assert.deepEqual(read('"<<": {a: 1}').values, [{ "<<": { a: 1 } }]);

  const laughs = Array.from({ length: 9 }, (_, i) => `a${i + 1}: &a${i + 1} [${Array(9).fill(`*a${i}`)}]\n`);
  const chain = Array.from({ length: 20 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}]\n`);
  for (
    const [text, expected] of [
      [`a0: &a0 x\n${laughs.join("")}`, /^a.yaml:8:\d+: the aliases .* more than 64 MB/],
      [`a: &a ${"x".repeat(100_000)}\nb: [${Array(700).fill("*a")}]`, /more than 64 MB/],
      [`a0: &a0 x\n${chain.join("")}`, /nested too deeply/],
      ["a: &a {b: 1}\n---\n<<: *a\n", /^a.yaml:3:5: \*a has no anchor .* one list/],
      ["- kind: network\n\tname: lan\n", /^a.yaml:2:\d: Tabs are not allowed/],
      ["<<: [1]\n", /must be followed by a table/],
    ] as const
  ) assert.match(read(text).mistakes.join(), expected);
});
