// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { closingLines } from "../../../scripts/test/outcome.ts";
import { checkStep, testParts } from "../../../scripts/test/parts.ts";
import { outcomeOf } from "../../../scripts/test/verdict.ts";

const DENO = { execPath: "/usr/bin/deno", version: "2.9.6", env: { HOME: "/root" } };
const UNIT = ["tests/unit/vm/a_test.ts", "tests/unit/vm/b_test.ts"];

function failure(files: string[], failedIn: string | undefined, output = "", invocation = DENO) {
  const [part] = testParts(files, new Map(), () => false);
  assert.ok(part);
  const junit = failedIn === undefined ? "" : `<testcase name="good" classname="./${files[0]}"></testcase>
    <testcase name="bad" classname="./${failedIn}"><failure/></testcase></testsuites>`;
  return outcomeOf(part, { success: false, output, junit }, invocation);
}

Deno.test("the command that repeats a failure names the file, not all that shared its process", () => {
  assert.match(
    closingLines(failure(UNIT, UNIT[1])),
    /\nTo repeat:\n {2}deno task test unit\/vm\/b_test.ts\n\n1 passed, 1 failed\n$/,
  );
  assert.deepEqual(failure(UNIT, "tests/support/contract.ts", `at file:///src/${UNIT[0]}:3:1`).repeat, [
    "deno task test unit/vm/a_test.ts",
  ]);
  assert.deepEqual(failure(UNIT, undefined).repeat, ["deno task test unit/vm/a_test.ts unit/vm/b_test.ts"]);
});

Deno.test("it has the seed, the settings, and npx for those who used it", () => {
  const file = "tests/long/campaign_test.ts";
  assert.deepEqual(failure([file], file, "  campaign with --seed 77\n").repeat, [
    "deno task test long/campaign_test.ts --seed 77",
  ]);
  const env = { ...DENO.env, VIRTX_TEST_SEED: "5", VIRTX_TEST_LONG: "1", VIRTX_TEST_EARLIER: "/it's old" };
  const npx = { ...DENO, execPath: "/root/.npm/_npx/1a/node_modules/deno/deno", env };
  assert.deepEqual(failure([file], file, "", npx).repeat, [
    "VIRTX_TEST_EARLIER='/it'\\''s old' VIRTX_TEST_LONG=1 npx --yes deno@2.9.6 task test long/campaign_test.ts --seed 5",
  ]);
});

Deno.test("a step that fails is one failure, with its own command", () => {
  const { failed, repeat } = outcomeOf(checkStep(new Map()), { success: false, output: "", junit: "" }, DENO);
  assert.deepEqual([failed, repeat], [1, ["deno task --quiet check"]]);
});
