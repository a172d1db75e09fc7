// SPDX-License-Identifier: GPL-2.0-or-later
/** A guest that only rewrites its disk needs no space. The overlay of a copy must not change that. */
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { awaitedLater } from "../../lib/std/background.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { NumberingGuest } from "./support/numbering_guest.ts";
import { TestLab } from "./support/test_lab.ts";

const POOL = "/vms/ds/own";
const TARGET = "/vms/ds/target";
const DISK = `${POOL}/db.qcow2`;
const CLONE = `virtx vm clone db copy --pool ${TARGET}`;
/** Small files take what the large one leaves. */
const FILL = `fallocate -l 8G ${POOL}/filler; cat /dev/zero > ${POOL}/filler2; true`;

Deno.test("temporary overlays keep their room, and are merged in a full pool", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  await desk.must(`set -e; for pool in ${POOL} ${TARGET}; do
      image=/vms/$(basename $pool).img
      truncate -s 3G $image; mkfs.ext4 -q -m 0 -J size=4 $image; mkdir -p $pool; mount -o loop $image $pool
    done`);
  await desk.shows("virtx storage list", /own[^]*target/);
  const vm = await NumberingGuest.create(desk, "db", { disk: DISK, sizeMiB: 1_024 });
  await desk.must(`seq -f 'write -q -P 0 %.0fk 4k' 64 64 1000000 | qemu-io -t unsafe ${DISK} > /dev/null`);
  await vm.start();
  const merged = () => desk.shows(`ls ${POOL} | grep -c layer-; true`, /^0/);
  const state = async () => (await desk.must(`virsh domstate ${vm.uuid}`)).trim();

  await step("the guest goes on, and the merge does not wait for a copy that hangs", async () => {
    await using frozen = new AsyncDisposableStack();
    await desk.must(`fsfreeze --freeze ${TARGET}`);
    frozen.defer(async () => void await desk.must(`fsfreeze --unfreeze ${TARGET}`));
    const clone = awaitedLater(desk.sh(CLONE, 300_000));
    await desk.shows(`virsh dumpxml --inactive ${vm.uuid}`, /"name":"clone-/);
    const { items, held, unfinished } = await cluster.daemon(1).json<Record<string, unknown>>(
      "GET",
      `/vms/${vm.uuid}/snapshots`,
    );
    assert.deepEqual({ items, held, unfinished }, { items: [], held: 0, unfinished: false });

    // Only the reservation protects the guest while virtxd does nothing.
    cluster.daemon(1).process.kill("SIGSTOP");
    try {
      await desk.must(FILL);
      const enough = await vm.acknowledged() + 50;
      await until("the guest to write", async () => await vm.acknowledged() > enough || undefined, 30_000);
    } finally {
      cluster.daemon(1).process.kill("SIGCONT");
    }
    await merged();
    await vm.check();
    assert.doesNotMatch(cluster.daemon(1).process.output, /a guest is paused/);
    await frozen.disposeAsync();
    assert.match((await clone).stderr, /too full for its temporary overlays/);
    assert.equal(await desk.must(`rm ${POOL}/filler*; virtx vm list -o name`), "db\n");
  });

  await step("after a crash, an overlay without a reservation is merged for the paused guest", async () => {
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "snapshot.named" } });
    await desk.must(`${CLONE} > /dev/null 2>&1 &`);
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    // That is how 0.7.0 has left it.
    await desk.must(`set -e; virsh suspend ${vm.uuid}
      truncate -s $(qemu-img check -U ${vm.top} | sed -n 's/Image end offset: //p') ${vm.top}
      virsh resume ${vm.uuid}`);
    await desk.must(FILL);
    await until("the guest to be paused", async () => await state() === "paused" || undefined, 30_000);
    await cluster.startDaemon(1);
    await merged();
    await cluster.daemon(1).until(vm.uuid, Runstate.running);
    await vm.check();
    await desk.must(`rm ${POOL}/filler*`);
  });

  await step("a guest that its user has paused is merged, and stays paused", async () => {
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "snapshot.named" } });
    await desk.must(`${CLONE} > /dev/null 2>&1 &`);
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    await vm.writesMore();
    await desk.must(`virsh suspend ${vm.uuid}`);
    await cluster.startDaemon(1);
    await merged();
    assert.equal(await state(), "paused");
    await desk.must("virtx vm resume db");
    await vm.checkCopy("copy", () => desk.must(CLONE));
    await merged();
  });
});
