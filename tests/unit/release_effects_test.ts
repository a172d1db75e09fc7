// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Call, differences } from "../support/releases/effect_comparison.ts";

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
