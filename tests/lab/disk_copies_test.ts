// SPDX-License-Identifier: GPL-2.0-or-later
/** A real guest is made from an image, its disk moves while it writes, and it is cloned and exported. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { installServingGuest } from "./support/lab_daemon.ts";
import { ServingGuest } from "./support/serving_guest.ts";
import { TestLab } from "./support/test_lab.ts";
import { Writer } from "./support/writer.ts";
import { publicKey } from "../support/ssh_keys.ts";

const KEY = `${publicKey()} me@desk`;

Deno.test("disks are made from images, moved, cloned and exported with all their data", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await installServingGuest(one.host, "/vms/ds/base.qcow2");
  await two.must("qemu-img convert -O vmdk /vms/ds/base.qcow2 /vms/ds/base.vmdk");
  await two.must(`virtx image add base /vms/ds/base.vmdk && echo '${KEY}' > key.pub`);
  await two.must(
    "virtx vm create --name web1 --host virt1 --cpu-model maximum --memory 256MiB --net bridge=br0 --image base " +
      "--disk size=64MiB --disk size=8MiB,serial=data,discard=yes --user me --ssh-key key.pub --start",
  );
  await using guest = await ServingGuest.find(one, "web1");

  await step("the guest has the image, its name and the key, and outlives the image", async () => {
    assert.match(await one.must("virtx image list"), /^base +disk +32 MiB .* web1$/m);
    await one.must("virtx image delete base --yes");
    assert.equal(
      await guest.run("hostname; cat /sys/block/vda/size /sys/block/vdb/serial"),
      "web1 131072 data",
    );
    assert.ok((await guest.run("cat /seed/user-data")).includes(KEY));
  });

  await step("a disk moves while the guest writes to it", async () => {
    const writer = await Writer.start(guest, "/dev/vdb");
    assert.match(await two.must("virtx vm move-disk web1 disk1.qcow2 /vms/ds/web1/data.raw"), /in the trash/);
    await writer.stopAndCheck();
    assert.equal(await one.must("ls /vms/ds/web1"), "data.raw\ndisk0.qcow2\n");
    assert.deepEqual(await guest.pending(), []);
    await guest.run("echo precious | dd of=/dev/vdb conv=fsync");
    await two.must("virtx vm migrate web1 --host virt2");
    assert.equal(await one.must("head -n 1 /vms/ds/web1/data.raw"), "precious\n");
  });

  await step("the export of a running VM says what it lacks", async () => {
    assert.match(await one.must("virtx vm export-ova web1 /vms/ds/live.ova 2>&1"), /it keeps running/);
    await one.must("rm /vms/ds/live.ova");
  });

  await step("its clone is another machine with the same data", async () => {
    await one.must("virtx vm clone web1 web2 --start && virtx vm kill web1 --yes");
    assert.equal(await one.must("ls /vms/ds/web1"), "data.raw\ndisk0.qcow2\n");
    await using clone = await ServingGuest.find(two, "web2");
    assert.equal(await clone.run("hostname; head -n 1 /dev/vdb"), "web2 precious");
    await clone.run("echo changed | dd of=/dev/vdb conv=fsync");
    assert.equal(await one.must("head -n 1 /vms/ds/web1/data.raw"), "precious\n");
    const macs = await one.must("for vm in web1 web2; do virtx vm export $vm | grep -o '52:54:.*'; done");
    assert.equal(new Set(macs.trim().split("\n")).size, 2);
    await one.must("virtx vm kill web2 --yes");
  });

  await step(
    "a guest that once had user-data stays the same instance, and its clone is another",
    async () => {
      const seed = (vm: string) =>
        one.must(`tr -d '\\0' < /vms/ds/ci/$(virtx vm get ${vm} -o 'template={uuid}')/seed.iso`);
      await one.must(
        "virtx vm create --name a --host virt1 --cpu-model maximum --memory 64MiB --disk 1MiB --net bridge=br0",
      );
      const start = "virtx vm start a --user-data user-data.yaml";
      assert.equal(
        await one.must(`echo 'instance-id: mine' > meta; ${start} --meta-data meta`),
        "a: started\n",
      );
      await one.must("virtx vm migrate a --host virt2 && virtx vm kill a --yes && virtx vm start a");
      assert.match(await seed("a"), /instance-id: "mine"\n#cloud-config\n#cloud-boothook\n/);
      assert.match(await one.must(`virtx vm kill a --yes && ${start}`), /cloud-init skips most changes/);
      await one.must("virtx vm kill a --yes && virtx vm clone a b --start");
      assert.match(
        await seed("b"),
        /"instance-id": "[\w-]{36}".*"local-hostname": "b".*"dhcp-identifier": "mac"/s,
      );
      await one.must("virtx vm kill b --yes");
    },
  );

  await step("an update tells what cloud-init will and will not do", async () => {
    await one.must("virtx vm update a --address 192.0.2.5/24 --address 2001:db8::5/64");
    assert.match(
      await two.must("virtx vm update web2 --ssh-key none --address 2001:DB8:0::5/64 --gateway fd00::1"),
      /on-link.*also has 2001:DB8:0::5 .*the old SSH keys work until/,
    );
    assert.match(
      await one.must(
        "virtx vm create --name c --host virt1 --memory 64MiB --disk 1MiB --net bridge=br0 --address 192.0.2.5/24",
      ),
      /VM "\w+" \(\S+\) also has 192.0.2.5 /,
    );
    assert.doesNotMatch(await one.must("virtx vm update c --vlan 7"), /also has|cloud-init/);
    assert.doesNotMatch(
      await one.must("virtx vm update a --address 192.0.2.5/24 -q; virtx vm export a"),
      /2001:/,
    );
  });

  await step("it comes back from an OVA", async () => {
    await one.must("virtx vm export-ova web1 /vms/ds/web1.ova");
    assert.equal(await one.must("tar tf /vms/ds/web1.ova"), "vm.ovf\ndisk0.vmdk\ndisk1.vmdk\n");
    await two.must(
      "virtx vm import-ova /vms/ds/web1.ova --name web3 --host virt1 --cpu-model maximum --start",
    );
    await using imported = await ServingGuest.find(one, "web3");
    assert.equal(await imported.run("head -n 1 /dev/vdb"), "precious");
  });
});
