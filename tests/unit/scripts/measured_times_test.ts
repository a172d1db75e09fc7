// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../scripts/command.ts";
import { ROOT } from "../../../scripts/paths.ts";
import {
  durationOf,
  type Durations,
  readDurations,
  updateDurations,
  writeDurations,
} from "../../../scripts/test/durations.ts";
import { describeTimes } from "../../../scripts/test/measured_times.ts";
import { Recorder } from "../../../scripts/test/recorder.ts";
import { TempDir } from "../../support/temp_dir.ts";

function cpuTimes(seconds: Readonly<Record<string, number>>): Durations {
  return new Map(Object.entries(seconds).map(([name, cpu]) => [name, { wall: cpu, cpu }]));
}

Deno.test("describeTimes names a test that has become slower, but none for a slower machine", () => {
  const recorded = cpuTimes({ a: 100, b: 100, c: 10 });
  assert.equal(
    describeTimes(cpuTimes({ a: 200, b: 200, c: 20 }), recorded),
    "CPU time: 420 s measured, 210 s by the recorded durations.",
  );
  assert.match(
    describeTimes(cpuTimes({ a: 100, b: 100, c: 40 }), recorded),
    /durations\.\n {2}c: 40 s, recorded 10 s$/,
  );
});

Deno.test("the measurements of several runs add up, and replace the estimates when they are recorded", async () => {
  await using directory = await TempDir.create();
  const guess = { wall: 99, cpu: 99, estimated: true } as const;
  const recorded = new Map([
    ["tests/a", guess],
    ["tests/b", guess],
    ["tests/c", guess],
    ["tests/gone", guess],
  ]);
  const tree = new Map(["tests/a", "tests/b", "tests/c"].map((file) => [file, ""]));
  await updateDurations(
    directory.at("recorded"),
    recorded,
    new Map(recorded.keys().map((file) => [file, ""])),
  );
  for (const file of ["tests/a", "tests/b"]) {
    const recorder = new Recorder(directory.at("measured"), recorded, tree);
    await recorder.add({ name: file, files: [file] }, { junit: "", usage: { wall: 5, cpu: 3 } });
  }
  await updateDurations(directory.at("recorded"), await readDurations(directory.at("measured")), tree);
  assert.deepEqual(Object.fromEntries(await readDurations(directory.at("recorded"))), {
    "tests/a": { wall: 5, cpu: 3 },
    "tests/b": { wall: 5, cpu: 3 },
    "tests/c": guess,
  });
});

Deno.test("a file has a duration of its own on each stack, for as long as it exists", async () => {
  await using directory = await TempDir.create();
  const recorded = cpuTimes({ "tests/a": 9, "sid: tests/gone": 9 });
  await writeDurations(directory.at("recorded"), recorded);
  const recorder = new Recorder(directory.at("recorded"), recorded, new Map([["tests/a", ""]]));
  const part = { name: "sid: tests/a", files: ["tests/a"], stack: "sid" };
  await recorder.add(part, { junit: "", usage: { wall: 3, cpu: 3 } });
  const durations = await readDurations(directory.at("recorded"));
  assert.deepEqual(durations, cpuTimes({ "tests/a": 9, "sid: tests/a": 3 }));
  assert.deepEqual(durationOf("trixie: tests/a", durations), { wall: 9, cpu: 9, estimated: true });
});

Deno.test("task test --help prints the usage, and runs nothing", async () => {
  const output = await must([Deno.execPath(), "task", "--quiet", "test", "--help"], { cwd: ROOT });
  assert.match(output, /^Usage: deno task test [^]*--record/);
  assert.doesNotMatch(output, /passed, /);
});
