// SPDX-License-Identifier: GPL-2.0-or-later
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { untilJoined } from "../../tests/lab/support/leased_lab.ts";
import { Traveller } from "../../tests/lab/support/migration_cluster.ts";
import { LEASED } from "../../tests/support/vmdef_examples.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import type { Bench, BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 9;
/** What leases may add to a start, in milliseconds. */
const MOST_MS = 200;

/** How long starts took, in milliseconds: the first of a VM, which makes its leases, and the second. */
interface Starts {
  readonly first: number[];
  readonly later: number[];
}

/** What leases add to the start of a VM with one managed disk, compared to a host without sanlock. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("starts under leases", "a lab needs root");
    return [];
  }
  await using leasedLab = await TestLab.up({ hosts: 1, sanlock: true });
  await using plainLab = await TestLab.up({ hosts: 1 });
  await using leased = await LabCluster.start(leasedLab);
  await using plain = await LabCluster.start(plainLab);
  await untilJoined(leased);
  const under: Starts = { first: [], later: [] };
  const without: Starts = { first: [], later: [] };
  for (let round = 0; round < ROUNDS; round++) {
    await startTwice(leased, `vm${round}`, under);
    await startTwice(plain, `vm${round}`, without);
  }
  return [
    row("a start", under.later, without.later),
    row("the first start of a VM", under.first, without.first),
  ];
};
export default bench;

async function startTwice(cluster: LabCluster, name: string, starts: Starts): Promise<void> {
  const vm = await Traveller.idle(cluster, name, LEASED);
  for (const times of [starts.first, starts.later]) {
    const began = performance.now();
    await vm.start();
    times.push(performance.now() - began);
    await vm.powerOff();
  }
}

function row(what: string, under: readonly number[], without: readonly number[]): BenchRow {
  const [value, comparedValue] = [percentile(under, 0.5), percentile(without, 0.5)];
  return {
    name: `${what} under leases`,
    value,
    unit: "ms",
    comparedTo: "without sanlock",
    comparedValue,
    ratio: value / comparedValue,
    target: `≤ ${MOST_MS} ms more`,
    ok: value - comparedValue <= MOST_MS,
  };
}
