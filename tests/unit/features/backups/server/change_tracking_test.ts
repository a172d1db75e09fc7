// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { markChange } from "../../../../../lib/domain_xml/marks.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { run } from "../../../../support/run.ts";
import { DISK, MIB, stoppedSite } from "./stopped_site.ts";

const CLUSTER = 2 ** 16;
const SNAPSHOT = { description: "", memory: false, exclude: [] };

/** As qemu-img lists them, so also those of other tools. */
async function bitmapsIn(file: string): Promise<readonly string[]> {
  const info = JSON.parse(await run("qemu-img", "info", "--output=json", file));
  const { bitmaps = [] } = info["format-specific"].data;
  return bitmaps.map(({ name }: { name: string }) => name);
}

Deno.test("a stopped VM's file with internal snapshots can be reverted after a backup", async () => {
  await using site = await stoppedSite();
  await site.fill(1, 0, 512);
  await site.backUp();
  await run("qemu-img", "snapshot", "-c", "clean", site.file);
  await site.fill(2, 0, 512);
  assert.equal(await site.backUp(), "");
  assert.deepEqual(await bitmapsIn(site.file), []);
  await run("qemu-img", "snapshot", "-a", "clean", site.file);
  await site.reread();
  assert.equal(site.content[0], 1);
  assert.equal(await site.backUp(), "", "a comparison finds the changes");
  assert.match(await site.backUp({ compress: true }), /internal snapshots/);
  assert.deepEqual([await bitmapsIn(site.file), site.warnings], [[], []]);
});

Deno.test("a plain backup of a stopped VM begins no bitmap, and an increment still builds on it", async () => {
  await using site = await stoppedSite();
  const { vm, store, file } = site;
  const plain = { incremental: false };
  await site.fill(1, 0, 2 * MIB);
  await site.fill(0, MIB, CLUSTER);
  for (const options of [plain, { ...plain, full: true }]) await site.backUp(options);
  await run("qemu-img", "snapshot", "-c", "later", file);
  await run("qemu-img", "snapshot", "-a", "later", file);
  await run("qemu-img", "snapshot", "-d", "later", file);

  await site.grow(3);
  const changes = [[2, CLUSTER + 1, 9], [0, 3 * CLUSTER, CLUSTER], [3, MIB, 9], [4, 2 * MIB, 9]] as const;
  for (const [byte, offset, length] of changes) await site.fill(byte, offset, length);
  assert.equal(await site.backUp(), "");
  const [base, increment = assert.fail()] = (await store.list(vm)).slice(-2);
  const stored = await store.extents(increment, DISK, { offset: 0, length: 3 * MIB - CLUSTER }, base?.name);
  assert.deepEqual(stored, [1, 3, 16, 32].map((at) => ({ offset: at * CLUSTER, length: CLUSTER })));

  // It does not interrupt the tracking that a job relies on.
  const [first] = await bitmapsIn(file);
  assert.equal(await site.backUp(plain), "the VM is off");
  const renewed = await bitmapsIn(file);
  assert.ok(first && renewed.length === 1 && renewed[0] !== first);
  await site.fill(5, 0, 9);
  assert.equal(await site.backUp({ compress: true }), "");
});

Deno.test("the sweep removes exactly the bitmaps that no backup or replica builds on", async () => {
  await using site = await stoppedSite();
  const { vm, backups, file, expected } = site;
  const { hypervisor } = site.host.host;
  const replica = `virtxd-replica-${crypto.randomUUID()}`;
  await site.backUp();
  const [needed] = await bitmapsIn(file);
  for (const name of ["veeam", `virtxd-${crypto.randomUUID()}-vdb`, replica]) {
    await run("qemu-img", "bitmap", "--add", file, name);
  }
  await hypervisor.setMetadata(vm, markChange("replicated", "{}"));
  await backups.tracking.sweep();
  assert.deepEqual((await bitmapsIn(file)).toSorted(), [needed, replica, "veeam"].toSorted());

  await hypervisor.setMetadata(vm, markChange("replicated", undefined));
  await (await site.host.vms.disks.snapshots()).take(vm, { ...SNAPSHOT, name: "a" });
  await backups.tracking.sweep();
  assert.deepEqual(await site.bitmapCounts(), [1, 1]);
  await site.fill(1, 0, 512);
  assert.equal(await site.backUp(), "");

  for (const name of [...expected.keys()].toReversed()) await backups.delete(vm, name);
  await backups.tracking.sweep();
  assert.deepEqual([await site.bitmapCounts(), await bitmapsIn(file)], [[0, 0], ["veeam"]]);
});

