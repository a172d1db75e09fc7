// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { WhatIf } from "../../../lib/model/cluster/capacity.ts";
import { ruleProblem } from "../../../lib/model/placement_rules.ts";
import type { PlacementHost, PlacementVm } from "../../../lib/placement/facts.ts";
import { rebalance } from "../../../lib/placement/rebalance.ts";
import { whatIf } from "../../../lib/placement/what_if.ts";
import { CLOSED, host, vm } from "../../support/placement.ts";

function plan(hosts: readonly PlacementHost[], vms: readonly PlacementVm[], question: Partial<WhatIf>) {
  const cases = whatIf(hosts, vms, { lose: [], loseany: 0, add: [], ...question });
  for (;;) {
    const { done, value } = cases.next();
    if (done) return value;
  }
}

const HOSTS = [host("a", 8_000, 6_000), host("b", 8_000, 3_000), host("c", 8_000, 3_000)];
const VMS = [
  vm("big", 6_000, {}, { host: "a" }),
  vm("x", 3_000, {}, { host: "b" }),
  vm("y", 3_000, {}, { host: "c" }),
];

Deno.test("free memory in all does not make a cluster N+1 if no single host has enough", () => {
  const { fits, lost, homeless, cases, failing } = plan(HOSTS, VMS, { loseany: 1 });
  assert.deepEqual([fits, lost, cases, failing], [false, ["a"], 3, 1]);
  assert.deepEqual(homeless.map(({ name, reason }) => [name, reason]), [
    ["big", "b, c: not enough memory: 5.86 GiB needed, 4.88 GiB available"],
  ]);
  assert.ok(plan(HOSTS, VMS, { lose: ["b"] }).fits);
  assert.ok(plan(HOSTS, VMS.map((one) => ({ ...one, isOff: one.name === "big" })), { loseany: 1 }).fits);
});

Deno.test("added VMs get the room that the VMs of lost hosts leave", () => {
  const add = [{ count: 4, vcpus: 1, memory: 2_000 }];
  assert.ok(plan(HOSTS, VMS, { add }).fits);
  const { vms, unplaced, homeless } = plan(HOSTS, VMS, { lose: ["b"], add });
  assert.deepEqual([vms, unplaced, homeless[0]?.uuid], [5, 2, ""]);
});

Deno.test("a plan says if it could not try every combination of hosts", () => {
  const hosts = Array.from({ length: 40 }, (_, n) => host(`h${n}`));
  assert.deepEqual([2, 40].map((loseany) => plan(hosts, [], { loseany }).exhaustive), [false, true]);
  assert.deepEqual(plan(HOSTS, VMS, { loseany: 5 }).homeless[0]?.reason, "no other host is left");
});

Deno.test("anti-affinity can keep a cluster from being N+1, and a host in maintenance gives no room", () => {
  const pair = ["a", "b"].map((host) => vm(`db-${host}`, 1_000, { antiAffinity: ["db"] }, { host }));
  const hosts = [host("a", 8_000, 1_000), host("b", 8_000, 1_000)];
  assert.ok(plan([...hosts, host("c")], pair, { loseany: 1 }).fits);
  assert.equal(plan([...hosts, host("c", 8_000, 0, CLOSED)], pair, { loseany: 1 }).failing, 2);
});

Deno.test("a rebalancing mends a broken rule, and makes no move that gains too little", () => {
  const pair = ["x", "y"].map((name) => vm(name, 100, { antiAffinity: ["db"] }, { host: "a" }));
  const hosts = [host("a", 8_000, 200), host("b"), host("gone", 8_000, 0, CLOSED)];
  const limits = { moves: 10, gain: 0.05 };
  assert.deepEqual(rebalance(hosts, pair, limits).moves.map(({ vm, target, gain }) => [vm, target, gain]), [
    ["x", "b", 'where it is, it has VM "y" of anti-affinity group "db"'],
  ]);
  const busy = pair.map((one) => ({ ...one, isBusy: one.name === "x" }));
  assert.deepEqual(rebalance(hosts, busy, limits).moves.map(({ vm }) => vm), ["y"], "x is being backed up");
  const plain = pair.map(({ name }) => vm(name, 100, undefined, { host: "a" }));
  assert.deepEqual(rebalance(hosts, plain, limits).moves, []);
});

Deno.test("a rule with a malformed value is refused, and other custom fields are free", () => {
  assert.match(ruleProblem({ name: "virtx.spread", value: "a b" }) ?? "", /^must be names/);
  assert.match(
    ruleProblem({ name: "virtx.drain", value: "restart,reboot" }) ?? "",
    /^must be one or more of postcopy/,
  );
  assert.equal(ruleProblem({ name: "virtx.drain", value: "restart, postcopy" }), undefined);
  assert.equal(ruleProblem({ name: "spread", value: "a b" }), undefined);
});

const MAINTENANCE = { closed: { code: "maintenance", message: "it is in maintenance" } };

Deno.test("N+1 counts the guests that still run on a host in maintenance", () => {
  const hosts = [host("a", 8_000, 1_000, MAINTENANCE), host("b", 8_000, 0, MAINTENANCE)];
  const guests = [vm("x", 1_000, {}, { host: "a" })];
  const { fits, lost } = plan(hosts, guests, { loseany: 1 });
  assert.deepEqual([fits, lost], [false, ["a"]]);
  assert.ok(plan([...hosts, host("c")], guests, { loseany: 1 }).fits);
});

Deno.test("N+1 needs room for the guests of a failed host and for a further failure", () => {
  const hosts = [host("a", 8_000, 5_000, CLOSED), host("b", 8_000, 5_000), host("c")];
  const guests = [vm("x", 5_000, {}, { host: "a" }), vm("y", 5_000, {}, { host: "b" })];
  assert.equal(plan(hosts, guests, { loseany: 1 }).fits, false);
  assert.ok(plan([...hosts, host("d"), host("e")], guests, { loseany: 1 }).fits);
});

Deno.test("a cordoned host gives no room to plans or rebalancings, but can fail and keeps its VMs", () => {
  const hosts = [host("a", 8_000, 6_000), host("b", 8_000, 0, { isCordoned: true })];
  const guests = ["x", "y"].map((name) => vm(name, 3_000, {}, { host: "a" }));
  const limits = { moves: 10, gain: 0.05 };
  assert.match(plan(hosts, guests, { loseany: 1 }).homeless[0]?.reason ?? "", /b: it is closed to new VMs/);
  assert.deepEqual(rebalance(hosts, guests, limits).moves, []);

  const full = [host("a", 8_000, 6_000, { isCordoned: true }), host("b", 4_000)];
  assert.deepEqual(plan(full, guests, { loseany: 1 }).lost, ["a"]);
  const even = [host("a", 8_000, 3_000, { isCordoned: true }), host("b", 8_000, 3_000)];
  const apart = [vm("x", 3_000, { antiAffinity: ["db"] }, { host: "a" }), vm("y", 3_000, {}, { host: "b" })];
  assert.deepEqual(rebalance(even, apart, limits).moves, []);
});
