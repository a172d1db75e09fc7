// SPDX-License-Identifier: GPL-2.0-or-later
/** A real guest has snapshots and backups made while it writes, and comes back from both. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { ServingGuest } from "./support/serving_guest.ts";
import { TestLab } from "./support/test_lab.ts";
import { Writer } from "./support/writer.ts";

Deno.test("a guest comes back from its snapshots and its backups", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await using guest = await ServingGuest.start(
    one,
    "--disk /vms/ds/web1/log.raw,size=8MiB --disk /vms/ds/web1/data.qcow2,size=8MiB",
  );
  const write = (word: string) => guest.run(`echo ${word} | dd of=/dev/vdc conv=fsync`);
  const READ = "echo 3 > /proc/sys/vm/drop_caches; head -n 1 /dev/vdc";

  await step("snapshots come and go while it writes and migrates", async () => {
    const writer = await Writer.start(guest, "/dev/vdb");
    await two.must("virtx snapshot create web1 a && virtx snapshot create web1 b");
    await two.must("virtx vm migrate web1 --host virt2");
    await guest.rejoin(two.host);
    await one.must("virtx snapshot delete web1 a --yes && virtx snapshot delete web1 b --yes");
    await writer.stopAndCheck();
    assert.equal(await one.must("ls /vms/ds/web1"), "data.qcow2\nlog.raw\n");
    assert.deepEqual(await guest.pending(), []);
  });

  await step("a snapshot with memory goes on from its instant", async () => {
    await write("good");
    await guest.run(`echo remembered > /run/note; date -s @${Math.floor(Date.now() / 1_000) - 86_400}`);
    await one.must("virtx vm update web1 --memory 448MiB");
    await one.must("virtx snapshot create web1 good --memory");
    await write("broken");
    await one.must("virtx vm update web1 --disk /vms/ds/web1/late.raw,size=8MiB");

    const file = (await one.must("ls /vms/ds/*.memory")).trim();
    await one.must(`mv ${file} ${file}.away`);
    assert.match((await one.sh("virtx snapshot revert web1 good --yes")).stderr, /memory file .* is missing/);
    assert.equal(await guest.run(READ), "broken");
    await one.must(`mv ${file}.away ${file}`);
    const plan = await one.sh("virtx snapshot revert web1 good --dry-run");
    assert.match(
      plan.stderr,
      /would revert \S+data.qcow2[^]*would leave \S+late.raw[^]*would resume[^]*pending/,
    );

    const said = await one.must("virtx snapshot revert web1 good --yes");
    assert.match(said, /resumed from its memory/);
    assert.doesNotMatch(said, /clock/);
    await guest.rejoin(two.host);
    assert.equal(await guest.run(`cat /run/note; ${READ}`), "remembered good");
    assert.match((await guest.pending()).join(), /add disk \S+late.raw.*memory/);
    // The snapshot was taken with the guest's clock a day behind.
    assert.ok(Math.abs(Date.now() / 1_000 - Number(await guest.run("date +%s"))) < 3_600);
    await one.must("virtx vm update web1 --remove-disk /vms/ds/web1/late.raw --storage --memory 384MiB");
  });

  await step("the second backup only has the changes, also on another host", async () => {
    await one.must("virtx vm backup web1");
    await write("later");
    await one.must("virtx vm migrate web1 --host virt1 && virtx vm backup web1");
    const [first, second] = JSON.parse(await two.must("virtx backup list web1 -o json"));
    assert.deepEqual(second.disks.map(({ parent }: { parent: string }) => parent), Array(3).fill(first.name));
  });

  await step("a backup becomes a second VM after the first one was deleted", async () => {
    await two.must("virtx vm kill web1 --yes && virtx vm delete web1 --storage --yes");
    assert.equal(await one.must("find /vms/ds -name '*.layer-*' -not -path '*/trash/*'"), "");
    await two.must("virtx backup restore web1 --name web2 --host virt2 --start");
    await using restored = await ServingGuest.find(two, "web2");
    assert.equal(await restored.run(READ), "later");
  });

  await step("a linked copy of a template has its data, and keeps it from being deleted", async () => {
    await one.must("virtx vm kill web2 --yes && virtx vm template web2 web");
    await one.must("virtx vm create --name web3 --template web --linked --host virt1 --start");
    await using linked = await ServingGuest.find(one, "web3");
    assert.equal(await linked.run(READ), "later");
    assert.match((await two.sh("virtx image delete web --yes")).stderr, /web3/);
    await two.must("virtx snapshot create web3 a && virtx vm migrate web3 --host virt2");
    // Without the image in the definition, virsh could not start it under AppArmor.
    const definition = "virsh dumpxml --inactive $(virtx vm get web3 -o template={uuid})";
    const image = /<source file='[^']*\/web\/disk\d*\.qcow2'/;
    await two.must("virtx snapshot create web3 b && virtx snapshot delete web3 a --yes");
    assert.match(await two.must(definition), image);
    assert.match((await one.sh("virtx image delete web --yes")).stderr, /web3/);
    await two.must("virtx snapshot delete web3 b --yes");
    assert.doesNotMatch(await two.must(definition), image);
  });
});
