// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Call, differences } from "../support/releases/effect_comparison.ts";
import { recordings } from "../support/releases/recordings.ts";

function call(line: string, changes: Call["changes"]): Call {
  return { line, code: 0, shape: [], changes };
}

Deno.test("differences reports a changed, missing or additional effect once, at the call that causes it", () => {
  const recorded = [
    call("create", { "VM a": "running", "file a": "stands alone" }),
    call("list", {}),
    call("delete", { "VM a": null }),
  ];
  const now = [
    call("create", { "VM a": "off", "file b": "stands alone" }),
    call("list", {}),
    call("delete", {}),
  ];
  assert.deepEqual(differences(recorded, recorded), []);
  assert.deepEqual(differences(recorded, now), [
    'create: VM a is "off" instead of "running"',
    'create: file a is "missing" instead of "stands alone"',
    'create: file b is "stands alone" instead of "missing"',
    'delete: VM a is "off" instead of "missing"',
  ]);
});

Deno.test("the recorded effects show that 0.6.0 broke the copy of a backup, although the backup succeeded", () => {
  const recorded = new Map(recordings<readonly Call[]>("effects.json", "0.5.0"));
  const found = differences(recorded.get("0.5.0") ?? [], recorded.get("0.6.0") ?? []);
  const ofBackup = found.filter((difference) => difference.startsWith("sleep 1; virtx vm backup vb1: "));
  assert.equal(ofBackup.length, 2);
  for (const difference of ofBackup) {
    assert.match(difference, /is "needs a backing file.* instead of "stands alone/);
  }
});
