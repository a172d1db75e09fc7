// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { PlacementHost, PlacementVm } from "../../../lib/placement/facts.ts";
import { memoryOf, placeAll } from "../../../lib/placement/place_all.ts";
import { Placement } from "../../../lib/placement/placement.ts";
import { rebalance } from "../../../lib/placement/rebalance.ts";
import { host, vm } from "../../support/placement.ts";

/** The same cases in every run: the plans are heuristic, so a new case might miss the mark by chance. */
const RUNS = { seed: 12, numRuns: Deno.env.has("VIRTX_TEST_LONG") ? 400 : 20 };

/** Up to 6 hosts, and up to 12 VMs. Some VMs are in one of two anti-affinity groups. */
const CLUSTER = fc.record({
  hosts: fc.array(fc.integer({ min: 16, max: 64 }), { minLength: 2, maxLength: 6, size: "max" }),
  vms: fc.array(
    fc.record({ gib: fc.integer({ min: 1, max: 32 }), group: fc.nat(7), on: fc.nat(5) }),
    { minLength: 6, maxLength: 12, size: "max" },
  ),
}).map(({ hosts, vms }) => ({
  sizes: hosts.map((gib) => 1_024 * gib),
  vms: vms.map(({ gib, group, on }, n) => ({
    ...vm(`v${n}`, 1_024 * gib, group < 2 ? { antiAffinity: [`g${group}`] } : undefined),
    wish: on % hosts.length,
  })),
}));

/** Whether VMs can share a host. This does not use the code under test. */
function fit(vms: readonly PlacementVm[], sizeMiB: number): boolean {
  const groups = vms.flatMap(({ rules }) => rules.antiAffinity);
  return memoryOf(vms) <= sizeMiB && new Set(groups).size === groups.length;
}

/**
 * Tries every way to give the VMs to the hosts, by subsets. Returns for each subset of the VMs the lowest
 * load of the fullest host with which all of them fit, or Infinity.
 */
function bruteForce(sizes: readonly number[], vms: readonly PlacementVm[]) {
  const subsets = Array.from({ length: 1 << vms.length }, (_, bits) => vms.filter((_, n) => bits >> n & 1));
  let peaks = Float64Array.from(subsets, (_, bits) => bits === 0 ? 0 : Infinity);
  for (const size of sizes) {
    const loads = Float64Array.from(subsets, (some) => fit(some, size) ? memoryOf(some) / size : Infinity);
    peaks = peaks.map((peak, bits, before) => {
      for (let here = bits; here > 0; here = (here - 1) & bits) {
        peak = Math.min(peak, Math.max(loads[here] ?? Infinity, before[bits ^ here] ?? Infinity));
      }
      return peak;
    });
  }
  return subsets.map((some, bits) => ({ memoryMiB: memoryOf(some), peak: peaks[bits] ?? Infinity }));
}

function requireFit(sizes: readonly number[], vms: readonly PlacementVm[], hostOf: (vm: string) => unknown) {
  for (const [n, size] of sizes.entries()) {
    assert.ok(fit(vms.filter(({ uuid }) => hostOf(uuid) === `h${n}`), size));
  }
}

Deno.test("at least 95 % of the memory is placed that could be placed, and all VMs if all can be", async () => {
  await fc.assert(
    fc.property(CLUSTER, ({ sizes, vms }) => {
      const hosts = sizes.map((size, n) => host(`h${n}`, size));
      const found = placeAll(new Placement(hosts), vms);
      requireFit(sizes, vms, (uuid) => found.get(uuid));
      const optimum = Math.max(
        ...bruteForce(sizes, vms).map(({ memoryMiB, peak }) => peak <= 1 ? memoryMiB : 0),
      );
      const placed = memoryOf(vms.filter(({ uuid }) => found.has(uuid)));
      assert.ok(placed >= (optimum === memoryOf(vms) ? 1 : 0.95) * optimum, `${placed} of ${optimum} MiB`);
      assert.deepEqual(placeAll(new Placement(hosts.toReversed()), vms.toReversed()), found);
    }),
    { ...RUNS, endOnFailure: true },
  );
});

/**
 * Whether any sequence of moves that fit brings all hosts below a load. {@link bruteForce} ignores how to get
 * to its optimum, but VMs cannot change places between hosts that are full.
 */
function canReach(sizes: readonly number[], vms: readonly PlacementVm[], load: number): boolean {
  // A state has a digit for the host of each VM. A Set also visits what is added during the loop.
  const states = new Set([vms.map(({ host }) => host.slice(1)).join("")]);
  for (const state of states) {
    assert.ok(states.size < 500_000, "the VMs can move too freely to excuse a miss");
    const on = sizes.map((_, n) => vms.filter((_, at) => state[at] === String(n)));
    if (sizes.every((size, n) => memoryOf(on[n] ?? []) / size < load)) return true;
    for (const [at, one] of vms.entries()) {
      for (const [n, size] of sizes.entries()) {
        if (fit([...on[n] ?? [], one], size)) states.add(state.slice(0, at) + n + state.slice(at + 1));
      }
    }
  }
  return false;
}

Deno.test("each move of a rebalancing fits, and the fullest host ends within 5 % of the best that moves can reach", async () => {
  await fc.assert(
    fc.property(CLUSTER, ({ sizes: small, vms: wishes }) => {
      const sizes = small.map((size) => 2 * size);
      const vms: PlacementVm[] = [];
      const on = (n: number) => vms.filter(({ host }) => host === `h${n}`);
      for (const { wish, ...one } of wishes) {
        const n = [wish, ...sizes.keys()].find((n) => fit([...on(n), one], sizes[n] ?? 0));
        if (n !== undefined) vms.push({ ...one, host: `h${n}` });
      }
      const hosts: PlacementHost[] = sizes.map((size, n) => host(`h${n}`, size, memoryOf(on(n))));
      const { moves, before, after } = rebalance(hosts, vms, { moves: 100, gain: 0 });
      const where = new Map(vms.map(({ uuid, host }) => [uuid, host]));
      for (const { vm, source, target } of moves) {
        assert.equal(where.get(vm), source);
        where.set(vm, target);
        requireFit(sizes, vms, (uuid) => where.get(uuid));
      }
      const optimum = bruteForce(sizes, vms).at(-1)?.peak ?? 0;
      assert.ok(after >= optimum - 0.001 && after <= before, `${after}, not ${optimum}`);
      const better = (after - 0.001) / 1.05;
      assert.ok(optimum >= better || !canReach(sizes, vms, better), `${after}, not ${optimum}`);
    }),
    { ...RUNS, endOnFailure: true },
  );
});
