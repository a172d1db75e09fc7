// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Dependencies } from "../../../scripts/test/dependencies.ts";

function testsOf(changed: string[], sources: Map<string, string>) {
  const dependencies = new Dependencies(sources);
  return [...sources.keys()].filter((path) =>
    path.endsWith("_test.ts") && dependencies.isAffected(path, changed)
  );
}

Deno.test("the tests of a change are those that depend on it, however far away, and itself", () => {
  const sources = new Map([
    ["lib/a.ts", ""],
    ["lib/b/b.ts", 'import { a } from "../a.ts";'],
    ["lib/c.ts", 'import { b } from "./b/b.ts"; import { d } from "./d.ts";'],
    ["lib/d.ts", 'import { c } from "./c.ts";'],
    ["tests/unit/a_test.ts", 'import { a } from "../../lib/a.ts";'],
    ["tests/unit/c_test.ts", 'const { c } = await import("../../lib/c.ts");'],
    ["tests/unit/program_test.ts", 'run(new URL("../../lib/d.ts", import.meta.url));'],
    ["tests/unit/other_test.ts", 'import assert from "node:assert";'],
  ]);
  const all = ["a", "c", "program"].map((name) => `tests/unit/${name}_test.ts`);
  assert.deepEqual(testsOf(["lib/a.ts"], sources), all);
  assert.deepEqual(testsOf(["lib/b/b.ts", "README.md"], sources), all.slice(1));
  assert.deepEqual(testsOf(["tests/unit/other_test.ts", "tests/unit/gone_test.ts"], sources), [
    "tests/unit/other_test.ts",
  ]);
  assert.equal(testsOf(["deno.json"], sources).length, 4);
});

Deno.test("the tests of a change include those that run the executable, or name the directory of the change", () => {
  const sources = new Map([
    ["main.ts", 'import { a } from "./lib/a.ts";'],
    ["lib/a.ts", ""],
    ["scripts/build.ts", 'import "./build/bundle.ts";'],
    ["scripts/build/bundle.ts", 'new URL("launcher.sh", import.meta.url)'],
    ["scripts/build/launcher.sh", ""],
    ["tests/fixtures/wire/hello.json", ""],
    ["scripts/executable.ts", 'new URL("../dist/virtxd", import.meta.url)'],
    ["scripts/paths.ts", 'new URL("..", import.meta.url)'],
    ["tests/support/fixtures.ts", "new URL(`../fixtures/${name}`, import.meta.url)"],
    ["tests/lab/a_test.ts", 'import { EXECUTABLE } from "../../scripts/executable.ts";'],
    ["tests/unit/b_test.ts", 'import { fixture } from "../support/fixtures.ts";'],
    ["tests/unit/c_test.ts", 'import { ROOT } from "../../scripts/paths.ts";'],
  ]);
  assert.deepEqual(testsOf(["lib/a.ts"], sources), ["tests/lab/a_test.ts"]);
  assert.deepEqual(testsOf(["scripts/build/launcher.sh"], sources), ["tests/lab/a_test.ts"]);
  assert.deepEqual(testsOf(["tests/fixtures/wire/hello.json"], sources), ["tests/unit/b_test.ts"]);
  assert.deepEqual(testsOf(["tests/fixtures/wire/removed.json"], sources), ["tests/unit/b_test.ts"]);
});

Deno.test("a feature affects the tests of the executable that name it, and the core affects all", () => {
  const sources = new Map([
    ["lib/vm/backups/job.ts", ""],
    ["lib/vm/create.ts", 'import "./backups/job.ts";'],
    ["lib/features/networks/web/firewalls.tsx", ""],
    ["lib/vm/shared.ts", ""],
    ["tests/lab/features/backups/backups_test.ts", ""],
    ["tests/lab/life_test.ts", "client.createBackup(); hasHappened();"],
    ["tests/lab/page_test.ts", ""],
    ["tests/long/all_test.ts", 'import "../lab/life_test.ts";'],
    ["tests/unit/create_test.ts", 'import "../../lib/vm/create.ts";'],
  ]);
  const names = (path: string) => testsOf([path], sources).map((test) => /(\w+)_test/.exec(test)?.[1]);
  assert.deepEqual(names("lib/vm/backups/job.ts"), ["backups", "life", "all", "create"]);
  assert.deepEqual(names("lib/features/networks/web/firewalls.tsx"), ["page"]);
  assert.deepEqual(names("lib/vm/shared.ts"), ["backups", "life", "page", "all"]);
});

Deno.test("a feature's entry files and model affect all tests, and all its files affect its own", () => {
  const shared = ["ha/server.ts", "ha/model/ha.ts", "networks/cli/apply_rules.ts", "new/server/a.ts"];
  const files = [...shared, "ha/server/loop.ts", "new/server/metrics.ts"].map((path) =>
    `lib/features/${path}`
  );
  const tests = ["tests/long/features/new/a_test.ts", "tests/long/other_test.ts"];
  const sources = new Map([...files, ...tests].map((path) => [path, ""]));
  for (const path of shared) assert.deepEqual(testsOf([`lib/features/${path}`], sources), tests, path);
  assert.deepEqual(testsOf(["lib/features/ha/server/loop.ts"], sources), []);
  assert.deepEqual(testsOf(["lib/features/new/server/metrics.ts"], sources), tests.slice(0, 1));
});
