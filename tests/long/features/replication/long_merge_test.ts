// SPDX-License-Identifier: GPL-2.0-or-later
/** A merge starts over when it is interrupted, so no schedule may interrupt it. */
import assert from "node:assert/strict";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { NumberingGuest } from "../../../lab/support/numbering_guest.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const INTERVAL_S = 10;

Deno.test("a merge that outlasts the interval of scheduled work ends", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const desk = sites.desk(1);
  const vm = await NumberingGuest.create(desk, "db", { disk: "/vms/ds/db.qcow2", sizeMiB: 8_192 });
  const blockJob = `virsh blockjob ${vm.uuid} vda`;
  // The guest writes faster than this, so the merge lasts until the limit is lifted.
  const slowDownMerge = () =>
    desk.must(`until ${blockJob} --raw | grep -q Commit; do sleep 0.02; done; ${blockJob} --bandwidth 1`);
  const assertSameMerge = async () =>
    assert.match(await desk.must(`${blockJob} --raw`), /Commit\s+bandwidth=1\s/);
  const startWithLargeOverlay = async () => {
    await desk.must("virtx snapshot create db a");
    // So much data that the merge is slowed down before it ends.
    await desk.must(`qemu-io -t unsafe -c 'write -q 4G 500M' ${vm.top}`);
    await vm.start();
  };
  const assertMerged = async () => {
    await desk.shows("ls /vms/ds | grep -c layer-", /^0/);
    await vm.check();
  };

  await step("a backup job waits for it, also after a request has interrupted it", async () => {
    await desk.must("virtx backup job set yearly --vm db --schedule '0 0 29 2 *'");
    await startWithLargeOverlay();
    const deleting = desk.sh("virtx snapshot delete db a --yes");
    await slowDownMerge();
    await desk.must("virtx vm update db --description interrupts");
    const { stdout, stderr } = await deleting;
    assert.match(stdout + stderr, /merged later: another operation has priority/);
    await slowDownMerge();

    const run = awaitedLater(desk.must("virtx backup job run yearly --wait"));
    await desk.shows("virtx vm get db", /waiting for a merge of snapshots/);
    await delay(3_000);
    await assertSameMerge();
    await desk.must(`${blockJob} --bandwidth 0`);
    await run;
    await assertMerged();
  });

  await step("scheduled replication cycles wait for it, and then catch up", async () => {
    await desk.must("virtx vm kill db --yes");
    await startWithLargeOverlay();
    await desk.must(`virtx vm replicate db --to b --every ${INTERVAL_S}s`);
    await sites.until(1, "db", ({ synced }) => synced > 0);
    const deleting = desk.sh("virtx snapshot delete db a --yes");
    await slowDownMerge();
    await delay(2_500 * INTERVAL_S);
    await assertSameMerge();
    await desk.must(`${blockJob} --bandwidth 0`);
    const { code, stdout, stderr } = await deleting;
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stdout + stderr, /merged later/);
    await assertMerged();
    const merged = Date.now();
    await sites.until(1, "db", ({ synced }) => synced > merged);
  });
});
