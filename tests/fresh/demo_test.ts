// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ROOT } from "../../scripts/paths.ts";
import { inFreshRoot, leftBehind, readmeCommand, WATCH } from "./support/fresh_root.ts";

/** What the manual says that the demo prints. */
async function documentedOutput(): Promise<readonly string[]> {
  const page = await Deno.readTextFile(`${ROOT}/lib/docs/getting-started.md`);
  const lines = /^The demo takes [^]*?^```\n([^]+?)\n```$/m.exec(page)?.[1];
  assert.ok(lines, "the manual shows lines of the demo");
  return lines.split("\n");
}

Deno.test("the README's demo passes on a Debian 12 that has Node and nothing else", async () => {
  const demo = await readmeCommand("task demo");
  const { code, output, end } = await inFreshRoot(
    { suite: "bookworm" },
    `${WATCH} ${demo}; code=$?; left_alone; exit $code`,
  );
  assert.equal(code, 0, end);
  const printed = output.split("\n");
  for (const line of await documentedOutput()) assert.ok(printed.includes(line), `the demo prints: ${line}`);
  assert.match(output, /^Done in .*: launch, .* failover/m, end);
  assert.deepEqual(printed.filter((line) => /warning/i.test(line)), []);
  assert.deepEqual(leftBehind(output), []);
});
