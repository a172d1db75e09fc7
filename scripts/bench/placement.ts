// SPDX-License-Identifier: GPL-2.0-or-later
import type { CapacityPlan } from "../../lib/model/api.gen.ts";
import type { PlacementVm } from "../../lib/placement/facts.ts";
import { memoryOf, placeAll } from "../../lib/placement/place_all.ts";
import { Placement } from "../../lib/placement/placement.ts";
import { rebalance } from "../../lib/placement/rebalance.ts";
import { whatIf } from "../../lib/placement/what_if.ts";
import { host, vm } from "../../tests/support/placement.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";

const [HOSTS, VMS] = [1_000, 20_000];
const MOST_MS = 2_000;

/**
 * Plans for 1,000 hosts in 25 racks, and 20,000 VMs that fill three quarters of them. Three in ten have a
 * rule.
 */
const bench: Bench = () => {
  const hostsWith = (reservedMiB: (name: string) => number) =>
    Array.from({ length: HOSTS }, (_, n) => {
      const part = { failureDomain: `rack${n % 25}`, tags: n % 2 ? ["ssd"] : [], networks: ["br0"] };
      const made = host(`h${n}`, 1_024 * (256 + 64 * (n % 3)), reservedMiB(`h${n}`), part);
      const { total: capacity, availablevms: headroom } = made.resources.memory;
      const memorybudget = { capacity, reserve: 0, headroom, dormant: 0, available: headroom };
      return { ...made, resources: { ...made.resources, memorybudget } };
    });
  const vms = Array.from({ length: VMS }, (_, n) => {
    const group = [`g${Math.floor(n / 50)}`];
    const rules = [{ antiAffinity: group }, { spread: group }, { hostTags: ["ssd"] }][n % 10];
    return vm(`v${n}`, 2_048 << (n % 7 % 5), rules, { networks: ["br0"] });
  });
  const rows: BenchRow[] = [];
  const timed = <T>(what: string, task: () => T): T => {
    const began = performance.now();
    const result = task();
    rows.push(atMost(`${what}, 1,000 hosts and 20,000 VMs`, performance.now() - began, "ms", MOST_MS));
    return result;
  };

  const found = timed("placing all VMs", () => placeAll(new Placement(hostsWith(() => 0)), vms));
  if (found.size < VMS) throw new Error(`only ${found.size} VMs were placed`);
  const placed: PlacementVm[] = vms.map((one) => ({ ...one, host: found.get(one.uuid) ?? "" }));
  const on = Map.groupBy(placed, ({ host }) => host);
  const hosts = hostsWith((name) => memoryOf(on.get(name) ?? []));
  timed("N+1", () => finish(whatIf(hosts, placed, { lose: [], loseany: 1, add: [] })));
  timed("the loss of two hosts", () => finish(whatIf(hosts, placed, { lose: [], loseany: 2, add: [] })));
  const grown = [...hosts, host("new", 1_024 * 256)];
  timed("a rebalancing", () => rebalance(grown, placed, { moves: 100, gain: 0.02 }));
  return Promise.resolve(rows);
};
export default bench;

function finish(steps: Generator<void, CapacityPlan>): CapacityPlan {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}
