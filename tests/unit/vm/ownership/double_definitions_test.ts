// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { HostState, Runstate } from "../../../../lib/model/enums.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DoubleDefinitions } from "../../../../lib/vm/ownership/double_definitions.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";

const HERE = numberedUuid(1), THERE = numberedUuid(2), VM = numberedUuid(7);

/** An inventory, and what is reported of it by this host at a time in ms. */
function world(formerHosts: readonly string[] = []) {
  let now = 0;
  const inventory = new Inventory();
  const health = new Health(() => now);
  const doubles = new DoubleDefinitions({
    inventory,
    monitor: { uuid: HERE },
    formerHosts: () => formerHosts,
    health,
    hostName: (uuid) => uuid === HERE ? "virt1" : "virt2",
    timers: { now: () => now },
    log: silentLogger,
  });
  const claim = (host: string, runstate: Runstate) =>
    inventory.putVm(vmInfo({ uuid: VM, name: "web", host, runstate, ts: now + 1 }));
  const told = (at: number) => {
    now = at;
    doubles.look();
    return health.conditions.map(({ reason }) => reason);
  };
  return { inventory, claim, told };
}

Deno.test("a VM that two hosts have defined is reported after a while, with what settles it, until one has it no more", () => {
  const w = world();
  w.claim(HERE, Runstate.poweroff);
  w.claim(THERE, Runstate.running);
  assert.deepEqual(w.told(0), []);
  assert.deepEqual(w.told(29_000), []);
  const [reason = ""] = w.told(31_000);
  assert.match(
    reason,
    /^VM "web" \(.*\) is defined on hosts virt1 and virt2; .*virsh undefine --keep-nvram --keep-tpm /,
  );
  w.inventory.removeVm(VM, Infinity, HERE);
  assert.deepEqual(w.told(32_000), []);
});

Deno.test("neither a migration, nor a host that is away, nor another two hosts' VM is reported", () => {
  const w = world();
  w.claim(HERE, Runstate.migrating);
  w.claim(THERE, Runstate.running);
  assert.deepEqual([...w.told(0), ...w.told(60_000)], []);
  w.claim(HERE, Runstate.poweroff);
  w.inventory.setHostState(THERE, HostState.failed);
  assert.deepEqual([...w.told(70_000), ...w.told(140_000)], []);
  w.inventory.removeVm(VM, Infinity, HERE);
  w.inventory.setHostState(THERE, HostState.active);
  w.inventory.clearStale(THERE);
  w.claim(numberedUuid(3), Runstate.poweroff);
  assert.deepEqual([...w.told(150_000), ...w.told(240_000)], []);
});

Deno.test("the definition that a host keeps after a failover is only reported if its guest runs", () => {
  const w = world([HERE]);
  w.claim(HERE, Runstate.poweroff);
  w.claim(THERE, Runstate.running);
  assert.deepEqual([w.told(0), w.told(60_000)], [[], []]);
  w.claim(HERE, Runstate.running);
  assert.deepEqual([w.told(61_000).length, w.told(100_000).length], [0, 1]);
});
