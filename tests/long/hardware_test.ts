// SPDX-License-Identifier: GPL-2.0-or-later
/** What tests/lab/hardware_test.ts has no time for: PCI Express, changes while it runs, a live migration. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

Deno.test("a tuned guest with UEFI takes more devices, and migrates while it runs", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  for (const name of ["a", "b"]) {
    await two.must(`mkdir -p /srv/${name} && virtx host mapping set virt2 ${name} directory /srv/${name}`);
  }
  await using guest = await ServingGuest.start(
    one,
    "--firmware uefi --max-memory 1GiB --cpu-pin 0 --cpu-features=-rdrand,+aes --video bochs --serial-ports 4 " +
      "--smbios sku=7 --disk size=8MiB,cache=writeback",
  );

  await step("it takes what it has cached along", async () => {
    await guest.run("echo precious | dd of=/dev/vdb conv=fsync");
    await one.must("virtx vm migrate web1 --host virt2 --dry-run && virtx vm migrate web1 --host virt2");
    await guest.follow(two.host);
    assert.equal(
      await guest.run("dd if=/dev/vdb iflag=direct bs=512 count=1 2> /dev/null | head -n 1"),
      "precious",
    );
    assert.deepEqual(await guest.pending(), []);
  });

  await step("devices and memory are plugged in", async () => {
    await one.must(
      "virtx vm update web1 --net bridge=br0 --disk size=8MiB,iothread=no --memory 512MiB --apply now-or-refuse",
    );
    await guest.shows("ls /sys/class/net /sys/block", /vdc.*eth1/);
    assert.deepEqual(await guest.pending(), []);
  });

  await step("new settings wait for its next start", async () => {
    await one.must(
      "virtx vm update web1 --map a,b --video none --serial-ports 1 --cpu-features none --smbios none",
    );
    assert.equal((await guest.pending()).length, 5);
    assert.match((await one.sh("virtx vm migrate web1 --host virt1")).stderr, /needs the mapping "a"/);
    await one.must("virtx vm kill web1 --yes && virtx vm start web1");
    assert.deepEqual(await guest.pending(), []);
    await one.must("virtx vm kill web1 --yes");
  });

  await step("a new VM is put on the host that has its mapping", async () => {
    assert.match(
      await one.must("virtx vm create --name web2 --memory 64MiB --disk 8MiB --map b"),
      /on virt2/,
    );
  });
});
