// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { skippedTests } from "../../../scripts/test/junit.ts";
import { afterRetry, closingLines, sum } from "../../../scripts/test/outcome.ts";

const GOOD = { passed: 2, failed: 0, failures: [] };
const LATE = { passed: 1, failed: 1, failures: ["Waited 5 s in vain for an event"] };

Deno.test("a part that passes only on a retry is counted and named above the closing line", () => {
  assert.equal(
    closingLines([GOOD, afterRetry("a_test.ts", LATE, GOOD), GOOD].reduce(sum)),
    "\n1 flaky (passed only on a retry):\n  a_test.ts\n    Waited 5 s in vain for an event\n\n6 passed, 0 failed\n",
  );
  assert.equal(closingLines(GOOD), "\n2 passed, 0 failed\n");
  assert.deepEqual(afterRetry("a_test.ts", LATE, LATE), LATE);
});

Deno.test("skipped tests are named", () => {
  const skipped = skippedTests('<testcase name="runs"></testcase><testcase name="KVM"><skipped/></testcase>');
  assert.equal(closingLines(sum({ ...GOOD, skipped }, GOOD)), "\n1 skipped:\n  KVM\n\n4 passed, 0 failed\n");
});
