// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../lib/model/enums.ts";
import { smallSharedStorage } from "../../scripts/lab/faults/storage.ts";
import { find } from "../../scripts/lab/images.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { ageRecords } from "./support/age_records.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { fill, has, isThere, PATH, vmdef } from "./support/pattern_disk.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";
import { HALTABLE, haltAt } from "./support/victim.ts";
import { checkVirshVms } from "./support/virsh_vms.ts";

const RUNNING = 4;
/** Generous: the trash is checked every 30 s. */
const PATIENCE_MS = 120_000;

Deno.test("deleted disks are kept for a while, for their VM alone, and then gone", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, certified: true, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  await step(
    "any host lists a deleted VM, and another one restores it with its data",
    () => isRestored(cluster),
  );
  await step("a bind-mounted pool has its own trash", () => isKeptInBindMount(cluster));
  await step(
    "without a grace disks are gone at once; any host empties what has expired",
    () => isEmptied(cluster),
  );
  await step(
    "a deletion that is finished late takes nothing from the VM that has the path by then",
    (t) => isFinishedLate(t, cluster),
  );
  await step(
    "VMs of virsh keep what they are: transient, saved, or with foreign metadata",
    () => checkVirshVms(cluster),
  );
});

/** What was deleted is listed by any host, and restored with its data on another. */
async function isRestored(cluster: LabCluster): Promise<void> {
  const [one, two] = [cluster.host(1), cluster.host(2)];
  const desk = await CliHost.set(cluster);
  const uuid = await cluster.daemon(1).json<string>("POST", "/vms", {
    vmdef: vmdef("data"),
    host: cluster.uuid(1),
  });
  await fill(one, "0x5a");

  const said = await desk.must("virtx vm delete data --storage --yes");
  assert.match(said, /^data: deleted; its disks can be restored until \d{4}-\d\d-\d\dT/);
  assert.ok(!await isThere(two, "/vms/ds/data"), "the path is free, and its directory is gone");
  const listed = await (await CliHost.set(cluster, 2)).must("virtx trash list");
  assert.match(listed, /^ID +VM +HOST +DELETED +UNTIL +SIZE +PATHS +KIND/);
  assert.match(listed, new RegExp(`data +virt1 +\\d{4}-.* 8 MiB +${PATH} +deleted VM`));
  const [entry] = JSON.parse(await desk.must("virtx trash list -o json"));
  assert.deepEqual([entry.vm, entry.vmuuid, entry.definition], ["data", uuid, true]);

  // Somebody else has the path by now, so it is refused and nothing changes; then it is free again.
  await one.exec(["mkdir", "/vms/ds/data"]);
  await one.exec(["tee", PATH], { stdin: "another's" });
  const refused = await desk.sh("virtx trash restore data --host virt2");
  assert.notEqual(refused.code, 0);
  assert.match(refused.stderr, new RegExp(`"${PATH}" exists; move it away first`));
  assert.equal(await one.exec(["cat", PATH]), "another's");
  await one.exec(["rm", "-r", "/vms/ds/data"]);

  assert.match(
    await desk.must("virtx trash restore data --host virt2"),
    /^data: restored: defined again, with 1 file$/m,
  );
  assert.ok(await has(two, "0x5a"), "with its data");
  assert.match(await desk.must("virtx vm start data"), /^data: started$/m);
  assert.match(await desk.must("virtx vm get data --state"), /data +running +virt2/);
  assert.match(await desk.must("virtx vm kill data --yes"), /killed/);
  assert.ok(await has(two, "0x5a"));
  await cluster.settled();

  // The host that has deleted it restores it, as it has its passwords, whichever is asked.
  await desk.must("virtx vm delete data --storage --yes");
  await desk.must("virtx trash restore data");
  assert.match(await desk.must("virtx vm get data --state"), /data +poweroff +virt2/);

  assert.match(await desk.must("virtx vm delete data --storage --now --yes"), /^data: deleted$/m);
  assert.equal((await desk.must("virtx trash list -o json")).trim(), "[]");
  assert.equal((await find(one, "/vms/ds", "-type", "f")).trim(), "");
}

async function isKeptInBindMount(cluster: LabCluster): Promise<void> {
  const [one, desk] = [cluster.host(1), await CliHost.set(cluster)];
  const [pool, hosts] = ["/vms/ds/data", [one, cluster.host(2)]];
  await one.exec(["mkdir", "-p", "/vms/p", pool]);
  for (const host of hosts) await host.exec(["mount", "--bind", "/vms/p", pool]);
  await desk.must(`virtx storage add ${pool}`);
  await cluster.daemon(1).json("POST", "/vms", { vmdef: vmdef("data"), host: cluster.uuid(1) });
  await fill(one, "0x6b");

  await one.exec(["mount", "-o", "remount,bind,ro", pool]);
  const refused = await desk.sh("virtx vm delete data --storage --yes");
  assert.match(refused.stderr, /the trash cannot take .*Read-only file system/);
  await one.exec(["mount", "-o", "remount,bind,rw", pool]);

  assert.match(await desk.must("virtx vm delete data --storage --yes"), /can be restored until/);
  assert.doesNotMatch(await desk.must("virtx trash list"), /gone/);
  await desk.must("virtx trash restore data");
  assert.ok(await has(one, "0x6b"));
  assert.match(
    await desk.must(`virtx vm move-disk data ${PATH} ${pool}/moved.raw`),
    /old file is in the trash/,
  );

  await desk.must("virtx vm delete data --storage --now --yes");
  await desk.must("virtx trash empty --all --yes");
  for (const host of hosts) await host.exec(["umount", pool]);
  await desk.must(`virtx storage forget ${pool}`);
}

