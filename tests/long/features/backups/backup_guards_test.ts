// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../../lab/support/test_lab.ts";

const DISK = "/vms/ds/secret.qcow2";
const SECRET = "11111111-2222-4333-8444-555555555555";

Deno.test("a running guest's backup never decrypts a disk, fills its pool or stops unnoticed", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await lab.host(1).exec([
    "sh",
    "-c",
    "mkdir /vms/ds/small && mount -t tmpfs -o size=64m small /vms/ds/small",
  ]);
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const create = async (name: string, disk: string): Promise<string> =>
    (await desk.must(
      `virtx vm create --name ${name} --cpu-model maximum --memory 64MiB --disk ${disk} --start -q`,
    )).trim();
  const refused = async (line: string, why: RegExp): Promise<void> => {
    const { code, stderr } = await desk.sh(`virtx ${line}`);
    assert.match(stderr, why, line);
    assert.notEqual(code, 0, line);
  };

  await t.step("no command copies an encrypted disk", async () => {
    const uuid = await create("web", "/vms/ds/web.qcow2,size=2MiB");
    await desk.must(`set -e
      echo "<secret><uuid>${SECRET}</uuid></secret>" > secret.xml
      virsh secret-define secret.xml; printf hush > key; virsh secret-set-value ${SECRET} --plain --file key
      # QEMU gives up if its trial of the hash takes less than a clock tick, as SHA-256 can.
      qemu-img create -f qcow2 --object secret,id=key,file=key \\
        -o encrypt.format=luks,encrypt.key-secret=key,encrypt.iter-time=10,encrypt.hash-alg=sha512 ${DISK} 2M
      echo "<disk type='file'><driver name='qemu' type='qcow2'/><target dev='vdb' bus='virtio'/>
        <source file='${DISK}'><encryption format='luks'><secret type='passphrase' uuid='${SECRET}'/>
        </encryption></source></disk>" > disk.xml
      virsh attach-device ${uuid} disk.xml --live --config`);
    await desk.shows("virtx vm disks web", /secret/);
    for (
      const line of [
        "vm backup web",
        "vm clone web copy",
        "snapshot create web one",
        "vm move-disk web secret.qcow2 /vms/ds/moved.qcow2",
      ]
    ) await refused(line, /secret.qcow2" is encrypted/);
    await desk.must(
      "virtx backup job set all --all --pool /vms --schedule '0 0 29 2 *' && virtx backup job run all",
    );
    await desk.shows("virtx problem list -o json", /job \\"all\\".* is encrypted, but its backup is not/);
    await desk.must("virtx backup job delete all");
    assert.equal(await desk.must("virtx backup list -o name"), "");
  });

  await t.step("a VM can accept plain backups, and is told each time", async () => {
    await desk.must("virtx vm update web --custom virtx.backup-plain=yes");
    assert.match(await desk.must("virtx vm backup web 2>&1"), /is encrypted, but its backup is not/);
    assert.match(await desk.must("virtx backup restore web --name copy 2>&1"), /is not encrypted, although/);
    await desk.must("virtx vm kill web --yes");
    for (
      const line of [
        "vm backup web",
        "vm clone web other",
        "vm template web base",
        "vm export-ova web /vms/ds/web.ova",
        "vm move-disk web secret.qcow2 /vms/ds/moved.qcow2",
      ]
    ) await refused(line, /secret.qcow2" is encrypted/);
  });

  await t.step("an increment that does not fit is refused before it writes", async () => {
    const uuid = await create("db", "/vms/ds/small/db.qcow2,size=50MiB");
    const backUp = "vm backup db --pool /vms/ds/small";
    await desk.must(`virtx ${backUp}`);
    const alias = /<disk [^]*?<alias name='([^']+)'/.exec(await desk.must(`virsh dumpxml ${uuid}`))?.[1];
    const write = (size: string) =>
      desk.must(
        `virsh qemu-monitor-command ${uuid} --hmp ` +
          `'qemu-io -d /machine/peripheral/${alias}/virtio-backend "write -P 7 0 ${size}"'`,
      );
    await write("1M");
    assert.match(await desk.must(`virtx ${backUp} && virtx backup list db`), /incremental/);
    await write("36M");
    await refused(backUp, /needs up to 3\d MiB, and only 2\d MiB are free/);
  });

  await t.step("a rename that takes the only VM out of its job is reported", async () => {
    await desk.must("virtx vm create --name shop --cpu-model maximum --memory 64MiB --disk size=1MiB");
    await desk.must("virtx backup job set dbs --selector name=shop --pool /vms --schedule '0 0 29 2 *'");
    await desk.must("virtx backup job run dbs");
    await desk.shows("virtx backup list shop -o wide", /job dbs/);
    await desk.shows("virtx vm update shop --name pg --yes && virtx backup job run dbs && echo done", /done/);
    await desk.shows("virtx problem list", /^(?=[^]*backup_job_empty)(?=[^]*backup_uncovered +.*pg)/);
    await desk.must("virtx backup job set dbs --selector name=pg");
    await desk.shows("virtx problem list", /^(?![^]*backup_(job_empty|uncovered))/);
  });
});
