// SPDX-License-Identifier: GPL-2.0-or-later
/** No host or VM drops out of an answer without a reason. */
import assert from "node:assert/strict";
import { Inventory } from "../../../lib/cluster/inventory/inventory.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { Registry } from "../../../lib/registry/registry.ts";
import { Advisor } from "../../../lib/scheduler/advisor.ts";
import { ClusterFacts } from "../../../lib/scheduler/cluster_facts.ts";
import type { OtherHosts } from "../../../lib/vm/interfaces/other_hosts.ts";
import { TargetRanking } from "../../../lib/vm/migration/target_ranking.ts";
import type { TargetCheck } from "../../../lib/wire/migrations.ts";
import { resource } from "../../support/placement.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../support/vm_info.ts";

const HERE = numberedUuid(100);
const hostSettings = { all: () => Promise.resolve(new Map()) };

function cluster(memories: readonly number[]) {
  const inventory = new Inventory();
  for (const [at, memory] of memories.entries()) {
    const resources = { memory: resource(memory), hp: resource(0), cpu: resource(0) };
    inventory.putHost(hostEntry({ uuid: numberedUuid(100 + at), resources }));
  }
  return inventory;
}

Deno.test("in a large cluster, the hosts that a migration does not ask are listed with the reason", async () => {
  const inventory = cluster([8_000, 100, ...Array(18).fill(8_000)]);
  const monitor = { uuid: HERE, domain: () => undefined };
  const ranking = new TargetRanking({ inventory, monitor, hostSettings, departures: () => new Map() });
  const check = { vm: numberedUuid(1), arch: "x86_64", memoryMiB: 1_000, hugepages: false, vcpus: 1 };
  assert.deepEqual(
    (await ranking.candidates(check as TargetCheck)).map(({ obstacles }) => obstacles[0]?.code),
    [...Array(16).fill(undefined), "unasked", "unasked", "memory"],
  );
});

Deno.test("a running VM whose definition cannot be read fails the plan for the loss of its host", async () => {
  await using shared = await SharedStorage.create();
  const inventory = cluster([8_000, 8_000]);
  inventory.putVm(vmInfo({ name: "web", host: HERE, runstate: Runstate.running, memory: 512 }));
  const silent = () => Promise.reject(new VirtxError("unreachable", "it does not answer"));
  const facts = new ClusterFacts({
    hostUuid: HERE,
    platform: { offers: () => Promise.resolve(new Map()) },
    inventory,
    hostSettings,
    registry: new Registry({ tree: shared.tree, hostUuid: HERE }),
    own: { answer: silent },
    others: { isPrototype: () => false, ask: silent } as unknown as OtherHosts,
  });
  const question = { lose: [HERE], loseany: 0, add: [] };
  const plan = await new Advisor(facts, inventory).plan(question, new AbortController().signal);
  assert.deepEqual([plan.fits, plan.homeless[0]?.name], [false, "web"]);
  assert.match(plan.homeless[0]?.reason ?? "", /definition cannot be read/);
});
