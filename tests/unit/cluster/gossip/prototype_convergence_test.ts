// SPDX-License-Identifier: GPL-2.0-or-later
/** VMs move at random between hosts of ours and of openSUSE/virtx, after which ours must all be right. */
import assert from "node:assert/strict";
import { Runstate } from "../../../../lib/model/enums.ts";
import { SimPrototype } from "../../../support/cluster_prototype.ts";
import { ClusterSim } from "../../../support/cluster_sim.ts";

const RUNS = Deno.env.has("VIRTX_TEST_LONG") ? 500 : 12;
const MOVES = 20;

async function converges(seed: number, { hasFaults, withinMs }: { hasFaults: boolean; withinMs: number }) {
  using sim = new ClusterSim({ hosts: 2, vmsPerHost: 3, seed });
  const { time, random, network } = sim;
  const pick = <T>(among: readonly T[]) => among[Math.floor(random() * among.length)] as T;
  const hosts = [...sim.hosts, new SimPrototype(sim), new SimPrototype(sim)];
  await sim.start();
  Object.assign(network, { lagMs: pick([0, 300, 2_000]), duplicates: 0.3, loss: hasFaults ? 0.6 : 0 });

  for (let move = 0; move < MOVES; move++) {
    const source = pick(hosts);
    const target = pick(hosts.filter((host) => host !== source));
    const vm = pick([...source.vms.values()]);
    if (vm === undefined) continue;
    target.put({ ...vm, host: target.uuid, runstate: Runstate.running, ts: sim.clock() });
    // The guest runs on the target before the source has let go of its domain.
    await time.pass(1 + 500 * random());
    if (source instanceof SimPrototype) {
      source.report(vm.uuid, pick([Runstate.paused, Runstate.poweroff]));
      source.vms.delete(vm.uuid);
    } else source.remove(vm.uuid);
    await time.pass(3_000 + 10_000 * random() ** 3);
    if (random() < 0.15) target.remove(vm.uuid);
    if (!hasFaults) continue;
    pick([() => pick(sim.hosts).restart(), () => sim.partition(sim.hosts), () => sim.heal()])();
  }

  Object.assign(network, { lagMs: 0, duplicates: 0, loss: 0 });
  sim.heal();
  await time.pass(withinMs);
  for (const { name, inventory } of sim.hosts) {
    assert.deepEqual(
      hosts.map(({ uuid }) => [...inventory.claimsOf(uuid).keys()].sort()),
      hosts.map(({ vms }) => [...vms.keys()].sort()),
      `the VMs of each host as ${name} has them, with the seed ${seed}`,
    );
  }
}

Deno.test("a VM that has left a prototype host is not counted there a minute later", async () => {
  for (let seed = 1; seed <= RUNS; seed++) await converges(seed, { hasFaults: false, withinMs: 60_000 });
});

Deno.test("after lost records, partitions and restarts, the prototype's VMs come right too", async () => {
  // A lost deletion shows only in that the VM is no longer repeated.
  for (let seed = 1; seed <= RUNS; seed++) await converges(seed, { hasFaults: true, withinMs: 420_000 });
});
