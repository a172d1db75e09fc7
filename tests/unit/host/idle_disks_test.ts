// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { IdleDisks } from "../../../lib/host/idle_disks.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { run } from "../../support/run.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { VmHost } from "../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const OS = diskAt("/vms/ds/os.qcow2", { size: 64 });
const DATA = diskAt("/vms/ds/data.raw", { size: 8 });
const CD = diskAt("/vms/ds/cd.iso", {
  device: DiskDevice.cdrom,
  man: DiskManagement.unmanaged,
  prov: DiskProvisioning.none,
  size: 0,
});
const WEB = { ...SMALL_VMDEF, name: "web", osdisk: OS, disks: [DATA] };

/** A host with a VM that is off, and what measures its disks. */
async function start() {
  await using resources = new AsyncDisposableStack();
  const host = resources.use(await VmHost.start());
  const { vms, shared, host: { hypervisor, monitor } } = host;
  await Deno.writeFile(shared.at(CD.path), new Uint8Array(3 << 20));
  const vm = await vms.create({ vmdef: { ...WEB, disks: [DATA, CD] }, host: "" });
  const storage = shared.storage();
  const measured: string[] = [];
  let [failure, refusal]: (VirtxError | undefined)[] = [];
  const measure = async (path: string) => {
    measured.push(path);
    if (failure) throw failure;
    return await storage.disks.measure(path);
  };
  const idle = resources.use(
    new IdleDisks({
      monitor,
      storage: { disks: { measure }, refusal: () => Promise.resolve(refusal) },
      log: silentLogger,
    }),
  );
  const held = resources.move();
  return {
    vm,
    shared,
    hypervisor,
    monitor,
    measured: () => measured.splice(0),
    fail: (error?: VirtxError) => failure = error,
    refuse: (error?: VirtxError) => refusal = error,
    /** The figures after another look: capacity, allocation and physical size in MiB. */
    figures: async () => {
      await idle.look();
      const { disk_capacity, disk_allocation, disk_physical } = monitor.domain(vm)?.stats ?? {};
      return [disk_capacity, disk_allocation, disk_physical];
    },
    [Symbol.asyncDispose]: () => held.disposeAsync(),
  };
}

/** The lengths of files and the space that they take, in MiB. */
async function sizes(...paths: readonly string[]): Promise<{ allocation: number; physical: number }> {
  const found = await Promise.all(paths.map((path) => Deno.stat(path)));
  const mib = (bytes: readonly number[]) => Math.trunc(bytes.reduce((sum, each) => sum + each, 0) / 2 ** 20);
  return {
    allocation: mib(found.map(({ blocks }) => (blocks ?? 0) * 512)),
    physical: mib(found.map(({ size }) => size)),
  };
}

Deno.test("the disks of a VM that is off are measured once, and again after a run or a change", async () => {
  await using host = await start();
  const { shared, hypervisor, monitor, vm } = host;
  const [os, data] = [shared.at(OS.path), shared.at(DATA.path)];
  const before = await sizes(os, data);
  assert.deepEqual(await host.figures(), [64 + 8, before.allocation, before.physical]);
  assert.deepEqual(host.measured(), [OS.path, DATA.path]);
  await host.figures();
  assert.deepEqual(host.measured(), []);

  await hypervisor.start(vm);
  await monitor.refresh(vm);
  await run("qemu-io", "-f", "qcow2", "-c", "write 0 5M", os);
  assert.deepEqual(await host.figures(), [64 + 8, before.allocation, before.physical]);
  assert.deepEqual(host.measured(), []);
  await hypervisor.destroy(vm, { graceful: false });
  await monitor.refresh(vm);
  const after = await sizes(os, data);
  assert.ok(after.allocation >= before.allocation + 5);
  assert.deepEqual(await host.figures(), [64 + 8, after.allocation, after.physical]);

  await run("qemu-img", "create", "-q", "-f", "raw", shared.at("/vms/ds/more.raw"), "30M");
  const xml = await hypervisor.definition(vm);
  await hypervisor.define(xml.replaceAll(DATA.path, "/vms/ds/more.raw"));
  await monitor.refresh(vm);
  assert.equal((await host.figures())[0], 64 + 30);
});

Deno.test("while the storage does not answer, the figures stay, and the disks are measured after that", async () => {
  await using host = await start();
  const known = await host.figures();
  const xml = await host.hypervisor.definition(host.vm);
  await host.hypervisor.define(xml.replaceAll(OS.path, "/vms/ds/other.qcow2"));
  await host.monitor.refresh(host.vm);
  host.fail(new VirtxError("unavailable", "the storage does not answer"));
  assert.deepEqual(await host.figures(), known);
  host.fail();
  host.refuse(new VirtxError("unavailable", "the storage is not mounted")); // so no file is there
  assert.deepEqual(await host.figures(), known);
  host.refuse();
  await run("qemu-img", "create", "-q", "-f", "qcow2", host.shared.at("/vms/ds/other.qcow2"), "1G");
  assert.equal((await host.figures())[0], 1024 + 8);
});

Deno.test("a disk that cannot be measured leaves the figures, and is not tried again", async () => {
  await using host = await start();
  const known = await host.figures();
  const xml = await host.hypervisor.definition(host.vm);
  await host.hypervisor.define(xml.replaceAll(OS.path, "/vms/ds/none.qcow2"));
  await host.monitor.refresh(host.vm);
  host.measured();
  assert.deepEqual([await host.figures(), await host.figures()], [known, known]);
  assert.deepEqual(host.measured(), ["/vms/ds/none.qcow2"]);
});
