// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { type Recoverable, recoverAll } from "../../../lib/diagnostics/recoverable.ts";
import { VirtxError } from "../../../lib/model/error.ts";

Deno.test("recovery passes over an optional part that fails, and stops at a required one", async () => {
  const ran: string[] = [];
  const failing = (name: string, isOptional: boolean): Recoverable => ({
    name,
    isOptional,
    recover() {
      ran.push(name);
      throw new VirtxError("storage", name);
    },
  });
  const parts = [failing("litter", true), failing("journal", false), failing("migrations", false)];
  await assert.rejects(recoverAll(parts, silentLogger), /journal/);
  assert.deepEqual(ran, ["litter", "journal"]);
});
