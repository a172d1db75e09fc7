// SPDX-License-Identifier: GPL-2.0-or-later
/** A running guest is changed under leases, moves with what it has got, and outlives kills of virtxd. */
import assert from "node:assert/strict";
import { leaseKey } from "../../lib/model/storage/lease_key.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../lab/support/leased_lab.ts";
import { DATA, EDITABLE, editGuest } from "../lab/support/live_edit_steps.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { IS_LONG } from "../support/walk_length.ts";

/**
 * The fault points of an update that gives a guest one disk and takes another. The short form has one point
 * for each kind of recovery.
 */
const POINTS = IS_LONG
  ? ["taken", "guest_changed", "provisioned", "defined", "registered", "committed", "deleted"]
  : ["taken", "guest_changed", "defined", "committed"];
const FIRMWARE = IS_LONG ? "uefi" : "bios";

Deno.test("a guest with leases is changed while it runs", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  await untilJoined(cluster);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await using guest = await ServingGuest.start(one, `${EDITABLE} --firmware ${FIRMWARE} --lease yes`);
  const { uuid } = guest;
  const leases = [uuid, leaseKey("/vms/ds/web1.qcow2"), leaseKey(DATA)].sort();
  /** Kills the daemon of the guest's second host, which has halted. */
  const restart = async (): Promise<void> => {
    await cluster.killDaemon(2);
    await haltAt(two.host, "");
    await cluster.startDaemon(2, HALTABLE);
    await untilJoined(cluster);
  };

  // The lab test of this name makes all these changes with BIOS.
  if (IS_LONG) await editGuest(step, guest);
  else {
    await step("it gets a disk, an interface and memory", async () => {
      const more = `--disk ${DATA},size=8MiB --net bridge=br0,mac=52:54:00:00:13:01 --memory 640MiB`;
      await one.must(`virtx vm update web1 --apply now-or-refuse ${more}`);
      await guest.shows("ls /sys/class/net /sys/block", /vdb.*eth1/);
      await guest.run("echo precious > /dev/vdb; sync");
      await one.shows(`virsh dumpxml ${uuid}`, new RegExp(`<currentMemory unit='KiB'>${640 * 1024}<`));
    });
  }

  await step("a dry run refuses to plug in what the update would", async () => {
    const update = "virtx vm update web1 --disk /vms/ds/late.raw,size=4MiB", image = "/vms/ds/web1.qcow2";
    await one.must(`${update} --dry-run && test ! -e /vms/ds/late.raw`);
    await one.must(`cp ${image} outside && mv ${image} ${image}.away && ln -s $PWD/outside ${image}`);
    for (const flag of ["--dry-run", ""]) {
      assert.match((await one.sh(`${update} ${flag}`)).stderr, /leads out of the storage/);
    }
    await one.must(`mv ${image}.away ${image}`);
  });

  await step("it holds the leases of the disks that it has, also after a pause and a migration", async () => {
    assert.deepEqual(await heldLeases(one.host), leases);
    await one.must("virtx vm pause web1");
    assert.match(await one.must("virtx vm update web1 --memory 768MiB"), /at its next start.*paused/);
    await one.must(
      "virtx vm resume web1 && virtx vm update web1 --memory 640MiB && virtx vm migrate web1 --host virt2",
    );
    await guest.follow(two.host);
    await guest.shows("head -n 1 /dev/vdb", /^precious$/);
    assert.deepEqual(await heldLeases(two.host), leases);
    assert.deepEqual(await guest.pending(), []);
  });

  const disksOf = async (flags: string) =>
    (await two.must(`virsh domblklist ${uuid} ${flags}`)).match(/\/vms\/ds\/web1\/swap\S+/g) ?? [];
  await step(
    "a further disk is added",
    async () => void await two.must("virtx vm update web1 --disk /vms/ds/web1/swap.raw,size=4MiB"),
  );
  for (const point of POINTS) {
    await step(`after a kill at ${point} no disk of the guest is lost, and pending is true`, async () => {
      const [old] = await disksOf("--inactive");
      await haltAt(two.host, `update.${point}`);
      await two.must(
        `virtx vm update web1 --remove-disk ${old} --storage --disk /vms/ds/web1/swap-${point}.raw,size=4MiB --no-wait`,
      );
      await cluster.daemon(2).says("halted at a fault point");
      await restart();
      const [live, defined] = [await disksOf(""), await disksOf("--inactive")];
      assert.equal(defined.length, 1);
      assert.deepEqual(live.filter((path) => !defined.includes(path)), []);
      assert.deepEqual((await two.must("ls /vms/ds/web1/swap*")).trim().split("\n"), defined);
      assert.deepEqual(await guest.pending(), live.length === 0 ? [`add disk "${defined[0]}"`] : []);
      if (live.length > 0) return;
      await two.must(
        `virtx vm update web1 --remove-disk ${
          defined[0]
        } --storage --disk /vms/ds/web1/swap-after-${point}.raw,size=4MiB`,
      );
    });
  }

  await step("after a kill, an image that the guest has got stays in the definition", async () => {
    const image = "/vms/ds/web1/found.raw";
    await haltAt(two.host, "update.guest_changed");
    await two.must(`truncate -s 1M ${image} && virtx vm update web1 --disk path=${image} --no-wait`);
    await cluster.daemon(2).says("halted at a fault point");
    assert.match(await two.must(`grep -rl ${image} /vms/xml`), new RegExp(uuid), "other hosts know it");
    await restart();
    await two.shows("virtx vm export web1", /found\.raw/);
    assert.deepEqual(await guest.pending(), []);
  });

  await step("a VM does not move to a host that lacks what is pending", async () => {
    await two.must("ip link add br7 type bridge && virtx vm update web1 --net bridge=br7 --apply next");
    const { stdout, stderr } = await two.sh("virtx vm migrate web1 --host virt1 --dry-run");
    assert.match(stdout + stderr, /br7/);
    await two.must("virtx vm update web1 --remove-net br7");
  });

  if (!IS_LONG) return;
  await step("after its next start it is the same machine", async () => {
    const devices = "cat /sys/class/net/*/address; ls -d /sys/bus/pci/drivers/virtio-pci/*/virtio*/net/*";
    const before = await guest.run(devices);
    await two.must("virtx vm update web1 --memory 1GiB && virtx vm kill web1 --yes && virtx vm start web1");
    await guest.follow(two.host);
    const places = (text: string) => text.replace(/virtio\d+\/net\/\w+/g, "").split(" ").sort();
    assert.deepEqual(places(await guest.run(devices)), places(before));
    assert.deepEqual(await guest.pending(), []);
  });
});
