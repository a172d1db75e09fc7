// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { kill } from "../../../../scripts/lab/faults/processes.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { resets } from "../../../../scripts/lab/watchdog.ts";
import { FuseStorage } from "../../../lab/support/fuse_storage.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { Lun } from "../../../lab/support/lun.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { WriterDisk } from "../../../lab/support/writer_guest.ts";
import { disk } from "../../../support/vmdef_examples.ts";
import { createByVirsh, definitionOf, startWriter } from "../../support/contested_disk.ts";

const ARGS = ["--block-devices", "/dev/mapper/*", "--lease-io-timeout", "3"];
/** A lease becomes free 84 s after the last renewal. */
const PATIENCE_MS = 400_000;
const RETRY_MS = 2_000;

/**
 * A guest writes to a LUN on the first of two hosts. The LUN stays within its reach whatever becomes of /vms,
 * so only sanlock and the watchdog can stop it.
 */
async function scene(held: AsyncDisposableStack) {
  const lun = held.use(await Lun.create(8, "naa.600140500000000000000000000000e5"));
  const lab = held.use(await TestLab.up({ hosts: 2, watchdog: true }));
  const [one, two] = [lab.host(1), lab.host(2)];
  const storage = held.use(await FuseStorage.mount(one));
  for (const host of [one, two]) await lun.map(host, "/dev/mapper/data");
  const cluster = held.use(await LabCluster.start(lab, { args: ARGS }));
  await untilJoined(cluster);
  const written = await WriterDisk.install(lun.device.backing);
  const vm = await startWriter(cluster, 1, { name: "db", osdisk: disk("/dev/mapper/data"), written });
  const xml = await definitionOf(one, vm);
  // Not counted later: once the first host has stopped renewing, sanlock may wait instead of refusing.
  assert.notEqual(await createByVirsh(two, xml), undefined, "the leases are held");

  /** The second host tries by virsh until it gets the leases. The first guest must have ended by then. */
  const grab = async () => {
    const before = await written.marker();
    await until(
      "virt2 to get the leases",
      async () => await createByVirsh(two, xml) === undefined || undefined,
      PATIENCE_MS,
      RETRY_MS,
    );
    assert.equal((await one.status()).guests, 0, "the first guest still runs");
    await written.writtenSince(before);
    assert.equal(await written.secondWriter(), undefined);
  };
  return { lab, one, storage, grab };
}

Deno.test("if the storage of a host hangs, its guest is ended before another host can start it", async () => {
  await using held = new AsyncDisposableStack();
  const { one, storage, grab } = await scene(held);
  using _hang = storage.hang();
  await grab();
  assert.deepEqual([await one.isUp(), await resets(one)], [true, 0], "sanlock has ended it, without a reset");
});

Deno.test("if sanlock is killed, the watchdog resets its host before another one can start its guest", async () => {
  await using held = new AsyncDisposableStack();
  const { one, grab } = await scene(held);
  await kill(one, "sanlock");
  await grab();
  assert.deepEqual([await one.isUp(), await resets(one)], [false, 1]);
});

Deno.test("a sanlock that is started again does not free the leases of a guest that still runs", async () => {
  await using held = new AsyncDisposableStack();
  const { lab, one, grab } = await scene(held);
  await kill(one, "sanlock");
  await lab.lab.boot(one);
  await grab();
});
