// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ServingGuest } from "../../../lab/support/serving_guest.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const MOUNT = "mkdir -p /data; grep -q /data /proc/mounts || mount -t ext4 /dev/vdb /data";
/** Keeps the journal busy, so that each point in time falls into the middle of something. */
const CHURN =
  "(while :; do mkdir /data/d; cp /bin/busybox /data/d/a; sync; rm -r /data/d; done) >/dev/null 2>&1 & echo on";

Deno.test("a Linux guest is drilled and switched over, and is not autostarted after a promotion", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const [a, b] = [sites.desk(1), sites.desk(2)];
  await a.must("mke2fs -q -t ext4 data.raw 48M && qemu-img convert -O qcow2 data.raw /vms/ds/data.qcow2");
  await using guest = await ServingGuest.start(a, "--disk path=/vms/ds/data.qcow2,man=managed");
  const sums = new Map<string, string>();
  const write = async (name: string) => {
    await guest.run(`${MOUNT}; head -c 300000 /dev/urandom > /data/${name}; sync`);
    sums.set(name, await guest.run(`md5sum < /data/${name}`));
    assert.match(sums.get(name) ?? "", /^[0-9a-f]{32} /);
  };
  const requireFiles = async () => {
    for (const [name, sum] of sums) {
      assert.equal(await guest.run(`${MOUNT}; md5sum < /data/${name}`), sum, name);
    }
  };

  await step("the first copy is made while the guest writes, and boots in a drill", async () => {
    await write("first");
    await guest.run(CHURN);
    await a.must("virtx vm replicate web1 --to b --every 1d && virtx replica sync web1");
    checkScene("replica test", await b.must("virtx replica test web1 -o json"));
    assert.equal((await b.must("virsh list --all --name")).trim(), "");
  });

  await step("a switchover shuts it down, and loses nothing", async () => {
    await write("before-switchover");
    await a.must("virtx vm switchover web1 --yes");
    await guest.follow(b.host);
    await requireFiles();
  });

  await step("autostart leaves the outdated VM off", async () => {
    await b.must(
      "virtx replica sync web1 && virtx vm update web1 --autostart yes && virtx replica sync web1",
    );
    {
      await using _cut = await sites.powerCut(2);
      await a.must("virtx replica promote web1 --confirm-down --no-start --yes");
    }
    await sites.hosts.daemon(2).says("cannot start a VM with its host");
    assert.deepEqual(await sites.running(guest), []);
  });
});
