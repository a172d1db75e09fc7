// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BEYOND_DEMO } from "../../../scripts/packages/names.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { STRUCTURAL_TESTS, testsOfChange } from "../../../scripts/test/changed.ts";
import { Dependencies } from "../../../scripts/test/dependencies.ts";
import { durationOf, readDurations, total } from "../../../scripts/test/durations.ts";
import { featureDirectoryOf } from "../../../scripts/test/features.ts";
import { parseOptions } from "../../../scripts/test/options.ts";
import { type Facts, planRun } from "../../../scripts/test/plan.ts";
import { packagesFor } from "../../../scripts/test/prerequisites.ts";
import { HEAVY_CPU_SECONDS, INDIVISIBLE, QUICK_SHARES, WALK_LENGTH } from "../../../scripts/test/rotation.ts";
import { expectedSeconds } from "../../../scripts/test/schedule.ts";
import { readSourceTree, testFiles } from "../../../scripts/test/source_tree.ts";
import { STACK_TESTS } from "../../../scripts/test/stack_tests.ts";
import { DEFAULT_LAB_TESTS } from "../../../scripts/test/tiers.ts";

const tree = readSourceTree(ROOT);
const dependencies = new Dependencies(tree);
const durations = await readDurations();

function plan(line: string, facts: Partial<Facts> = {}) {
  const options = parseOptions(line.split(" ").filter(Boolean), { isCi: line.startsWith("rest") });
  const { parts } = planRun(options, {
    files: testFiles(options.paths, tree),
    ...{ durations, dependencies, changed: [], hasPassed: () => false, cores: 2 },
    ...facts,
  });
  const steps = parts.filter(({ command }) => command).map(({ name }) => name);
  return { parts, steps, files: parts.flatMap(({ files }) => files) };
}

/** The plans of the commands in CI's script. */
const CI = [...(await Deno.readTextFile(`${ROOT}/.ci/run`)).matchAll(/task test ?(.*)/g)]
  .map(([, line = ""]) => plan(line));

Deno.test("CI runs the README's command first, and each test, the check and the build once", () => {
  assert.deepEqual(CI[0], plan(""));
  assert.deepEqual(CI.flatMap(({ files }) => files).sort(), plan("unit lab fresh").files.sort());
  assert.deepEqual(CI.map(({ steps }) => steps), [["build", "guests", "check"], ["guests"]]);
});

Deno.test("the README's command takes at most 1,200 CPU seconds, and CI 6,500", () => {
  const [first = 0, rest = 0] = CI.map(({ parts }) => total(parts.map(({ duration }) => duration)).cpu);
  assert.ok(first <= 1_200, `${first} s: move tests to the rest, in scripts/test/tiers.ts`);
  assert.ok(first + rest <= 6_500, `${first + rest} s: move tests to tests/long`);
});

Deno.test("the README's command has a lab test of each feature", () => {
  const labs = plan("").files.filter((file) => file.startsWith("tests/lab/"));
  assert.deepEqual(labs.sort(), DEFAULT_LAB_TESTS.toSorted());
  assert.deepEqual(new Set(labs.map(featureDirectoryOf)), new Set(tree.keys().map(featureDirectoryOf)));
});

Deno.test("a run installs only the packages that its tests use", () => {
  assert.deepEqual(Object.values(BEYOND_DEMO).flat().filter((user) => !tree.has(user)), []);
  const some = ["ceph-osd", "debootstrap", "restic", "tgt", "tmux"];
  const installed = CI.map(({ files }) => packagesFor(files, dependencies));
  assert.deepEqual(installed.map((all) => some.filter((name) => all.includes(name))), [["restic"], some]);
});

