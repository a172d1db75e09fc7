// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../lib/std/background.ts";
import { print } from "../../scripts/progress.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const POOL = "/vms/ds/cold";
/** The copy is disowned within 10 s. The rest is for the start or migration itself, on a busy machine. */
const URGENT_MS = 25_000;
const VMS = ["running", "stopped", "moving", "cloned"] as const;

Deno.test("a pool that takes no writes keeps no VM waiting, and is a problem", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await lab.host(1).exec([
    "/bin/sh",
    "-ec",
    `truncate -s 1G /vms/cold.img; mkfs.ext4 -q /vms/cold.img; mkdir -p ${POOL}; mount -o loop /vms/cold.img ${POOL}`,
  ]);
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster, 1);
  const promptly = async (line: string): Promise<void> => {
    const began = performance.now();
    await desk.must(line);
    const tookMs = Math.round(performance.now() - began);
    print(`${line}: ${tookMs} ms\n`);
    assert.ok(tookMs < URGENT_MS, `${tookMs} ms`);
  };
  await desk.must(`set -e
    for vm in ${VMS.join(" ")}; do
      qemu-img create -q -f qcow2 /vms/ds/$vm.qcow2 64M
      qemu-io -c 'write -q -P 90 1M 48M' /vms/ds/$vm.qcow2
      virtx vm create -q --host virt1 --name $vm --cpu-model maximum --memory 64MiB \\
        --disk path=/vms/ds/$vm.qcow2,man=managed
    done
    virtx vm start running moving cloned
    virtx backup job set slow --vm running --vm stopped --pool cold --schedule '0 0 29 2 *' \\
      --bandwidth 1MiB --parallel 2`);
  const uuids = (await desk.must("virtx vm list -o 'template={name} {uuid}'")).trim().split("\n");
  const backupsOf = (name: string): string =>
    `${POOL}/.virtxd/backups/${uuids.find((line) => line.startsWith(name))?.split(" ")[1]}`;
  await desk.must("virtx backup job run slow");
  await desk.shows(`find ${backupsOf("stopped")} -name disk0.qcow2 -size +1M`, /disk0/);
  await desk.shows(`find ${backupsOf("running")} -name domain.xml`, /xml/);

  // Without the mount, fsfreeze would freeze the machine's own file system.
  await desk.must(`mountpoint -q ${POOL} && fsfreeze --freeze ${POOL}`);
  const frozenAt = performance.now();
  const backup = awaitedLater(desk.sh("virtx vm backup moving --pool cold --deadline 1s"));
  const clone = awaitedLater(desk.sh("virtx vm clone cloned twin --pool cold"));
  const restart = awaitedLater(promptly("virtx vm restart running --force"));
  try {
    await t.step("a guest migrates while its backup hangs with the VM's lock", async () => {
      await desk.shows("virsh dumpxml --inactive $(virtx vm get moving -o 'template={uuid}')", /abandoned/);
      await promptly("virtx vm migrate moving --host virt2");
      assert.notEqual((await backup).code, 0);
    });
    await t.step("a guest restarts while its backup cannot be removed", () => restart);
    await t.step("a VM starts while a qemu-img that cannot end has its disk open", async () => {
      await promptly("virtx vm start stopped");
      assert.match(await desk.must("ps -eo stat,comm"), /^[DZ].*qemu-img/m);
    });
    await t.step("the pool is a problem within a minute, and is not listed as ok", async () => {
      await desk.shows("virtx problem list -o json", /cold takes no writes/);
      assert.ok(performance.now() - frozenAt < 60_000);
      assert.match((await desk.sh("virtx storage list")).stdout, /cold +does not answer/);
    });
    await t.step("a guest restarts while its clone hangs", async () => {
      assert.match(await desk.must("ls /vms/ds"), /^cloned\.layer-/m);
      await promptly("virtx vm restart cloned --force");
    });
    await desk.must("virtx backup job set slow --disable");
  } finally {
    await desk.must(`fsfreeze --unfreeze ${POOL}`);
    await Promise.allSettled([backup, clone, restart]);
  }

  await t.step("after the thaw, no disowned copy is published, and the next backups are right", async () => {
    assert.notEqual((await clone).code, 0);
    assert.doesNotMatch(await desk.must("virtx vm list"), /twin/);
    assert.equal(await desk.must(`find ${POOL} -name backup.json`), "");
    for (const vm of ["running", "stopped"]) {
      await desk.must(`virtx vm backup ${vm} --pool cold &&
        qemu-img compare -U /vms/ds/${vm}.qcow2 ${backupsOf(vm)}/*/disk0.qcow2`);
      assert.equal(await desk.must(`ls ${backupsOf(vm)} | wc -l`), "1\n");
    }
    await desk.shows("virtx problem list -o json | grep -c pool_unavailable", /^0/);
  });

  await t.step("a pool that a job needs is a problem once it is gone, and its removal warns", async () => {
    await desk.must(`virtx backup job set slow --enable && umount --lazy ${POOL}`);
    await desk.shows(
      "virtx problem list -o json",
      /cold is not mounted on host virt1, and the backups of job/,
    );
    assert.match(await desk.must("virtx storage forget cold 2>&1"), /backups of job "slow" go to pool/);
  });
});
