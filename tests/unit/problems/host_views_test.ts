// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Inventory } from "../../../lib/cluster/inventory/inventory.ts";
import type { HostCondition } from "../../../lib/model/api.gen.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { HostViews } from "../../../lib/problems/host_views.ts";
import { hostEntry } from "../../support/vm_info.ts";

const MINUTE_MS = 60_000;

/** What one host makes of another. */
function observer() {
  const inventory = new Inventory();
  const other = hostEntry();
  const state = { now: 0, conditions: [] as HostCondition[], maintenance: undefined as object | undefined };
  const views = new HostViews({
    self: "self",
    inventory,
    conditionsOf: () => state.conditions,
    digestOf: () => 0,
    settings: () => new Map([[other.uuid, state]]),
    timers: { now: () => state.now },
  });
  inventory.putHost(other);
  const severityAt = (minutes: number) => {
    state.now = minutes * MINUTE_MS;
    return views.all()[0]?.down?.severity;
  };
  return { state, severityAt, becomes: (cstate: HostState) => inventory.setHostState(other.uuid, cstate) };
}

Deno.test("a host that has shut down is a warning for 10 minutes, each time anew", () => {
  const { severityAt, becomes } = observer();
  for (const start of [0, 100]) {
    becomes(HostState.active);
    assert.equal(severityAt(start), undefined);
    becomes(HostState.left);
    assert.deepEqual([0, 9.9, 10].map((minutes) => severityAt(start + minutes)), [
      "warning",
      "warning",
      "critical",
    ]);
  }
});

Deno.test("the 10 minutes of a host's shutdown pass although nobody lists the problems", () => {
  const { severityAt, becomes } = observer();
  becomes(HostState.left);
  assert.equal(severityAt(60), "critical");
});

Deno.test("a host that fails is critical at once, and one in maintenance never", () => {
  const { state, severityAt, becomes } = observer();
  state.conditions = [{ part: "virtxd", reason: "it does not answer", since: 0 }];
  becomes(HostState.failed);
  assert.equal(severityAt(0), "critical");
  state.maintenance = {};
  assert.equal(severityAt(60), "warning");
});
