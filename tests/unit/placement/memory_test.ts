// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { hostOf } from "../../../lib/cluster/inventory/host_record.ts";
import { headroomOf } from "../../../lib/model/cluster/memory_budget.ts";
import type { PlacementHost, PlacementVm } from "../../../lib/placement/facts.ts";
import { residentObstacle } from "../../../lib/placement/memory.ts";
import { Placement } from "../../../lib/placement/placement.ts";
import { rebalance } from "../../../lib/placement/rebalance.ts";
import { decodeHostInfo, encodeHostInfo, hostInfoOf } from "../../../lib/wire/records.ts";
import { agedHost, host, vm } from "../../support/placement.ts";
import { hostEntry } from "../../support/vm_info.ts";

function fits(target: PlacementHost, memoryMiB: number, part: Partial<PlacementVm> = {}): boolean {
  const placement = new Placement([target]);
  const placed = vm("web", memoryMiB, undefined, part);
  const isFound = placement.best(placed) !== undefined;
  assert.equal(placement.rank(placed)[0]?.fits, isFound);
  return isFound;
}

Deno.test("a host takes what fits into its headroom, but no VM that is larger than itself", () => {
  assert.ok(fits(agedHost("a", 5_000, 20_000), 5_000));
  assert.ok(!fits(agedHost("a", 5_000), 5_001));
  assert.ok(!fits(agedHost("a", 16_000), 8_001));
});

Deno.test("a dormant VM needs no memory, except on a host without a budget, and once it starts", () => {
  assert.ok(fits(agedHost("a", -500), 4_000, { isDormant: true }));
  assert.ok(!fits(host("a", 8_000, 5_000), 4_000, { isDormant: true }));
  assert.ok(fits(agedHost("a", 3_000), 4_000, { host: "a" }));
  assert.ok(!fits(agedHost("a", 3_000, 4_000), 4_000, { host: "a", isStarting: true }));
});

Deno.test("an override prefers a host with room, and never applies to hugepages", () => {
  const forced = { ignoresMemory: true };
  assert.ok(fits(agedHost("a", 0), 4_000, forced));
  assert.ok(!fits(agedHost("a", 8_000), 4_000, { ...forced, hugepages: true, isDormant: true }));
  assert.equal(
    new Placement([agedHost("a", 3_999), agedHost("b", 4_000)]).best(vm("web", 4_000, undefined, forced)),
    "b",
  );
});

Deno.test("what a migrating guest really uses must be available", () => {
  const { resources } = agedHost("a", 1_000);
  assert.equal(residentObstacle({ ...vm("web", 2_000), residentMiB: 1_000 }, resources), undefined);
  assert.equal(residentObstacle({ ...vm("web", 2_000), residentMiB: 1_001 }, resources)?.code, "memory");
});

Deno.test("new VMs avoid a host with many stopped ones, but guests and rebalancing do not mind those", () => {
  const hosts = [agedHost("a", 7_000, 4_000), agedHost("b", 6_900)];
  assert.equal(new Placement(hosts).best(vm("new", 1_000, undefined, { isStarting: true })), "b");
  assert.equal(new Placement(hosts).best(vm("guest")), "a");
  const off = vm("off", 3_000, undefined, { host: "a", isOff: true, isDormant: true });
  assert.deepEqual(
    rebalance([agedHost("a", 1_000, 3_000), agedHost("b", 8_000)], [off], { moves: 5, gain: 0.01 }).moves,
    [],
  );
});

Deno.test("gossip appends the budget to a host's record, and a downgraded host loses it", () => {
  const known = hostEntry({ resources: agedHost("a", -7, 300).resources });
  const stamp = { epoch: 1, seq: 1, digest: "0".repeat(16) };
  const report = { faults: [], unanswered: [], problems: 0 };
  const record = encodeHostInfo(hostInfoOf(known), stamp, report) ?? assert.fail();
  const earlier = record.slice(0, -20);
  assert.deepEqual(encodeHostInfo({ ...hostInfoOf(known), memorybudget: undefined }, stamp, report), earlier);
  assert.deepEqual(hostOf(decodeHostInfo(record).host, known, known.cstate).resources, known.resources);
  assert.equal(headroomOf(hostOf(decodeHostInfo(earlier).host, known, known.cstate).resources), -300);
});
