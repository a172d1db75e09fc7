// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { BLOCK_BYTES, type Content, KnownVm } from "../../support/known_vm.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 180_000;
const REPOSITORY = "/var/lib/far";
const PASSWORD = "correct-horse";

Deno.test("a job backs a running VM up, and it is restored from the pool and from a restic target", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1));
  const { desk } = vm;
  const daemon = cluster.daemon(1);
  /** The job's backups, each with what the disks had at its instant. */
  const taken: { name: string; content: Content }[] = [];

  /** Waits until the server has completed so many operations of a kind. */
  const completed = (kind: string, count: number) =>
    until(`${count} completed ${kind}`, async () => {
      const { items } = await daemon.json<{ items: { op: string; state: string }[] }>("GET", "/operations");
      const operations = items.filter(({ op }) => op === kind);
      assert.deepEqual(operations.filter(({ state }) => state === "failed"), []);
      return operations.filter(({ state }) => state === "completed").length >= count || undefined;
    }, PATIENCE_MS);
  const runJob = async (): Promise<Backup> => {
    await desk.must("virtx backup job run nightly");
    await completed("VmBackup", taken.length + 1);
    const backup = (await vm.backups())[taken.length];
    assert.equal(backup?.job, "nightly");
    taken.push({ name: backup.name, content: vm.content });
    return backup;
  };

  await step("the job's first backup is a full one", async () => {
    await desk.must(`virtx backup target add far ${REPOSITORY} <<< ${PASSWORD}`);
    // On leap days only, so that the test decides when it runs.
    await desk.must("virtx backup job set nightly --all --pool /vms --schedule '0 0 29 2 *' --target far");
    await vm.write(20);
    assert.match((await runJob()).disks[0]?.why ?? "", /no backup to build on/);
  });

  await step(
    "the dry run of a running VM's backup changes nothing, and finds a pool that is too small",
    async () => {
      const small = "/vms/ds/small";
      await cluster.host(1).exec([
        "sh",
        "-c",
        `mkdir ${small} && mount -t tmpfs -o size=128k tmpfs ${small}`,
      ]);
      const check = (pool: string) => daemon.json("POST", `/vms/${vm.uuid}/backups?dry_run=true`, { pool });
      // The next step finds an increment, so the bitmap has survived this.
      await check("/vms");
      await assert.rejects(check(small), /needs up to/);
      assert.equal((await vm.backups()).length, 1);
    },
  );

  const requireIncrement = async (): Promise<void> => {
    const { name } = await runJob();
    const copied = await vm.ownBytes(`/vms/ds/.virtxd/backups/${vm.uuid}/${name}/disk0.qcow2`);
    assert.ok(copied > 0 && copied <= 3 * BLOCK_BYTES, `${copied} bytes`);
  };

  await step("the next ones have only the changes, although the disk grows and the VM stops", async () => {
    await vm.grow(0);
    await vm.write();
    await requireIncrement();
    await vm.write();
    await vm.must("vm kill --yes");
    await requireIncrement();
    await vm.grow(0);
    await vm.must("vm start");
    await vm.write();
    await requireIncrement();
  });

  await step("the increment is restored as a second VM, and the full backup in place", async () => {
    const [full, increment] = [taken[0], taken.at(-1)];
    assert.ok(full && increment);
    await vm.write();
    await vm.must("backup restore --name copy");
    await (await vm.copy("copy", increment.content)).check("the second VM");
    await vm.check("the VM itself");
    await vm.must("vm kill --yes");
    await vm.must(`backup restore ${full.name} --yes`);
    await vm.check("in place", full.content);
  });

  await step("the job uploads all", async () => {
    await completed("BackupUpload", taken.length);
    const listed: { name: string }[] = JSON.parse(await desk.must("virtx backup target backups far -o json"));
    assert.deepEqual(listed.map(({ name }) => name).sort(), taken.map(({ name }) => name));
  });

  await step("without its disks and its local backups, the VM comes back from the target", async () => {
    await desk.must("virtx backup job delete nightly");
    await vm.must("backup delete --all --yes");
    await vm.must("vm delete --storage --now --yes");
    assert.equal(
      await desk.must("find /vms/ds -type f -path '*/known/*' -o -type f -path '*/backups/*'"),
      "",
    );
    await desk.must("virtx backup target fetch far known");
    await vm.must("backup restore --start");
    assert.equal((await desk.must(`virsh domstate ${vm.uuid}`)).trim(), "running");
    await vm.check("from the target", taken.at(-1)?.content);
  });
});
