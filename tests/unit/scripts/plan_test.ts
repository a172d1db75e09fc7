// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BEYOND_DEMO } from "../../../scripts/packages/names.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { BUDGET_CORES, BUDGET_MINUTES, describeElapsed } from "../../../scripts/test/budgets.ts";
import { STRUCTURAL_TESTS, testsOfChange } from "../../../scripts/test/changed.ts";
import { Dependencies } from "../../../scripts/test/dependencies.ts";
import { readDurations } from "../../../scripts/test/durations.ts";
import { featureDirectoryOf } from "../../../scripts/test/features.ts";
import { parseOptions } from "../../../scripts/test/options.ts";
import { type Facts, planRun, unmeasured } from "../../../scripts/test/plan.ts";
import { packagesFor } from "../../../scripts/test/prerequisites.ts";
import { expectedSeconds } from "../../../scripts/test/schedule.ts";
import { readSourceTree } from "../../../scripts/test/source_tree.ts";
import { DEFAULT_LAB_TESTS, isPlatformTest } from "../../../scripts/test/tiers.ts";

const tree = readSourceTree(ROOT);
const dependencies = new Dependencies(tree);
const durations = await readDurations();

function plan(line: string, facts: Partial<Facts> = {}) {
  const options = parseOptions(line.split(" ").filter(Boolean));
  const parts = planRun(options, { tree, durations, dependencies, changed: [], ...facts });
  const steps = parts.filter(({ command }) => command).map(({ name }) => name);
  return { parts, steps, files: parts.flatMap(({ files }) => files) };
}

/** The arguments of the commands in CI's script. */
const CI_LINES = [...(await Deno.readTextFile(`${ROOT}/.ci/run`)).matchAll(/task test ?(.*)/g)]
  .map(([, line = ""]) => line);
const CI = CI_LINES.map((line) => plan(line));

Deno.test("CI runs the README's command first, and each test, the check and the build once", () => {
  assert.deepEqual(CI[0], plan(""));
  assert.deepEqual(CI.flatMap(({ files }) => files).sort(), plan("unit lab").files.sort());
  assert.deepEqual(CI[0]?.steps, ["build", "guests", "check"]);
  assert.deepEqual(CI[1]?.steps.filter((step) => !step.endsWith(" release")), ["guests"]);
});

const UNMEASURED_MAX = 5;

const TIERS = [
  { name: "the README's command", lines: [""], budget: BUDGET_MINUTES.readme },
  { name: "CI", lines: CI_LINES, budget: BUDGET_MINUTES.ci },
  { name: "the release tier", lines: ["release"], budget: BUDGET_MINUTES.release },
];

for (const { name, lines, budget } of TIERS) {
  Deno.test(`${name} takes at most ${budget} minutes on two cores`, () => {
    const seconds = lines.reduce((sum, line) => sum + expectedSeconds(plan(line).parts, BUDGET_CORES), 0);
    assert.ok(seconds <= budget * 60, `${(seconds / 60).toFixed(1)} minutes: merge or shorten tests`);
  });

  Deno.test(`the time of ${name} is measured, not estimated`, () => {
    const files = lines.flatMap((line) => unmeasured(plan(line).parts, durations));
    assert.ok(files.length <= UNMEASURED_MAX, `run these with --record:\n${files.join("\n")}`);
  });
}

Deno.test("a file without an entry, with an estimate, or with none for its stack counts as unmeasured", () => {
  const files = ["apply", "drain", "readme"].map((name) => `tests/lab/${name}_test.ts`);
  const known = new Map([
    [files[0] ?? "", { wall: 1, cpu: 1 }],
    [files[1] ?? "", {
      wall: 1,
      cpu: 1,
      estimated: true as const,
    }],
  ]);
  assert.deepEqual(unmeasured(plan(files.join(" ")).parts, known).toSorted(), files.slice(1));
  assert.deepEqual(unmeasured(plan(`--stack sid ${files[0]}`).parts, known), [`sid: ${files[0]}`]);
});

Deno.test("the closing lines hold the time of a tier against its budget", () => {
  assert.equal(describeElapsed("release", 5_400), "The run took 90 min. The budget on 2 cores is 120 min.");
  assert.equal(describeElapsed(undefined, 20), "The run took 20 s.");
});

Deno.test("each test belongs to CI, to a release or to the platforms", () => {
  const gating = new Set([...CI, plan("release")].flatMap(({ files }) => files));
  const tests = [...tree.keys()].filter((file) => file.endsWith("_test.ts"));
  assert.deepEqual(tests.filter((file) => gating.has(file) === isPlatformTest(file)), []);
});

