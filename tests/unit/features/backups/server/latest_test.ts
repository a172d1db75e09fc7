// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { diskAt } from "../../../../support/shared_storage.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

Deno.test("a damaged or unfinished backup is not a VM's latest one", async () => {
  await using host = await VmHost.start();
  const vmdef = { ...SMALL_VMDEF, osdisk: diskAt("/vms/ds/a.raw", { size: 1 }) };
  const vm = await host.vms.create({ vmdef, host: "" }), backups = await host.vms.backupService.backups();
  const take = () => backups.take(vm, { pool: "/vms", full: false, exclude: [], deadline: 1 });
  const requireLatest = async (taken: number): Promise<void> =>
    assert.deepEqual(await backups.latest([vm]), { items: [{ vm, taken }], missing: [] });
  await requireLatest(0);
  const first = await take(), second = await take();
  assert.notEqual(first.taken, second.taken);
  await requireLatest(second.taken);
  const manifest = host.shared.at(`/vms/ds/.virtxd/backups/${vm}/${second.name}/backup.json`);
  await Deno.writeTextFile(manifest, "{");
  await requireLatest(first.taken);
  await Deno.remove(manifest);
  await requireLatest(first.taken);
});
