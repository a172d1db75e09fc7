// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost, DESK } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("grants and disk quotas hold across hosts", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const { stderr } = await cli.sh(
    "virtx token create blue --role operator --tag team=blue --private --net none --max-disk 400MiB >token",
  );
  const team = `VIRTX_CONFIG=${DESK}/blue.toml virtx`;
  await cli.must(`${team} login virt1 ${/--fingerprint \S+/.exec(stderr)?.[0]} <token`);
  const errorOf = async (line: string): Promise<string> => (await cli.sh(line)).stderr.replace(/\s+/g, " ");
  const create = "vm create --host virt2 --memory 64MiB --disk size=40MiB --custom team=blue";

  await t.step("a snapshot's memory brings no removed NIC back", async () => {
    await cli.must(`virtx ${create} web --net bridge=br0 --start && virtx snapshot create web then --memory`);
    await cli.must("virtx vm kill web --yes && virtx vm update web --remove-net br0 --yes");
    assert.match(await errorOf(`${team} snapshot revert web then --yes`), /on "br0" then, which was removed/);
    await cli.must(`${team} snapshot revert web then --no-memory --yes`);
  });

  await t.step("a snapshot's memory brings a NIC back disconnected if a group cannot filter it", async () => {
    await cli.must("virtx firewall create db --tag role=db && virtx vm tag web --set role=db");
    for (const flags of ["", "--definition"]) {
      const said = await cli.must(`virtx snapshot revert web then ${flags} --yes 2>&1`);
      assert.match(said, /NIC on br0 is disconnected/);
      assert.match(said, /resumed from its memory/);
      await cli.must(
        "timeout 60 sh -c 'until virtx problem list -o json | grep nic_disconnected; do sleep 1; done'",
      );
    }
    await cli.must("virtx vm kill web --yes && virtx vm update web --remove-net br0 --yes");
  });

  await t.step("apply is refused a bridge, and sees a network that another host's VM was given", async () => {
    await cli.must(`virtx ${create} app --net bridge=br0 && virtx vm export app >app.yaml`);
    await cli.must(`${team} apply app.yaml --yes && virtx vm delete app --storage --now --yes`);
    assert.match(await errorOf(`${team} apply app.yaml --yes`), /bridge=br0 is not given/);
    await cli.must(`virtx network create one && virtx network create two && virtx ${create} wired --net one`);
    await cluster.agreed();
    assert.equal(await cli.must(`${team} network list -o name`), "one\n");
  });

  await t.step("a running guest's backups count with what they copy", async () => {
    await cli.must(`echo s3cret | ${team} ${create} db --password-file -`);
    await cli.must("qemu-io -c 'write -P 7 0 30M' /vms/ds/db/disk0.qcow2 && virtx vm start db");
    const backUp = `curl -sSk --fail-with-body --oauth2-bearer $(cat token) -H 'Idempotency-Key: once' \\
      --json {} https://virt1:8080/vms/$(virtx vm get db -o template={uuid})/backups`;
    assert.equal(await cli.must(backUp), await cli.must(backUp), "a repeated request makes no second backup");
    const { used } = JSON.parse(await cli.must(`${team} quota -o json`));
    await cli.must(`virtx token update blue --max-disk ${used.disk + 10}MiB`);
    assert.match(
      await errorOf(`${team} vm backup db --full`),
      /quota exceeded: 3\d MiB requested, 10 MiB left/,
    );
    await cli.must(`${team} vm backup db`);
    await cli.must(`${team} backup delete db --all --yes`);
  });
});
