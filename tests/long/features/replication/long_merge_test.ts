// SPDX-License-Identifier: GPL-2.0-or-later
/** A merge starts over when it is interrupted, so no schedule may interrupt it. */
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { NumberingGuest } from "../../../lab/support/numbering_guest.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";

const INTERVAL_S = 10;

Deno.test("scheduled replication cycles wait for a merge that outlasts their interval, and then catch up", async () => {
  await using sites = await TwoSites.up();
  const desk = sites.desk(1);
  const vm = await NumberingGuest.create(desk, "db", { disk: "/vms/ds/db.qcow2", sizeMiB: 8_192 });
  const blockJob = `virsh blockjob ${vm.uuid} vda`;
  await desk.must("virtx snapshot create db a");
  // So much data that the merge is slowed down before it ends.
  await desk.must(`qemu-io -t unsafe -c 'write -q 4G 500M' ${vm.top}`);
  await vm.start();
  await desk.must(`virtx vm replicate db --to b --every ${INTERVAL_S}s`);
  await sites.until(1, "db", ({ synced }) => synced > 0);

  const deleting = desk.sh("virtx snapshot delete db a --yes");
  // The guest writes faster than this, so the merge lasts until the limit is lifted.
  await desk.must(`until ${blockJob} --raw | grep -q Commit; do sleep 0.02; done; ${blockJob} --bandwidth 1`);
  await delay(2_500 * INTERVAL_S);
  assert.match(await desk.must(`${blockJob} --raw`), /Commit\s+bandwidth=1\s/, "it is the same merge");
  await desk.must(`${blockJob} --bandwidth 0`);
  const { code, stdout, stderr } = await deleting;
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stdout + stderr, /merged later/);
  await desk.shows("ls /vms/ds | grep -c layer-", /^0/);
  await vm.check();
  const merged = Date.now();
  await sites.until(1, "db", ({ synced }) => synced > merged);
});