/** Without a grace disks are gone at once, and what has expired is emptied by whatever host is there. */
async function isEmptied(cluster: LabCluster): Promise<void> {
  const [one, two] = [cluster.host(1), cluster.host(2)];
  const create = async () =>
    await cluster.daemon(1).json<string>("POST", "/vms", { vmdef: vmdef("data"), host: cluster.uuid(1) });
  await cluster.startDaemon(1, { ...HALTABLE, args: ["--trash-hours", "0"] });
  const at = await create();
  await cluster.daemon(1).json("DELETE", `/vms/${at}`, { deletestorage: true });
  assert.equal((await find(one, "/vms/ds", "-type", "f")).trim(), "");

  // Killed when the disk is in the trash, whose time is over by then; the host stays away.
  const again = await create();
  await haltAt(one, "trash.renamed");
  const deletion = cluster.daemon(1).json("DELETE", `/vms/${again}`, { deletestorage: true }).catch(() => {});
  await cluster.daemon(1).says("halted at a fault point");
  await cluster.killDaemon(1);
  await deletion;
  await haltAt(one, "");
  assert.notEqual((await find(two, "/vms/ds", "-type", "f", "-name", "0")).trim(), "");
  // Ten minutes later, since what is to be gone at once is left to the host that moves it for so long.
  await two.exec(["sh", "-c", `sed -i 's/"until":[0-9]*/"until":1/' /vms/ds/.virtxd/trash/*/info.json`]);
  await cluster.startDaemon(2);
  await until("the trash to be empty", async () => {
    return (await find(two, "/vms/ds", "-type", "f")).trim() === "" || undefined;
  }, PATIENCE_MS);
  await cluster.startDaemon(1, HALTABLE);
  await cluster.settled();
}

/** A deletion that is finished late takes nothing from the VM that has the path by then. */
async function isFinishedLate(t: Deno.TestContext, cluster: LabCluster): Promise<void> {
  const step = dependentSteps(t);
  const [one, two] = [cluster.host(1), cluster.host(2)];
  for (
    const point of ["delete.committed", "delete.kept", "trash.recorded", "trash.renamed", "delete.deleted"]
  ) {
    await step(point, async () => {
      const old = await cluster.daemon(1).json<string>("POST", "/vms", {
        vmdef: vmdef("old"),
        host: cluster.uuid(1),
      });
      await fill(one, "0x11");
      await haltAt(one, point);
      const deletion = cluster.daemon(1).json("DELETE", `/vms/${old}`, { deletestorage: true }).catch(
        () => {},
      );
      await cluster.daemon(1).says("halted at a fault point");
      await cluster.killDaemon(1);
      await deletion;
      await haltAt(one, "");

      // As an administrator does who sees that the VM is gone, or has it go by hand.
      await one.run(["virsh", "undefine", old]);
      await one.run(["rm", "-f", PATH]);
      await one.run(["rm", "-f", `/vms/xml/${cluster.uuid(1)}/${old}.xml`]);
      // The host has been off for long: the record of its disk is no longer young.
      await ageRecords(one);
      const fresh = await cluster.daemon(2).json<string>("POST", "/vms", {
        vmdef: vmdef("new"),
        host: cluster.uuid(2),
      });
      await fill(two, "0x22");
      await cluster.daemon(2).json("POST", `/vms/${fresh}/runstate/boot`, null);

      await cluster.startDaemon(1, HALTABLE);
      await cluster.complete();
      assert.ok(await isThere(two, PATH), "the new VM's disk is there");
      assert.equal(await cluster.daemon(2).runstate(fresh), RUNNING);
      await cluster.daemon(2).json("DELETE", `/vms/${fresh}/runstate/boot`, { force: 2 });
      assert.ok(await has(two, "0x22"), "with what it had");
      const journal = await find(one, "/vms/xml", "-path", "*/.journal/*");
      assert.equal(journal.trim(), "");
      await cluster.daemon(2).json("DELETE", `/vms/${fresh}`, { deletestorage: true });
    });
  }
}

Deno.test("on a full pool a new disk is refused, until the trash is emptied", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using _small = await smallSharedStorage([host], 32);
  await using daemon = await LabDaemon.start(host);
  const create = () =>
    daemon.json<string>("POST", "/vms", { vmdef: vmdef("thick", DiskProvisioning.thick, 10), host: "" });
  for (let n = 0; n < 2; n++) {
    const uuid = await create();
    await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
  }
  const list = async () => (await daemon.json<{ items: { id: string }[] }>("GET", "/trash")).items;
  const deleted = await list();
  assert.equal(deleted.length, 2);
  await assert.rejects(create(), /virtx trash empty --pool \/vms frees 20 MiB/);
  assert.deepEqual(await list(), deleted);
  await daemon.json("DELETE", `/trash/${deleted[0]?.id}`);
  await create();
});
