// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { HostState, Runstate } from "../../../../lib/model/enums.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { DoubleFiles } from "../../../../lib/vm/ownership/double_files.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OTHER = numberedUuid(500);
const WEB = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web.raw", { size: 4 }) };

/** A host with a VM whose file is also in another host's directory, and what it reports at a time in ms. */
async function world() {
  const host = await VmHost.start();
  const { vms, registry, host: { inventory, monitor } } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  await registry.of(OTHER).write(vm, await registry.read(vm) ?? "");
  let now = 0;
  const health = new Health(() => now);
  const state = { isOpen: false };
  const doubles = new DoubleFiles({
    inventory,
    monitor,
    registry,
    isOpen: () => Promise.resolve(state.isOpen),
    unsure: () => undefined,
    refusal: () => Promise.resolve(undefined),
    hostName: (uuid) => uuid === OTHER ? "virt2" : "virt1",
    health,
    timers: { now: () => now },
    log: silentLogger,
  });
  const told = async (at: number) => {
    now = at;
    await doubles.look();
    return health.conditions.map(({ reason }) => reason);
  };
  const dispose = async () => {
    await host[Symbol.asyncDispose]();
  };
  return { inventory, registry, vm, state, told, [Symbol.asyncDispose]: dispose };
}

Deno.test("a second file of a VM is reported after a while, until the command that is told has removed it", async () => {
  await using w = await world();
  await w.registry.of(OTHER).write(numberedUuid(77), "<domain/>"); // that host's own
  assert.deepEqual([...await w.told(0), ...await w.told(59_000)], []);
  const [reason = "", ...more] = await w.told(61_000);
  assert.match(reason, /^VM "web" \(.*\) is registered on hosts virt1 and virt2; .* rm \S+$/);
  assert.deepEqual(more, []);
  await Deno.remove(reason.split(" ").at(-1) ?? "");
  assert.deepEqual(await w.told(62_000), []);
  assert.deepEqual(await w.registry.list(), [w.vm]);
});

Deno.test("a second file is not reported while the VM moves, nor if it is the only one", async () => {
  await using w = await world();
  const { inventory, registry, vm, state, told } = w;
  const quiet = async (from: number) =>
    assert.deepEqual([...await told(from), ...await told(from + 90_000)], []);
  state.isOpen = true;
  await quiet(0);
  state.isOpen = false;
  inventory.setHostState(OTHER, HostState.active);
  inventory.putVm(vmInfo({ uuid: vm, host: OTHER, runstate: Runstate.migrating }));
  await quiet(100_000);
  inventory.setHostState(OTHER, HostState.failed);
  await told(200_000);
  assert.equal((await told(261_000)).length, 1);
  await registry.remove(vm);
  await quiet(300_000);
});

Deno.test("a look lists few directories however many hosts there are, first those of hosts that are away", async () => {
  await using w = await world();
  const active = Array.from({ length: 9 }, (_, n) => numberedUuid(100 + n));
  for (const uuid of active) {
    await w.registry.of(uuid).sweep();
    w.inventory.setHostState(uuid, HostState.active);
    w.inventory.putHost(hostEntry({ uuid }));
  }
  const listed: string[] = [];
  w.registry.of = (host) => {
    listed.push(host);
    return Registry.prototype.of.call(w.registry, host);
  };
  await w.told(0);
  assert.deepEqual([listed.length, listed[0]], [2, OTHER]);
  for (let n = 1; n < 5; n++) await w.told(n);
  assert.deepEqual(new Set(listed), new Set([OTHER, ...active]));
});
