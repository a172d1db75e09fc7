// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installServingGuest } from "../../../lab/support/lab_daemon.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { checkScene } from "../../../support/cli_documents.ts";

Deno.test("restore drills", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await installServingGuest(cli.host, "/vms/ds/web1.qcow2");
  const create = "virtx vm create --cpu-model maximum --memory 384MiB --net bridge=br0 --start --name";
  await cli.must(`${create} web1 --disk path=/vms/ds/web1.qcow2,man=managed`);
  await cli.must("virtx vm backup web1 && virtx vm backup web1 && virtx vm kill web1 --yes");
  await cli.must(`${create} blank --disk size=8MiB --firmware uefi --tpm`);
  await cli.must("virtx vm backup blank && virtx vm kill blank --yes");
  const leftovers =
    "virsh list --name; find /vms/ds/.virtxd/work -type f; ls /var/lib/libvirt/swtpm | grep d2111000; true";

  await t.step("an incremental backup boots, and stays as it was", async () => {
    const files = "stat -c '%n %U %a' /vms/ds/.virtxd/backups/*/*/*.qcow2", before = await cli.must(files);
    checkScene("backup test", await cli.must("virtx backup test web1 -o json"));
    checkScene("backup screenshot", await cli.must("virtx backup screenshot web1 web1.png -o json"));
    await cli.must("head -c 4 web1.png | grep -qa PNG && virtx backup verify");
    assert.match(await cli.must("virtx backup list web1 -o wide"), /incremental.*passed/);
    assert.equal(await cli.must(files), before);
    assert.equal((await cli.must(leftovers)).trim(), "");
  });

  await t.step("one that does not boot fails with a screenshot, and the schedule reports it", async () => {
    assert.match(await cli.must("! virtx backup test blank --deadline 3s 2>&1"), /agent did not answer/);
    await cli.must("virtx backup screenshot blank blank.png && virtx vm update blank --backup-test 7d");
    await cli.shows("virtx cluster status 2>&1", /scheduled\s+drill/);
  });

  await t.step("the guest is isolated, and does not outlive a cancellation", async () => {
    const [{ operation }] = JSON.parse(await cli.must("virtx backup test blank --no-wait -o json"));
    await cli.shows("virsh list", /d2111000.*running/);
    const xml = await cli.must("virsh dumpxml $(virsh list --name)");
    assert.match(xml, /<tpm/);
    assert.doesNotMatch(xml, /<interface|<lease|ds\/blank|ds\/nvram/);
    assert.equal(JSON.parse(await cli.must("virtx vm list -o json")).length, 2);
    await cli.must(`virtx operation cancel ${operation}`);
    await cli.shows(leftovers, /^\s*$/);
  });
});
