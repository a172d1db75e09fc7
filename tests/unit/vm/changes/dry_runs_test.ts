// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const DISK = "/vms/ds/web.qcow2";

Deno.test("dry runs of a clone, a move and a growth record nothing, and still see who has a disk", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor } } = host;
  const web = (osdisk = diskAt(DISK, { size: 4 })) => ({ ...SMALL_VMDEF, name: "web", osdisk });
  const vm = await vms.create({ vmdef: web(), host: "" });
  const copy = diskAt("/vms/ds/copy.qcow2", { size: 4, source: DISK });
  const dryRuns = (uuid: string) => [
    () => vms.checkCreate({ vmdef: { ...web(copy), name: "two" }, host: "", clone_of: uuid }),
    () => vms.checkUpdate(uuid, { vmdef: web(copy), deletestorage: true }),
    () => vms.checkUpdate(uuid, { vmdef: web(diskAt(DISK, { size: 8 })), deletestorage: false }),
  ];
  const other = await vms.create({
    vmdef: { ...web(diskAt("/vms/ds/other.qcow2")), name: "other" },
    host: "",
  });
  const xml = await hypervisor.definition(other);
  await hypervisor.define(xml.replace("/vms/ds/other.qcow2", DISK), xml);
  await host.host.monitor.refresh(other);
  for (const dryRun of dryRuns(other)) await assert.rejects(dryRun(), /belongs to VM "web"/);

  // A VM of other tools has no records.
  await hypervisor.define(xml, await hypervisor.definition(other));
  await host.host.monitor.refresh(other);
  const records = (...action: string[]) =>
    run("find", shared.root, "-path", "*/.virtxd/*", "-name", "*.json", ...action);
  assert.notEqual(await records("-print", "-delete"), "");
  for (const dryRun of dryRuns(vm)) assert.deepEqual((await dryRun()).obstacles, []);
  assert.equal(await records(), "");
});