Deno.test("the end of tracking removes the bitmaps from all layers, and keeps the files' times", async () => {
  await using site = await stoppedSite();
  const { vm, backups } = site;
  await site.backUp();
  await (await site.host.vms.disks.snapshots()).take(vm, { ...SNAPSHOT, name: "a" });
  await site.fill(1, 0, 512);
  const stamp = await site.host.storage.contents.stamp(DISK);
  await backups.tracking.end(vm, { keepsNeeded: false, isDryRun: true });
  await backups.tracking.end(vm, { keepsNeeded: true });
  assert.deepEqual(await site.bitmapCounts(), [1, 1]);
  await backups.tracking.end(vm, { keepsNeeded: false });
  assert.deepEqual(await site.bitmapCounts(), [0, 0]);
  assert.equal(await site.host.storage.contents.stamp(DISK), stamp);
  assert.match(await site.backUp(), /is lost/);
});

Deno.test("bitmaps leave a file", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const must = async (line: string) => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server ${server}`);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  const counts = (...disks: readonly number[]) =>
    Array.fromAsync(disks, async (disk) => (await bitmapsIn(root.at(`ds/db/disk${disk}.qcow2`))).length);
  const disks = ["size=1MiB", "size=1MiB,name=kept,keep=yes", "size=1MiB", "size=1MiB"];
  await must(`vm create --name db --memory 64MiB --disk ${disks.join(" --disk ")}`);

  await t.step("with the last backup", async () => {
    for (const flag of ["--full", "--incremental"]) await must(`vm backup db ${flag}`);
    assert.deepEqual(await counts(0, 1, 2, 3), [1, 1, 1, 1]);
    const [first] = JSON.parse(await must("backup list db -o json"));
    await must(`backup delete db ${first.name} --fold --yes`);
    assert.deepEqual(await counts(0, 1, 2, 3), [1, 1, 1, 1]);
    await must("backup delete db --all --yes");
    assert.deepEqual(await counts(0, 1, 2, 3), [0, 0, 0, 0]);
  });

  await t.step("by backup untrack", async () => {
    await must("vm backup db --incremental");
    await must("backup untrack db");
    assert.deepEqual(await counts(0, 1, 2, 3), [0, 0, 0, 0]);
  });

  await t.step("that is detached, or returns from the trash without its VM", async () => {
    await must("vm backup db --incremental");
    await must("vm update db --remove-disk disk3.qcow2 --yes");
    await must("vm update db --remove-disk disk2.qcow2 --storage --yes");
    const [{ id }] = JSON.parse(await must("trash list -o json"));
    await must(`trash restore ${id}`);
    assert.deepEqual(await counts(0, 1, 2, 3), [1, 1, 0, 0]);
  });

  await t.step("that is kept when its VM is deleted, but not one that returns with it", async () => {
    await must("vm delete db --storage --yes");
    assert.deepEqual(await counts(1), [0]);
    await must("trash restore db");
    assert.match(await must("vm backup db --incremental"), /; disk1.qcow2 in full: [^;]*$/);
  });

  await t.step("whose VM is deleted without its storage", async () => {
    await must("vm delete db --yes");
    assert.deepEqual(await counts(0, 1), [0, 0]);
  });
});
