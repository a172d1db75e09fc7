// SPDX-License-Identifier: GPL-2.0-or-later
/** The RBD tests with the Ceph and QEMU of Debian 13, on three replicas and an erasure-coded data pool. */
import assert from "node:assert/strict";
import { CEPH_PACKAGES } from "../../scripts/lab/ceph.ts";
import { labPackages } from "../../scripts/packages/names.ts";
import { inFreshRoot } from "../fresh/support/fresh_root.ts";
import { TempDir } from "../support/temp_dir.ts";

const COMMANDS = [
  "deno test --allow-all --no-check tests/lab/ceph_test.ts",
  // This file uses a fixed port and drops packets, so it gets a network of its own.
  "unshare --net sh -c 'ip link set lo up && deno test --allow-all --no-check tests/long/rbd_test.ts'",
];

const SCRIPT = `set -e
export PATH=/opt/given:$PATH NO_COLOR=1 VIRTX_TEST_CEPH=erasure VIRTX_TEST_ROUNDS=48
rbd --version
deno install --quiet
deno task build
${COMMANDS.join("\n")}`;

Deno.test("RBD works on Debian 13 with three replicas and an erasure-coded data pool", async () => {
  await using given = await TempDir.create();
  await Deno.copyFile(Deno.execPath(), given.at("deno"));
  const { code, output, end } = await inFreshRoot({
    suite: "trixie",
    isWithoutNode: true,
    packages: ["ca-certificates", "git", ...labPackages("VERSION_ID=13"), ...CEPH_PACKAGES],
    given: given.path,
  }, SCRIPT);
  assert.equal(code, 0, end);
  assert.match(output, /^ceph version 18\./m);
  assert.equal(output.match(/^ok \| [1-9]\d* passed/gm)?.length, COMMANDS.length, end);
});
