// SPDX-License-Identifier: GPL-2.0-or-later
/** The disk of a guest that writes is moved under leases, while virtxd, libvirt or the guest's host fails. */
import assert from "node:assert/strict";
import { leaseKey } from "../../lib/model/storage/lease_key.ts";
import { ageRecords } from "../lab/support/age_records.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../lab/support/leased_lab.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { Writer } from "../lab/support/writer.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { IS_LONG } from "../support/walk_length.ts";

/**
 * The fault points of a move, and whether the guest has the new file after a kill there. The short form has
 * one point for each kind of recovery.
 */
const POINTS = {
  ...IS_LONG && { provisioned: false },
  mirroring: false,
  paused: false,
  switched: true,
  ...IS_LONG && { defined: true, registered: true },
  committed: true,
};

Deno.test("the move of a disk loses no write of its guest", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  await untilJoined(cluster);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  let path = "/vms/ds/web1/first.raw";
  await using guest = await ServingGuest.start(one, `--disk ${path},size=8MiB --lease yes`);

  const restart = async () => {
    await cluster.killDaemon(1);
    await cluster.startDaemon(1, HALTABLE);
    await untilJoined(cluster);
  };
  const moveUpTo = async (point: string, to: string) => {
    await haltAt(one.host, `update.${point}`);
    await one.must(`virtx vm move-disk web1 ${path} ${to} --no-wait`);
    await cluster.daemon(1).says("halted at a fault point");
    await haltAt(one.host, "");
  };
  /** The guest, its definition and the storage have only this file. */
  const requireOnly = async () => {
    for (
      const command of ["virsh domblklist web1", "virsh domblklist web1 --inactive", "find /vms/ds/web1"]
    ) {
      const files = (await one.must(command.replace("list web1", `list ${guest.uuid}`))).match(
        /\/vms\/ds\/web1\/\S+/g,
      );
      assert.deepEqual([...files ?? []], [path], command);
    }
  };

  for (const [point, isMoved] of Object.entries(POINTS)) {
    await step(`after a kill at ${point} the guest runs on the ${isMoved ? "new" : "old"} file`, async () => {
      const writer = await Writer.start(guest, "/dev/vdb");
      await moveUpTo(point, `/vms/ds/web1/${point}.qcow2`);
      await restart();
      const lost = isMoved ? path : `/vms/ds/web1/${point}.qcow2`;
      if (isMoved) path = `/vms/ds/web1/${point}.qcow2`;
      await two.shows("virtx vm get web1 --state", /running/);
      await writer.stopAndCheck();
      await requireOnly();
      assert.ok((await heldLeases(one.host)).includes(guest.uuid));
      assert.doesNotMatch(
        await one.must(`virsh dumpxml --inactive ${guest.uuid}`),
        new RegExp(`${leaseKey(lost)}`),
      );
    });
  }

  await step("it migrates afterwards, and holds the lease of the new file from its next start", async () => {
    await one.must("virtx vm migrate web1 --host virt2 && virtx vm migrate web1 --host virt1");
    await one.must("virtx vm kill web1 --yes && virtx vm start web1");
    await guest.follow(one.host);
    assert.deepEqual(
      await heldLeases(one.host),
      [guest.uuid, leaseKey("/vms/ds/web1.qcow2"), leaseKey(path)].sort(),
    );
  });

  for (const [point, isMoved] of [["mirroring", false], ["switched", true]] as const) {
    await step(`a guest that ends at ${point} starts again with its last write`, async () => {
      await guest.run(`echo ${point} | dd of=/dev/vdb conv=fsync`);
      await moveUpTo(point, `/vms/ds/web1/ended-${point}.raw`);
      await one.must(`virsh destroy ${guest.uuid}`);
      await restart();
      if (isMoved) path = `/vms/ds/web1/ended-${point}.raw`;
      await one.must("virtx vm start web1");
      await guest.follow(one.host);
      assert.equal(await guest.run("head -n 1 /dev/vdb"), point);
      await requireOnly();
    });
  }
});

for (const [point, kept] of Object.entries({ switched: "old", registered: "new" })) {
  Deno.test(`a host that dies at ${point} and comes back leaves the ${kept} file to the VM's next host`, async () => {
    await using lab = await TestLab.up({ hosts: 2 });
    await using cluster = await LabCluster.start(lab);
    const two = await CliHost.set(cluster, 2);
    await two.must("echo precious > /vms/ds/old.raw && truncate -s 1M /vms/ds/old.raw");
    const flags = "--cpu-model maximum --memory 64MiB --disk path=/vms/ds/old.raw,man=managed --start -q";
    const uuid = (await two.must(`virtx vm create --name web1 --host virt1 ${flags}`)).trim();
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: `update.${point}` } });
    await two.must("virtx vm move-disk web1 old.raw /vms/ds/new.raw --no-wait");
    await cluster.daemon(1).says("halted at a fault point");
    await lab.host(1).crash();
    await two.shows("virtx host list", /virt1 +failed/);
    await ageRecords(lab.host(2));
    await two.shows(`virtx vm register ${uuid} --host virt2 --yes && echo taken`, /taken/);
    await cluster.boot(1);
    await two.shows("ls /vms/xml/*/.journal/ | grep -c json", /^0/);
    assert.match(await two.must(`virsh domblklist ${uuid}`), new RegExp(`/vms/ds/${kept}.raw`));
    assert.equal(await two.must(`head -n 1 /vms/ds/${kept}.raw`), "precious\n");
    await two.must(`virsh start ${uuid}`);
    assert.match((await two.sh(`virtx vm start ${uuid}`)).stderr, /running|virt2/);
  });
}