Deno.test("a release builds once, includes the stacks, and leaves the machine to the soak", () => {
  const { parts, steps } = plan("release");
  const onStacks = (all: typeof parts) => all.filter(({ stack }) => stack !== undefined);
  assert.equal(steps.filter((step) => step === "build").length, 1);
  assert.deepEqual(onStacks(parts), onStacks(plan("--stack backports --stack trixie --stack sid").parts));
  assert.equal(parts.find(({ name }) => name === "tests/soak/soak_test.ts")?.exclusive, "alone");
});

Deno.test("the README's command has a lab test of each feature", () => {
  const labs = plan("").files.filter((file) => file.startsWith("tests/lab/"));
  assert.deepEqual(labs.sort(), DEFAULT_LAB_TESTS.toSorted());
  assert.deepEqual(new Set(labs.map(featureDirectoryOf)), new Set(tree.keys().map(featureDirectoryOf)));
});

Deno.test("a run installs only the packages that its tests use", () => {
  assert.deepEqual(Object.values(BEYOND_DEMO).flat().filter((user) => !tree.has(user)), []);
  const some = ["ceph-osd", "restic", "tgt", "tmux"];
  const installed = CI.map(({ files }) => packagesFor(files, dependencies));
  assert.deepEqual(installed.map((all) => some.filter((name) => all.includes(name))), [["restic"], some]);
});

Deno.test("only a suite gets the whole check, and only what needs the build gets one", () => {
  assert.equal(plan("lab").steps.at(-1), "check");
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
  const tests = ["tests/lab/metrics_test.ts", "tests/long/lifecycle_test.ts"];
  assert.deepEqual(testsOfChange(tests, changed, dependencies), tests.slice(1));
  assert.deepEqual(testsOfChange(tests, [...changed, "lib/daemon/daemon.ts"], dependencies), tests);
  assert.ok(tests.every((test) => dependencies.isAffected(test, changed)));
});

Deno.test("the test of fencing by Ceph has the machine to itself", () => {
  assert.equal(plan("platforms/features/ha/ceph_fence_test.ts").parts.at(-1)?.exclusive, "alone");
});

Deno.test("each stack runs the writing guests after a survey of its own, and one runs the other engine tests", () => {
  const { parts, steps } = plan("stacks");
  const stacks = ["backports", "trixie", "sid", "modular"];
  assert.deepEqual(
    steps.filter((step) => step.endsWith("survey")),
    stacks.map((stack) => `${stack}: survey`),
  );
  const filesOn = (stack: string) =>
    parts.filter((part) => part.stack === stack).flatMap(({ files }) => files).sort();
  const guests = ["tests/lab/trimming_guest_test.ts", "tests/lab/writing_guest_test.ts"];
  assert.deepEqual(filesOn("backports"), guests);
  assert.deepEqual(filesOn("modular"), [
    "tests/lab/writing_guest_test.ts",
    "tests/modular/single_host_test.ts",
  ]);
  for (const file of [...guests, "tests/lab/migration_bitmaps_test.ts"]) {
    assert.ok(filesOn("trixie").includes(file), file);
  }
  for (const file of [...guests, "tests/lab/domain_xml_test.ts"]) {
    assert.ok(filesOn("sid").includes(file), file);
  }
  for (const { needs, stack } of parts.filter(({ command }) => !command)) {
    assert.ok(needs.includes("build") && needs.includes(`${stack}: survey`));
  }
});

Deno.test("stacks and files can be selected", () => {
  const tests = (line: string) => plan(line).parts.filter(({ command }) => !command).map(({ name }) => name);
  assert.deepEqual(tests("--stack sid lab/drain_test.ts"), ["sid: tests/lab/drain_test.ts"]);
  assert.equal(tests("stacks lab/drain_test.ts").length, 4);
  assert.deepEqual(tests("modular"), ["modular: tests/modular/single_host_test.ts"]);
});

Deno.test("wrong arguments are refused", () => {
  assert.throws(
    () => plan("stacks --stack buster"),
    /no stack "buster". The stacks are backports, trixie, sid/,
  );
  assert.throws(() => plan("lab/nothing"), /There are no tests in tests\/lab\/nothing/);
  assert.throws(() => plan("rest unit"), /cannot be combined/);
  assert.throws(() => plan("release --stack sid"), /cannot be combined/);
  assert.throws(() => plan("--seed x"), /takes a number/);
});