Deno.test("the manual's quick shards hold each long test once, and take about 20 minutes each", async () => {
  const manual = await Deno.readTextFile(`${ROOT}/lib/docs/internals/testing.md`);
  const count = Number(/task test long --quick --shard i\/(\d+)/.exec(manual)?.[1]);
  const shards = Array.from({ length: count }, (_, n) => plan(`long --quick --shard ${n + 1}/${count}`));
  assert.deepEqual(shards.flatMap(({ files }) => files).sort(), testFiles(["tests/long"], tree).toSorted());
  for (const { parts } of shards) {
    assert.ok(expectedSeconds(parts, 2) <= 24 * 60, "raise the number of quick shards");
  }
});

Deno.test("each heavy long test has a quick form, and each quick form has an estimate", () => {
  const files = testFiles(["tests/long"], tree);
  const quick = files.filter((file) => dependencies.names(file, WALK_LENGTH));
  const heavy = files.filter((file) => durationOf(file, durations).cpu > HEAVY_CPU_SECONDS);
  assert.deepEqual(
    heavy.filter((file) => !quick.includes(file) && !INDIVISIBLE.includes(file)),
    [],
    `let their cases take turns, with ${WALK_LENGTH}`,
  );
  const withoutWalk = quick.filter((file) => !tree.get(file)?.includes("walkLength("));
  assert.deepEqual(withoutWalk.filter((file) => !QUICK_SHARES.has(file)), [], "add them to QUICK_SHARES");
  assert.deepEqual([...QUICK_SHARES.keys()].filter((file) => !quick.includes(file)), []);
  assert.deepEqual(INDIVISIBLE.filter((file) => !files.includes(file) || quick.includes(file)), []);
});

Deno.test("the manual's shards hold each long test once, on any machine, and end within 90 minutes", async () => {
  const manual = await Deno.readTextFile(`${ROOT}/lib/docs/internals/testing.md`);
  const count = Number(/task test long --shard 1\/(\d+)/.exec(manual)?.[1]);
  const shards = Array.from(
    { length: count },
    (_, n) => plan(`long --shard ${n + 1}/${count}`, { cores: n + 1 }),
  );
  assert.deepEqual(shards.flatMap(({ files }) => files).sort(), plan("long").files.sort());
  for (const { parts } of shards) {
    assert.ok(expectedSeconds(parts, 2) <= 90 * 60, "raise the number of shards");
  }
  assert.equal(shards.filter(({ steps }) => steps.includes("check")).length, 1);
});

Deno.test("resuming a shard leaves out what has passed, and takes nothing from other shards", () => {
  const [passed, ...others] = plan("long --shard 2/6").files;
  const resumed = plan("long --shard 2/6 --resume", { hasPassed: (file) => file === passed });
  assert.deepEqual(resumed.files.sort(), others.sort());
});

Deno.test("only a suite gets the whole check, and only what needs the build gets one", () => {
  assert.deepEqual(plan("lab").steps, ["build", "guests", "check"]);
  assert.deepEqual(plan("tests/lab/features/ha/ha_test.ts").steps, ["build", "guests", "types"]);
  assert.deepEqual(plan("unit/main_test.ts").steps, ["build", "types"]);
  assert.deepEqual(plan("unit/scripts/junit_test.ts").steps, ["types"]);
});

Deno.test("--changed runs and type-checks what a change affects", () => {
  const file = "tests/lab/metrics_test.ts";
  const { parts, files } = plan("lab --changed", { changed: [file] });
  assert.deepEqual(files, [file]);
  assert.deepEqual(parts.find(({ name }) => name === "types")?.command?.at(-1), "scripts/check_types.ts");
});

Deno.test("a change of a whole feature is type-checked and tested within five minutes on two cores", () => {
  const features = Map.groupBy(tree.keys(), featureDirectoryOf);
  features.delete(undefined);
  assert.ok(features.has("backups"));
  for (const [name, changed] of features) {
    const { parts, steps, files } = plan("--changed", { changed });
    const own = changed.filter((path) => /^tests\/(unit|lab)\/.*_test\.ts$/.test(path));
    const ofSource = testsOfChange(files, changed.filter((path) => path.startsWith("lib/")), dependencies);
    assert.deepEqual([...own, ...STRUCTURAL_TESTS].filter((test) => !ofSource.includes(test)), []);
    assert.ok(steps.includes("types"));
    const seconds = expectedSeconds(parts, 2);
    assert.ok(seconds <= 5 * 60, `${name} takes ${seconds} s: move some of its tests to tests/long`);
  }
});

