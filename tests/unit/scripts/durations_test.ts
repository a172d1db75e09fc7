// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { readDurations, withUsage, writeDurations } from "../../../scripts/test/durations.ts";
import { testParts } from "../../../scripts/test/parts.ts";
import { TempDir } from "../../support/temp_dir.ts";

const GUESSED = new Map([["a", { wall: 99, cpu: 9, estimated: true as const }]]);

Deno.test("a recording replaces an estimate, and files share their process's usage by their tests' time", async () => {
  await using dir = await TempDir.create();
  const recorded = withUsage(GUESSED, { wall: 40, cpu: 8 }, new Map([["a", 2.9], ["b", 0.9]]));
  await writeDurations(dir.at("durations.json"), recorded);
  assert.deepEqual(
    [...await readDurations(pathToFileURL(dir.at("durations.json")))],
    [["a", { wall: 30, cpu: 6 }], ["b", { wall: 10, cpu: 2 }]],
  );
});

Deno.test("without a cgroup, a recording keeps the CPU time", () => {
  assert.deepEqual(withUsage(GUESSED, { wall: 40 }, new Map([["a", 1]])).get("a"), {
    wall: 40,
    cpu: 9,
    estimated: true,
  });
});

Deno.test("a slow directory of unit tests is split by time, and only pieces that run the program wait for it", () => {
  const file = (n: number) => `tests/unit/vm/${n}_test.ts`;
  const durations = new Map([60, 150, 60, 30].map((wall, n) => [file(n), { wall, cpu: 1 }]));
  const parts = testParts([...durations.keys()], durations, (test) => test === file(0));
  assert.deepEqual(parts.map(({ files, duration, needs }) => [files, duration.wall, needs]), [
    [[file(1)], 150, []],
    [[file(0), file(2), file(3)], 150, ["build"]],
  ]);
});

Deno.test("small directories of unit tests share a process", () => {
  const files = ["features/ha/a", "hash/a", "model/a", "top"].map((name) => `tests/unit/${name}_test.ts`);
  const durations = new Map(files.map((file) => [file, { wall: 1, cpu: 1 }]));
  const parts = testParts(files, durations, () => false);
  assert.deepEqual(parts.map(({ name, files, isLab }) => [name, files, isLab]), [
    [files[0], files.slice(0, 1), false],
    ["tests/unit/others", files.slice(1), false],
  ]);
});

Deno.test("files that borrow labs share a process within their tier, and those without a network their own", () => {
  const files = ["lab/a", "lab/b", "long/a", "long/b", "long/own", "long/page_a", "long/page_b"]
    .map((name) => `tests/${name}_test.ts`);
  const durations = new Map(files.map((file) => [file, { wall: 1, cpu: 1 }]));
  const borrows = (file: string, module: string) => module.endsWith("/shared_lab.ts") && file !== files[4];
  assert.deepEqual(
    testParts(files, durations, borrows).map((part) => part.files),
    [files.slice(0, 2), files.slice(2, 4), files.slice(4, 5), files.slice(5)],
  );
});

Deno.test("a test that runs an earlier release waits for its build", () => {
  const files = ["tests/lab/upgrade_test.ts", "tests/long/version_gate_test.ts"];
  const parts = testParts(files, new Map(), (_, module) => module.endsWith("/version_before.ts"));
  assert.deepEqual(parts.map(({ needs }) => needs.slice(2)), [
    ["previous release"],
    ["previous release", "refused release"],
  ]);
});
