// SPDX-License-Identifier: GPL-2.0-or-later
/** A guest that writes faster than its disk is copied keeps a mirror from ending. virtxd says so. */
import assert from "node:assert/strict";
import { NumberingGuest } from "../lab/support/numbering_guest.ts";
import { LOCAL_POOL, writingLab } from "../lab/support/writing_lab.ts";
import { IS_LONG, sampleOf } from "../support/walk_length.ts";

const REMEDY = /virtx vm update \w+ --disk \/\S+\.qcow2,bandwidth=1MiB,iops=\d+/;
const PROBLEMS = "virtx problem list -o json";
/** The jobs that mirror a disk on its host. Each has a VM of its name. */
const MIRRORS = [
  ["move", "vm move-disk move /vms/ds/move.qcow2 /vms/ds/moved.qcow2"],
  ["merge", "snapshot delete merge a --yes"],
] as const;

Deno.test("a copy that cannot catch up names the limit to set", async (t) => {
  await using lab = await writingLab();
  const { one, two } = lab;

  // The guest dirties 4.6 MiB/s, or half of that on a busy machine. The copies get 1 MiB/s.
  for (const [name, line] of sampleOf(MIRRORS, 1)) {
    await t.step(`a ${name} is a problem until it is cancelled`, async () => {
      const vm = await NumberingGuest.create(one, name, {
        disk: `/vms/ds/${name}.qcow2`,
        sizeMiB: 8_192,
        isFast: true,
      });
      if (name === "merge") await one.must("virtx snapshot create merge a");
      // So much data that the job is slowed down before it ends.
      await one.must(`qemu-io -t unsafe -c 'write -q 4G 700M' ${vm.top}`);
      await vm.start();
      const copying = one.sh(`virtx ${line}`);
      await one.must(`until virsh blockjob ${vm.uuid} vda --bandwidth 1; do sleep 0.02; done 2> /dev/null`);
      await two.shows(PROBLEMS, /disk_copy_behind[^]*writes faster than its disk is copied/);
      assert.match(await two.must(PROBLEMS), REMEDY);
      const [{ id }] = JSON.parse(
        await one.must(`virtx operation list --vm ${name} --state running -o json`),
      );
      const { progress } = JSON.parse(await one.must(`virtx operation get ${id} -o json`));
      assert.match(progress.waitsfor, REMEDY);
      await one.must(`virtx operation cancel ${id}`);
      const { stdout, stderr } = await copying;
      assert.match(stdout + stderr, name === "merge" ? /merged later: .*cancelled/ : /cancelled/);
      await vm.check();
      await one.must(`virtx vm kill ${name} --yes`);
      await one.shows(`${PROBLEMS} | grep -c disk_copy_behind`, /^0/);
    });
  }

  // writing_guest_test.ts in tests/lab has such a migration without a limit.
  if (!IS_LONG) return;
  await t.step("a migration gives up and names a limit, after which it loses no write", async () => {
    const db = await NumberingGuest.create(one, "db", {
      disk: `${LOCAL_POOL}/db.qcow2`,
      sizeMiB: 8_192,
      settings: ",iothread=no", // with a thread, some QEMUs only get the limit at their next start
    });
    // So much data that the copy is slowed down before it ends.
    await one.must(`qemu-io -t unsafe -c 'write -q 4G 48M' ${db.top}`);
    await db.start();
    const migrate = "virtx vm migrate db --host virt2 --copy-disks";
    // QEMU sends 16 MiB at a time, so at this speed it takes two rounds to show a trend.
    const { code, stderr } = await one.sh(`${migrate} --bandwidth 1MiB --deadline 25s`);
    assert.notEqual(code, 0);
    assert.match(stderr, /time limit of 25 s: .* of its disks left to copy; the guest writes faster/);
    await one.must(REMEDY.exec(stderr)?.[0] ?? assert.fail(stderr));
    // The 8 GiB of holes would take 17 minutes.
    await one.must(`${migrate} --bandwidth 8MiB --deadline 120s`);
    db.desk = two;
    const map = JSON.parse(await two.must(`qemu-img map -U --output=json ${db.top}`));
    assert.equal(map.at(-1).present, false);
    await db.check();
  });
});
