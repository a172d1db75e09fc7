// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { DomainCalls } from "../../../lib/libvirt/calls/domain_calls.ts";

Deno.test("a VM can start as soon as its hung QEMU has ended", () => {
  const patienceMs = { look: 1, job: 1, start: 1, end: 1 };
  const calls = new DomainCalls({ patienceMs, nameOf: String, log: silentLogger });
  calls.suspect(new Map([["web", 25_000], ["db", 25_000]]));
  assert.throws(() => calls.require("web", "start"), { code: "unavailable" });
  calls.noteStop("web");
  assert.doesNotThrow(() => calls.require("web", "start"));
  assert.deepEqual(calls.stuck, ["db"]);
});
