// SPDX-License-Identifier: GPL-2.0-or-later
/** A guest keeps writing through every job on its disk, on this machine's QEMU. No write may get lost. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { NumberingGuest } from "./support/numbering_guest.ts";
import { LOCAL_POOL, writingLab } from "./support/writing_lab.ts";

Deno.test("jobs on disks keep every acknowledged write of a running guest", async (t) => {
  await using lab = await writingLab();
  const { one, two } = lab;

  await t.step("the merge of a large, scattered overlay", async () => {
    const large = await NumberingGuest.create(one, "large", {
      disk: "/vms/ds/large.qcow2",
      sizeMiB: 400 << 10,
    });
    await one.must("virtx snapshot create large first");
    await large.scatter();
    await large.start();
    await one.must("virtx snapshot delete large first --yes");
    try {
      await large.check();
    } finally {
      await one.must("virtx vm kill large --yes");
    }
  });

  const step = dependentSteps(t);
  const db = await NumberingGuest.create(one, "db", {
    disk: "/vms/ds/db.qcow2",
    sizeMiB: 4_096,
    settings: ",discard=yes",
  });
  await db.scatter();
  await db.start();
  const job = (name: string, line: string) =>
    step(name, async () => {
      await db.desk.must(`set -e; ${line}`);
      await db.check();
    });
  const copy = (name: string, copyName: string, line: string) =>
    step(name, async () => void await db.checkCopy(copyName, () => db.desk.must(`set -e; ${line}`)));

  await job("a move to another file", "virtx vm move-disk db /vms/ds/db.qcow2 /vms/ds/moved.qcow2");
  await copy("a full backup", "full", "virtx vm backup db; virtx backup restore db --name full --host virt1");
  await job("two snapshots", "virtx snapshot create db lower; virtx snapshot create db upper");
  await copy("a live clone", "clone", "virtx vm clone db clone");
  await copy(
    "a live export",
    "imported",
    `virtx vm export-ova db /vms/ds/db.ova
    virtx vm import-ova /vms/ds/db.ova --name imported --new-ids --host virt1 --trust`,
  );
  await job("the merge of a lower layer", "virtx snapshot delete db lower --yes");
  await copy(
    "an incremental backup",
    "later",
    "virtx vm backup db; virtx backup restore db --name later --host virt1",
  );
  await step("a live restore, whose guest writes while its disk is filled", async () => {
    await one.must("virtx backup restore db --name live --host virt1 --live --bandwidth 1000MiB");
    const live = await db.sibling("live");
    await live.writesMore();
    await one.shows(`virsh dumpxml ${live.uuid} | grep -c "<backingStore type"`, /^0/);
    await live.check();
    await one.must("virtx vm kill live --yes");
  });
  await step("a live migration", async () => {
    await one.must("virtx vm migrate db --host virt2");
    db.desk = two;
    await db.check();
  });
  await job("a move with a snapshot", `virtx vm move-disk db /vms/ds/moved.qcow2 ${LOCAL_POOL}/db.qcow2`);
  await step("a migration with a local disk and its snapshot", async () => {
    await two.must("virtx vm migrate db --host virt1 --copy-disks");
    db.desk = one;
    await db.check();
  });
  await job("growth", `virtx vm update db --disk ${LOCAL_POOL}/db.qcow2,size=4100MiB`);
  await job("the merge of the top layer", "virtx snapshot delete db upper --yes");
  await step("a migration with a local disk alone", async () => {
    await one.must("virtx vm migrate db --host virt2 --copy-disks");
    db.desk = two;
    await db.check();
  });

  await t.step("the daemon and doctor have both tested this QEMU, with the same result", async () => {
    const { engines: [qemu] } = JSON.parse((await one.sh("virtxd doctor -o json")).stdout);
    assert.deepEqual(qemu.tested, ["qemu_mirror_start"]);
    const isSafe = !qemu.defects.includes("qemu_mirror_start");
    assert.match(
      lab.cluster.daemon(1).process.output,
      new RegExp(`tested QEMU for lost writes.*isSafe\\W+${isSafe}`),
    );
  });
});
