// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isOutdated, rootName } from "../../../scripts/stack/root.ts";
import { stackNamed, surveyLines } from "../../../scripts/stack/stacks.ts";
import { testCommand } from "../../../scripts/test/repeat.ts";

const backports = stackNamed("backports");
const sid = stackNamed("sid");

Deno.test("a stack's root is replaced when its packages change, and weekly", async () => {
  const friday = Date.UTC(2027, 0, 1);
  const day = 24 * 60 * 60_000;
  const name = await rootName(sid, ["serf"], friday);
  assert.equal(await rootName(sid, ["serf"], friday + day), name);
  assert.notEqual(await rootName(backports, ["serf"], friday), name);

  const withMore = await rootName(sid, ["serf", "tgt"], friday);
  assert.notEqual(withMore, name);
  assert.ok(!isOutdated(name, withMore), "another checkout may still use it");

  const nextWeek = await rootName(sid, ["serf"], friday + 7 * day);
  assert.ok(isOutdated(name, nextWeek));
  assert.ok(!isOutdated(nextWeek, name));
  assert.ok(!isOutdated("build", name), "a root that is being built stays");
});

Deno.test("the survey warns only if the QEMU that should lose writes has lost none", () => {
  const versions = { qemu: "1:10.0.2", libvirt: "11.3.0" };
  const survey = (stack: typeof sid, lost: number) =>
    surveyLines(stack, versions, { written: 10, lost }).join("\n");
  assert.match(survey(backports, 9), /QEMU 1:10\.0\.2 and libvirt 11\.3\.0\.\n.* lost 9 of 10 writes/);
  assert.doesNotMatch(survey(backports, 9), /WARNING/);
  assert.match(survey(backports, 0), /^WARNING: backports no longer has the lost-write defect/m);
  assert.doesNotMatch(survey(sid, 0), /WARNING/);
});

Deno.test("the command that repeats a failure names its stack and its executable", () => {
  const invocation = {
    execPath: "/usr/bin/deno",
    version: "2",
    env: { VIRTX_TEST_EXECUTABLE: "/old/virtxd" },
  };
  assert.equal(
    testCommand(["tests/lab/a_test.ts"], invocation, undefined, "sid"),
    "VIRTX_TEST_EXECUTABLE=/old/virtxd deno task test --stack sid lab/a_test.ts",
  );
});
