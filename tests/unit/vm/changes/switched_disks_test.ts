// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { SwitchedDisks } from "../../../../lib/vm/changes/switched_disks.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const BASE = "/vms/ds/web/os.qcow2";
const TOP = "/vms/ds/web/top.qcow2";
const COPY = "/vms/ds/web/copy.qcow2";
const OTHER = "/vms/ds/web/other.qcow2";

function switchedDisksOf(
  { vms, storage, host: { hypervisor, monitor } }: VmHost,
  health: Health,
  clock: () => number = Date.now,
): SwitchedDisks {
  return new SwitchedDisks({
    monitor,
    hypervisor,
    storage,
    health,
    owners: vms.owners,
    cloneBases: vms.cloneBases,
    queue: vms.primitives.queue,
    isOpen: (uuid) => vms.isOpen(uuid),
    clock,
    log: silentLogger,
  });
}

Deno.test("a VM without an overlay is only read if nothing else has read it", async () => {
  await using host = await VmHost.start();
  const { vms, storage: { reach } } = host;
  const create = (name: string, path: string) =>
    vms.create({ vmdef: { ...SMALL_VMDEF, name, nets: [], genid: "", osdisk: diskAt(path) }, host: "" });
  await create("web", BASE);
  let now = 0;
  const disks = switchedDisksOf(host, new Health(), () => now);
  await disks.look();
  await vms.cloneBases.tell();
  await create("other", OTHER);
  const read: string[] = [];
  reach.chain = (path) => {
    read.push(path);
    return Promise.resolve([]);
  };
  for (now of [0, 15_000, 60_000, 3_600_000]) await disks.look();
  assert.deepEqual(read, [OTHER]);
});

for (const isRecorded of [true, false]) {
  Deno.test(`overlays and copies keep ${isRecorded ? "a recorded" : "a derived"} disk ID`, async () => {
    await using host = await VmHost.start();
    const { vms, shared, host: { hypervisor, monitor } } = host;
    const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, name: "web", osdisk: diskAt(BASE) }, host: "" });
    const edit = async (from: string | RegExp, to: string): Promise<void> => {
      await hypervisor.define((await hypervisor.definition(vm)).replace(from, to));
      await monitor.refresh(vm);
    };
    if (!isRecorded) await edit(/<data-identities.*<\/data-identities>/s, "");
    const { def } = await vms.get(vm);
    const health = new Health();
    const disks = switchedDisksOf(host, health);
    const switched = async (from: string, to: string): Promise<boolean> => {
      await edit(`file='${from}'`, `file='${to}'`);
      await vms.cloneBases.tell();
      await disks.look();
      return (await vms.get(vm)).def.osdisk.id === def.osdisk.id;
    };
    const create = (path: string, ...base: string[]) =>
      run("qemu-img", "create", "-f", "qcow2", ...base, shared.at(path), `${def.osdisk.size}M`);

    await create(TOP, "-u", "-F", "qcow2", "-b", BASE);
    assert.ok(await switched(BASE, TOP));
    assert.match(health.conditions[0]?.reason ?? "", /^VM "web" .*top\.qcow2" on ".*os\.qcow2"$/);
    assert.ok(await switched(TOP, BASE));
    assert.deepEqual(health.conditions, []);

    await create(COPY);
    const target = /<target dev='(\w+)'/.exec(await hypervisor.definition(vm))?.[1] ?? "";
    for (const status of [3, 0]) disks.hear({ kind: "block_job", uuid: vm, disk: target, type: 2, status });
    assert.ok(await switched(BASE, COPY));
    for (const path of [BASE, TOP]) {
      await vms.update(vm, { vmdef: { ...def, osdisk: { ...def.osdisk, path } }, deletestorage: false });
      assert.equal((await vms.get(vm)).def.osdisk.path, COPY);
    }

    // Neither an overlay of the disk nor a copy of it.
    await create(OTHER, "-u", "-F", "qcow2", "-b", "/vms/ds/template.qcow2");
    assert.ok(!await switched(COPY, OTHER));
    assert.deepEqual(health.conditions, []);
  });
}
