// SPDX-License-Identifier: GPL-2.0-or-later
/** What virtxd does for a QEMU that may lose writes at the start of a mirror. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { NumberingGuest } from "./support/numbering_guest.ts";
import { HALTABLE, haltAt } from "./support/victim.ts";
import { LOCAL_POOL, writingLab } from "./support/writing_lab.ts";

Deno.test("mirrors on an untested QEMU keep every acknowledged write", async (t) => {
  await using lab = await writingLab(HALTABLE);
  const { cluster, one, two } = lab;
  const step = dependentSteps(t);
  const disk = `${LOCAL_POOL}/db.qcow2`;
  const db = await NumberingGuest.create(one, "db", {
    disk: "/vms/ds/db.qcow2",
    sizeMiB: 2_048,
    settings: ",discard=yes",
    isUntested: true,
  });
  await db.scatter();
  await db.start();

  await step(
    "a merge pauses the guest for its scan, and a crash there ends with a running guest",
    async () => {
      await one.must("virtx snapshot create db a");
      await haltAt(one.host, "snapshot.scanned");
      await one.must("virtx snapshot delete db a --yes > /dev/null 2>&1 &");
      await cluster.daemon(1).says("halted at a fault point");
      assert.match(
        await one.must(`virsh domstate ${db.uuid}; virsh dumpxml ${db.uuid}`),
        /^paused[^]*<mirror /,
      );
      await cluster.killDaemon(1);
      await haltAt(one.host, "");
      await cluster.startDaemon(1, HALTABLE);
      await one.shows(`virsh domblklist ${db.uuid}; ls /vms/ds | grep -c qcow2`, /\/db\.qcow2\s+1\n$/);
      await db.check();
    },
  );

  await step("moves between qcow2 and raw files, of a disk that discards", async () => {
    await one.must("virtx vm move-disk db /vms/ds/db.qcow2 /vms/ds/second.qcow2");
    await db.check();
    await one.must("virtx vm move-disk db /vms/ds/second.qcow2 /vms/ds/db.raw");
    await db.check();
    await one.must(`virtx vm move-disk db /vms/ds/db.raw ${disk}`);
    await db.check();
  });

  await step("a migration copies the whole disk, and warns that a top layer grows", async () => {
    await one.must("virtx snapshot create db a");
    const migrate = "virtx vm migrate db --host virt2 --copy-disks 2>&1";
    assert.match(await one.must(`${migrate} --dry-run`), /gets the data of the snapshots too/);
    assert.match(await one.must(migrate), /gets the data of the snapshots too/);
    db.desk = two;
    await db.check();
    // QEMU also writes the holes only if it has skipped its scan.
    const allocation = await two.must(`qemu-io -r -U -c 'alloc 0 2G' ${db.top}`);
    assert.match(allocation, /^2147483648\/2147483648 bytes allocated/);
    await two.must("virtx snapshot delete db a --yes");
    await db.check();
  });
});
