// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { planSitePromotion } from "../../../../lib/features/replication/client/site_promotion.ts";
import {
  factsAfter,
  ranAtSource,
  type SourceState,
  stateToReport,
} from "../../../../lib/features/replication/model/source_state.ts";
import type { Replica } from "../../../../lib/model/api.gen.ts";
import { Runstate } from "../../../../lib/model/enums.ts";

function after(...states: SourceState[]) {
  return states.reduce((record, state) => ({ ...record, source: factsAfter(record, state) }), {
    generation: 1,
  });
}

Deno.test("a guest that has died counts as running, and one that was shut down does not", () => {
  for (const cause of ["lease_lost", "host_down", "crashed", "io_error"]) {
    assert.equal(stateToReport(Runstate.poweroff, { cause }), "running");
  }
  assert.equal(stateToReport(Runstate.paused, undefined), "running");
  assert.equal(stateToReport(Runstate.poweroff, { cause: "shutdown" }), "stopped");
  assert.equal(stateToReport(Runstate.poweroff, undefined), "stopped");
});

Deno.test("a lost site's VMs start as last reported, and those that were stopped for a promotion start too", () => {
  const starts = (record: { generation: number }) => [ranAtSource(record, false), ranAtSource(record, true)];
  assert.deepEqual(starts(after()), [true, true]);
  assert.deepEqual(starts(after("stopped")), [false, false]);
  assert.deepEqual(starts(after("stopped", "running")), [true, true]);
  assert.deepEqual(starts(after("running", "stopped")), [false, true]);
  assert.deepEqual(starts({ ...after("stopped"), generation: 3 }), [true, true]);
});

Deno.test("a site is promoted without its deleted VMs, even if a deletion was never reported", () => {
  for (const sourcestate of ["deleted", undefined]) {
    const replicas = [
      { uuid: "old", name: "web", synced: 1, sourcestate },
      { uuid: "new", name: "web", synced: 2 },
    ];
    const { promoted, notes, isComplete } = planSitePromotion(replicas as Replica[]);
    assert.deepEqual(promoted.map(({ uuid }) => uuid), ["new"]);
    assert.match(notes.join(), /^web \(old\) is left out/);
    assert.equal(isComplete, sourcestate === "deleted");
  }
});
