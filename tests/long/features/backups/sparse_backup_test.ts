// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

const SIZE_TIB = IS_LONG ? 10 : 2;

Deno.test("a live backup of a huge, almost empty disk takes the space of its data", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1)), { desk } = vm;
  const root = `/vms/ds/.virtxd/backups/${vm.uuid}`;
  await vm.write();
  await vm.must("vm backup");
  await desk.must(
    `qemu-img create -f qcow2 /vms/ds/big.qcow2 ${SIZE_TIB}T &&
      qemu-io -c 'write -P 7 ${SIZE_TIB - 1}T 1M' /vms/ds/big.qcow2`,
  );
  await vm.must("vm update --disk path=/vms/ds/big.qcow2,man=managed");
  /** Checks the latest backup, and returns which of its disks are incremental. */
  const check = async (): Promise<boolean[]> => {
    const { name = "", disks = [] } = (await vm.backups()).at(-1) ?? {};
    await vm.requireFiles([0, 1].map((n) => `${root}/${name}/disk${n}.qcow2`), vm.content, name);
    await desk.must(`qemu-img compare -U /vms/ds/big.qcow2 ${root}/${name}/disk2.qcow2`);
    assert.ok(disks.every(({ physical }) => physical <= 4), JSON.stringify(disks));
    assert.equal(await desk.must(`find ${root} -name '*.stage'`), "");
    return disks.map(({ parent }) => parent !== "");
  };

  await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "backup.begun" } });
  await vm.must("vm backup --no-wait");
  await cluster.daemon(1).says("halted at a fault point");
  await cluster.killDaemon(1);
  await cluster.startDaemon(1);
  await desk.shows(`ls ${root} | wc -l`, /^1$/m);

  await vm.write();
  await vm.must("vm backup");
  assert.deepEqual(await check(), [true, false, false]);
  await vm.write();
  await vm.must("vm backup");
  assert.deepEqual(await check(), [true, false, true]);
});
