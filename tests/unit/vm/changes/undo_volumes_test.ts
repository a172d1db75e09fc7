// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { requireSameVolume } from "../../../../lib/vm/changes/undo.ts";

Deno.test("an undo takes only the recorded volume, and calls none deleted that may still exist", () => {
  const path = "/dev/virtxd.san/web.disk0";
  requireSameVolume(path, "a", "a");
  assert.throws(() => requireSameVolume(path, undefined, "a"), /unavailable during the restore/);
  for (const [recorded, found] of [["a", "b"], ["a", undefined], [undefined, undefined]]) {
    assert.throws(() => requireSameVolume(path, recorded, found), /has been deleted/);
  }
});
