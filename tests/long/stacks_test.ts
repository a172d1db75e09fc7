// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Shows that `deno task test stacks` is worth its time: it finds faults that releases were shipped with.
 */
import assert from "node:assert/strict";
import { run } from "../../scripts/command.ts";
import { ROOT } from "../../scripts/paths.ts";
import { MODULAR_TESTS, STACK_TESTS } from "../../scripts/test/stack_tests.ts";

const RELEASE_0_5_0 = "50cb5d88";
const RELEASE_0_6_0 = "e482d40f7";
/** This includes building the stack's root and the release. */
const TIMEOUT_MS = 60 * 60_000;

/** Runs a test file of the stacks with the executable of a release, which must fail. Returns the output. */
async function failingRun(stack: string, file: string, release = RELEASE_0_5_0): Promise<string> {
  assert.ok([...STACK_TESTS, MODULAR_TESTS].includes(file), `the stacks do not run ${file}`);
  const runner = [Deno.execPath(), "run", "--allow-all", `${ROOT}/scripts/test.ts`];
  const args = ["stacks", "--stack", stack, "--release", release, "--no-build", file];
  const { code, stdout, stderr } = await run([...runner, ...args], { cwd: ROOT, timeoutMs: TIMEOUT_MS });
  assert.equal(code, 1, stdout + stderr);
  assert.match(stdout, /\n\d+ passed, [1-9]\d* failed\n$/);
  return stdout;
}

Deno.test("the stacks find that 0.5.0 loses a guest's writes on the QEMU of backports", async () => {
  const output = await failingRun("backports", "tests/lab/writing_guest_test.ts");
  assert.match(output, /the QEMU of backports lost [1-9]/, "this test needs a QEMU that has the defect");
  assert.match(output, /has lost \d+ of \d+ acknowledged writes/);
});

Deno.test("the stacks find that 0.5.0 fails to migrate a VM after a backup on libvirt 12", async () => {
  const output = await failingRun("sid", "tests/lab/migration_bitmaps_test.ts");
  assert.match(output, /Bitmap already exists/);
});

Deno.test("the stacks find that 0.6.0 hangs a trimming guest, and lets a monitor crash a live restore", async () => {
  const output = await failingRun("backports", "tests/long/trimming_guest_test.ts", RELEASE_0_6_0);
  assert.match(output, /the QEMU of restless hangs/);
  assert.match(output, /the QEMU of restored\d has crashed/);
});

Deno.test("the modular stack finds that 0.6.0 takes Debian's daemons, firmware and devices for granted", async () => {
  const output = await failingRun("modular", MODULAR_TESTS, RELEASE_0_6_0);
  assert.match(output, /Cannot list the networks: .*client socket is closed/);
  assert.match(output, /Unable to find any firmware to satisfy 'efi'|Unable to find 'efi' firmware/);
  assert.match(output, /does not support video model 'qxl'/);
});
