// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { freePort } from "../support/free_port.ts";
import { TempDir } from "../support/temp_dir.ts";
import { cloneTo, taskRelease, writeThrowawayKey } from "../long/support/release/maintainer.ts";
import { useRepositories } from "../long/support/release/user.ts";

const CHECKS: readonly string[] = [
  "apt would install a whole host",
  "apt refuses a changed package",
  "apt refuses a changed index",
  "apt installs",
  "apt downloads for arm64",
  "dnf refuses a changed index",
  "dnf lists both architectures",
  "dnf refuses a changed package",
  "dnf installs",
  "apt upgrade restarts virtxd and leaves the guest running",
];

Deno.test("the released repositories serve the users of a new Debian", async (t) => {
  await using work = await TempDir.create();
  const port = freePort();
  await writeThrowawayKey(work.at("key"));
  await cloneTo(work.at("clone"));
  const args = [
    "--key",
    work.at("key"),
    "--url",
    `http://127.0.0.1:${port}`,
    "--output",
    work.at("given/site"),
  ];
  const { code, stdout, stderr } = await taskRelease(work.at("clone"), args, "umask 077");
  assert.equal(code, 0, stdout + stderr);

  for (const suite of ["bookworm", "trixie"] as const) {
    await t.step(`${suite} installs and upgrades from them, and refuses what was changed`, async () => {
      assert.deepEqual(await useRepositories(suite, work.at("given"), port), CHECKS);
    });
  }
});
