// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isTooOld } from "../../../lib/model/cluster/previous_release.ts";

Deno.test("isTooOld accepts the previous release and all later ones", () => {
  const versions = ["", "0.1.0", "0.6.0", "0.6.12", "0.7.0", "0.7.1", "0.8.0", "0.10.0", "1.0.0"];
  assert.deepEqual(versions.filter(isTooOld), ["", "0.1.0", "0.6.0", "0.6.12"]);
});
