// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { MissingDisks } from "../../../../lib/vm/ownership/missing_disks.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { VmHost } from "../../../support/vm_host.ts";

const DISK = diskAt("/vms/ds/fast/web.raw", { size: 4 });
const WEB = { ...SMALL_VMDEF, name: "web", osdisk: DISK };

Deno.test("a VM whose disk is not on its host is reported until it is there again, but not during a change", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { monitor } } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  const health = new Health();
  const storage = shared.storage();
  let refusal: VirtxError | undefined;
  storage.refusal = () => Promise.resolve(refusal);
  const missing = new MissingDisks({ monitor, storage, health, hostName: () => "virt1", log: silentLogger });
  const told = async () => {
    await missing.look();
    return health.conditions.map(({ reason }) => reason);
  };
  assert.deepEqual([await told(), await told()], [[], []]);
  // As if a file system were mounted there on other hosts only.
  await Deno.rename(shared.at("/vms/ds/fast"), shared.at("/vms/ds/unmounted"));
  assert.deepEqual(await told(), []);
  const expected = `disks do not exist on host virt1: VM "web" (${vm}): ${DISK.path}`;
  assert.deepEqual(await told(), [expected]);
  refusal = new VirtxError("storage_unavailable", "it is not mounted");
  await Deno.rename(shared.at("/vms/ds/unmounted"), shared.at("/vms/ds/fast"));
  assert.deepEqual(await told(), [expected]);
  refusal = undefined;
  assert.deepEqual(await told(), []);
});

Deno.test("some of many VMs that lack disks are named, and the others counted", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { monitor } } = host;
  for (let number = 1; number <= 7; number++) {
    const osdisk = diskAt(`/vms/ds/fast/${number}.raw`, { size: 4 });
    await vms.create({ vmdef: { ...WEB, name: `web${number}`, osdisk }, host: "" });
  }
  await Deno.rename(shared.at("/vms/ds/fast"), shared.at("/vms/ds/unmounted"));
  const health = new Health();
  const storage = shared.storage();
  const missing = new MissingDisks({ monitor, storage, health, hostName: String, log: silentLogger });
  await missing.look();
  await missing.look();
  const [{ reason } = { reason: "" }, ...others] = health.conditions;
  assert.equal(others.length, 0);
  assert.equal(reason.match(/VM "web\d"/g)?.length, 5);
  assert.match(reason, /; and those of 2 more VMs$/);
});

Deno.test("when a definition changes, its new disks count", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  const health = new Health();
  const storage = shared.storage();
  const missing = new MissingDisks({ monitor, storage, health, hostName: String, log: silentLogger });
  await missing.look();
  const xml = await hypervisor.definition(vm);
  await hypervisor.define(xml.replaceAll(DISK.path, "/vms/ds/fast/other.raw"));
  await monitor.refresh(vm);
  await missing.look();
  await missing.look();
  assert.deepEqual(health.conditions.map(({ reason }) => /: (\S+)$/.exec(reason)?.[1]), [
    "/vms/ds/fast/other.raw",
  ]);
});

Deno.test("disks that are not managed may be missing", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { monitor } } = host;
  await vms.create({ vmdef: WEB, host: "" });
  await Deno.rename(shared.at("/vms/ds/fast"), shared.at("/vms/ds/lent"));
  const lent = { man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 };
  const osdisk = diskAt("/vms/ds/lent/web.raw", lent);
  await vms.create({ vmdef: { ...WEB, name: "lent", osdisk }, host: "" });
  await Deno.remove(shared.at("/vms/ds/lent"), { recursive: true });
  const health = new Health();
  const storage = shared.storage();
  const missing = new MissingDisks({ monitor, storage, health, hostName: String, log: silentLogger });
  await missing.look();
  await missing.look();
  assert.deepEqual(health.conditions.map(({ reason }) => reason.match(/VM "\w+"/g)), [['VM "web"']]);
});

Deno.test("a path that cannot be looked at hides no missing disk of its pool", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { monitor } } = host;
  await vms.create({ vmdef: WEB, host: "" });
  await vms.create({
    vmdef: { ...WEB, name: "odd", osdisk: diskAt("/vms/ds/odd/a.raw", { size: 4 }) },
    host: "",
  });
  await Deno.remove(shared.at(DISK.path));
  await Deno.remove(shared.at("/vms/ds/odd"), { recursive: true });
  await Deno.writeTextFile(shared.at("/vms/ds/odd"), "no directory");
  const health = new Health();
  const storage = shared.storage();
  const missing = new MissingDisks({ monitor, storage, health, hostName: String, log: silentLogger });
  await missing.look();
  await missing.look();
  assert.deepEqual(health.conditions.map(({ reason }) => reason.match(/VM "\w+"/g)), [['VM "web"']]);
});
