// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState } from "../../lib/model/enums.ts";
import { kill } from "../../scripts/lab/faults/processes.ts";
import { until } from "../../scripts/lab/until.ts";
import { ageRecords } from "../lab/support/age_records.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../lab/support/leased_lab.ts";
import { Traveller } from "../lab/support/migration_cluster.ts";
import { LEASED } from "../support/vmdef_examples.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

const PATIENCE_MS = 240_000;

Deno.test("VMs with leases that are marked for it start once with their host", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab);
  await untilJoined(cluster);
  const one = lab.host(1);
  const step = dependentSteps(t);
  const leased = async (name: string, isMarked: boolean) => {
    // The mark is reason enough for a lease.
    const traveller = await Traveller.idle(cluster, name, isMarked ? {} : LEASED);
    if (isMarked) await one.exec(["virsh", "autostart", traveller.vm]);
    await traveller.start();
    await traveller.powerOff();
    return traveller;
  };
  const [web, taken, deleted] = [
    await leased("web", true),
    await leased("taken", true),
    await leased("deleted", true),
  ];
  const saved = await leased("saved", false);
  /** Waits until virtxd has dealt with all VMs, and returns those that run on the first host. */
  const running = async () => {
    const isDone = async () =>
      (await one.run(["sh", "-c", "ls /run/virtxd/*.autostart"])).code !== 0 || undefined;
    await until("virtxd to start the VMs of its host", isDone, PATIENCE_MS, 500);
    return (await one.exec(["virsh", "list", "--uuid"])).split("\n").filter(Boolean);
  };

  await step("after a power cut one starts, but none that another host has had meanwhile", async () => {
    await web.start();
    await one.crash();
    const isMissed = async () => await cluster.cstate(2, 1) === HostState.failed || undefined;
    await until("virt2 to miss virt1", isMissed, PATIENCE_MS);
    await ageRecords(lab.host(2));
    for (const { vm } of [taken, deleted]) {
      await cluster.daemon(2).json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(2) });
    }
    await cluster.daemon(2).json("DELETE", `/vms/${deleted.vm}`, { deletestorage: false });
    await cluster.boot(1);
    assert.deepEqual(await running(), [web.vm]);
    assert.ok((await heldLeases(one)).includes(web.vm));
    assert.equal(cluster.daemon(1).process.output.match(/does not name this host for it/g)?.length, 2);
  });

  await step("a guest that libvirt-guests has saved, and could not restore, goes on", async () => {
    await saved.start();
    await one.exec(["virsh", "managedsave", saved.vm]);
    await one.crash();
    await lab.lab.boot(one);
    assert.match((await one.run(["virsh", "start", saved.vm])).stderr, /Failed to acquire lock/);
    await cluster.boot(1);
    assert.deepEqual((await running()).sort(), [web.vm, saved.vm].sort());
    assert.match(await one.exec(["virsh", "domstate", "--reason", saved.vm]), /^running \(restored\)/);
    await saved.powerOff();
  });

  await step("a VM stays off once it is stopped, also if libvirt and virtxd restart", async () => {
    await web.powerOff();
    await kill(one, "libvirtd");
    await cluster.boot(1);
    await untilJoined(cluster);
    assert.deepEqual(await running(), []);
  });
});