Deno.test("only --changed narrows a feature down, and only for unit and lab tests", () => {
  const changed = ["lib/features/ha/server.ts"];
  const tests = ["tests/lab/metrics_test.ts", "tests/long/upgrade_test.ts"];
  assert.deepEqual(testsOfChange(tests, changed, dependencies), tests.slice(1));
  assert.deepEqual(testsOfChange(tests, [...changed, "lib/daemon/daemon.ts"], dependencies), tests);
  assert.ok(tests.every((test) => dependencies.isAffected(test, changed)));
});

Deno.test("the test of fencing by Ceph has the machine to itself", () => {
  assert.equal(plan("platforms/features/ha/ceph_fence_test.ts").parts.at(-1)?.exclusive, "alone");
});

Deno.test("the stacks each run the same tests, after one build and a survey of their own", () => {
  const { parts, steps } = plan("stacks");
  const stacks = ["backports", "trixie", "sid", "modular"];
  assert.deepEqual(steps, ["build", "guests", ...stacks.map((stack) => `${stack}: survey`), "types"]);
  for (const stack of stacks) {
    const tests = parts.filter((part) => part.stack === stack && !part.command);
    const own = stack === "modular" ? ["tests/modular/single_host_test.ts"] : [];
    assert.deepEqual(tests.flatMap(({ files }) => files).sort(), [...STACK_TESTS, ...own].sort());
    for (const { needs } of tests) assert.deepEqual(needs, ["build", "guests", `${stack}: survey`]);
  }
});

Deno.test("a stack's tests take at most 17 minutes on two cores", () => {
  const seconds = expectedSeconds(plan("stacks --stack sid").parts, 2);
  assert.ok(seconds <= 17 * 60, `${seconds} s: take tests out of scripts/test/stack_tests.ts`);
});

Deno.test("stacks and files can be selected, and each stack resumes by itself", () => {
  const tests = (line: string, facts?: Partial<Facts>) =>
    plan(line, facts).parts.filter(({ command }) => !command).map(({ name }) => name);
  assert.deepEqual(tests("--stack sid lab/drain_test.ts"), ["sid: tests/lab/drain_test.ts"]);
  assert.deepEqual(
    tests("stacks lab/drain_test.ts --resume", { hasPassed: (_, stack) => stack === "trixie" }),
    [
      "backports: tests/lab/drain_test.ts",
      "sid: tests/lab/drain_test.ts",
      "modular: tests/lab/drain_test.ts",
    ],
  );
  assert.deepEqual(tests("modular"), ["modular: tests/modular/single_host_test.ts"]);
});

Deno.test("wrong arguments are refused", () => {
  assert.throws(
    () => plan("stacks --stack buster"),
    /no stack "buster". The stacks are backports, trixie, sid/,
  );
  assert.throws(() => plan("stacks --shard 1/2"), /divide the work with --stack/);
  assert.throws(() => plan("stacks --record"), /leave out stacks and --release/);
  assert.throws(() => plan("lab --release 50cb5d88 --record"), /leave out stacks and --release/);
  assert.throws(() => plan("lab/nothing"), /There are no tests in tests\/lab\/nothing/);
  for (const shard of ["0/2", "3/2", "2"]) assert.throws(() => plan(`long --shard ${shard}`), /takes i\/n/);
  assert.throws(() => plan("long --shard 1/2 --record"), /cannot be combined/);
  assert.throws(() => plan("long --quick --record"), /cannot be combined/);
  assert.throws(() => plan("rest unit"), /cannot be combined/);
  assert.throws(() => plan("--seed x"), /takes a number/);
});
