// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { inFreshRoot, leftBehind, readmeCommand, WATCH } from "../fresh/support/fresh_root.ts";

/** Together these install packages, build, and run as root, in a lab and beside Ceph. */
const SMOKE_TEST = "unit/main_test.ts lab/readme_test.ts lab/page_test.ts lab/ceph_test.ts";

for (const suite of ["bookworm", "trixie"] as const) {
  for (const user of ["root", "user"]) {
    const isWhole = suite === "trixie" && user === "user";
    Deno.test(`on a new ${suite} ${isWhole ? "all tests pass" : "a smoke test passes"} as ${user}`, async () => {
      const command = `${await readmeCommand("task test")} ${isWhole ? "unit lab" : SMOKE_TEST}`;
      const { code, output, end } = await inFreshRoot(
        { suite, ...(user !== "root" && { as: user }) },
        `${WATCH} ${command}; code=$?; left_alone; exit $code`,
      );
      assert.match(output, /^[1-9]\d* passed, 0 failed$/m, end);
      assert.equal(code, 0, end);
      assert.deepEqual(leftBehind(output), []);
    });
  }
}
