// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Ceph, S3_USER } from "../../../../scripts/lab/ceph.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { ServingGuest } from "../../../lab/support/serving_guest.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { freePort } from "../../../support/free_port.ts";
import { readPages, shellBlocks } from "../../../support/manual.ts";
import { readTpm, writeTpm } from "../../support/guest_tpm.ts";

const PASSWORD = "correct-horse", DATA_MIB = 160, PATIENCE_MS = 300_000;
const DATA_SUM = "md5sum /dev/vdb";

/** A new cluster with its own CA and storage, which has the bucket as its target. */
async function site(held: AsyncDisposableStack, ceph: Ceph, hosts: number) {
  const lab = held.use(await TestLab.up({ hosts })), cluster = held.use(await LabCluster.start(lab));
  const address = `${lab.lab.record.subnet}.1`, port = freePort(), url = `s3:http://${address}:${port}/far`;
  held.use(await ceph.gateway(address, port));
  const [one, last] = [await CliHost.set(cluster), await CliHost.set(cluster, hosts)];
  const login = `--user ${S3_USER.accessKey} --key-file key <<< ${PASSWORD}`;
  const added = await last.must(
    `echo ${S3_USER.secretKey} > key; virtx backup target add far ${url} ${login}`,
  );
  return { cluster, one, last, url, added };
}

Deno.test("a cluster is destroyed with its storage, and a new one restores from S3 alone", async (t) => {
  await using ceph = await Ceph.start({ hostname: "127.0.0.1", port: freePort() });
  const storedMiB = async (): Promise<number> =>
    JSON.parse(await ceph.run("radosgw-admin", "bucket", "stats", "--bucket=far")).usage["rgw.main"].size /
    2 ** 20;
  const identity = (uuid: string): string => `virsh dumpxml --inactive ${uuid} | grep -E '<(uuid|mac|type)'`;
  const before = { big: "", data: "", identity: "" };
  {
    await using held = new AsyncDisposableStack();
    const { cluster, one, last: two } = await site(held, ceph, 2);
    const uploaded = (desk: CliHost, count: number): Promise<void> =>
      desk.shows(
        "sleep 3; find /vms/ds/.virtxd/backups -name 'offsite.*' | wc -l",
        new RegExp(`^${count}\n`),
      );

    await t.step("a job keeps its bandwidth, and its upload resumes after kill -9", async () => {
      before.big = await two.must(`head -c ${DATA_MIB}M /dev/urandom | tee /vms/ds/big.raw | md5sum`);
      const flags = "--host virt2 --cpu-model maximum --memory 64MiB --disk path=/vms/ds/big.raw --start -q";
      const uuid = (await two.must(`virtx vm create --name big ${flags}`)).trim();
      await one.must("virtx backup target set far --bandwidth 4MiB --keep-last 1");
      await one.must(
        "virtx backup job set all --all --schedule '0 0 29 2 *' --target far --max-hosts 1 --bandwidth 10MiB",
      );
      await one.must("virtx backup job run all");
      await two.shows(`sleep 1; virsh blockjob ${uuid} vda --raw`, /bandwidth=10\b/);
      await until(
        "a part to be uploaded",
        async () => await storedMiB() > 16 || undefined,
        PATIENCE_MS,
        2_000,
      );
      await cluster.killDaemon(2);
      assert.ok(await storedMiB() < DATA_MIB);
      await one.must("virtx backup target set far --bandwidth 0");
      await cluster.startDaemon(2);
      await uploaded(two, 1);
      assert.ok(await storedMiB() < DATA_MIB + 8, `${await storedMiB()} MiB`);
    });

    await t.step("the job covers a new VM, and follows it to another host", async () => {
      await using guest = await ServingGuest.start(one, "--tpm --disk /vms/ds/data.qcow2,size=2MiB");
      await one.must("virtx backup job set all --exclude big --bandwidth 0");
      for (const round of [0, 1]) {
        await guest.run(`dd if=/dev/urandom of=/dev/vdb bs=64k count=1 seek=${round} conv=fsync`);
        await writeTpm(guest, `round ${round}`);
        before.data = await guest.run(DATA_SUM);
        if (round === 1) await one.must("virtx vm migrate web1 --host virt2");
        await one.must("virtx backup job run all");
        await uploaded(one, 2 + round);
      }
      before.identity = await two.must(identity(guest.uuid));
      assert.match(await one.must("virtx backup list web1"), /full[^]*incremental/);
      assert.match(await one.must("virtx vm get web1"), /Last backup:? +\d{8}-/);
      const metrics = await (await cluster.daemon(2).fetch("/metrics")).text();
      assert.match(metrics, /virtxd_backup_last_good_timestamp_seconds\{.*"web1",backup_job="all"\} [1-9]/);
      assert.match(await one.must("virtx backup target check far --prune"), /1 snapshot pruned/);
      assert.equal(
        (await one.sh(`grep -rlI -e ${PASSWORD} -e ${S3_USER.secretKey} /vms /var/lib/virtxd`)).stdout,
        "",
      );
    });
  }

  await using held = new AsyncDisposableStack();
  const { one, url, added } = await site(held, ceph, 1);

  await t.step("the guest finds its data and its TPM", async () => {
    assert.match(added, /existing repository/);
    assert.equal(await one.must("virtx vm list -o name; virtx backup list -o name"), "");
    assert.match(await one.must("virtx backup target backups far"), /big [^]*web1 /);
    await one.must("virtx backup target fetch far --all");
    await one.must("virtx backup restore big && virtx backup restore web1 --start");
    const [{ path }] = JSON.parse(await one.must("virtx vm disks big -o json"));
    assert.equal(await one.must(`qemu-img convert ${path} flat && md5sum < flat`), before.big);
    await using guest = await ServingGuest.find(one, "web1");
    assert.equal(await guest.run(DATA_SUM), before.data);
    assert.equal(await readTpm(guest), "round 1");
    assert.equal(await one.must(identity(guest.uuid)), before.identity);
  });

  await t.step("the manual's restore needs only restic and qemu-img", async () => {
    const recipe = shellBlocks(readPages().get("lib/docs/vms/offsite.md") ?? "").find((one) =>
      one.includes("restic restore")
    );
    const said = await one.must(`set -e
      export RESTIC_REPOSITORY=${url} RESTIC_PASSWORD=${PASSWORD}
      export AWS_ACCESS_KEY_ID=${S3_USER.accessKey} AWS_SECRET_ACCESS_KEY=${S3_USER.secretKey}
      ${recipe?.replace("disk0", "disk1")}
      test -s $backup/tpm2.permall -a -s $backup/domain.xml
      qemu-img convert web1.qcow2 flat; md5sum < flat`);
    assert.equal(/(\w{32}) +-/.exec(said)?.[1], before.data.slice(0, 32));
  });
});
