// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 120_000;

Deno.test("a snapshot job and deletion protection follow a running VM to another host", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const create =
    "virtx vm create db --cpu-model maximum --memory 32MiB --disk size=8MiB --host virt1 --start -q";
  const uuid = (await desk.must(create)).trim();
  const snapshots = async () =>
    (await cluster.daemon(1).json<{ items: { name: string; job?: string }[] }>(
      "GET",
      `/vms/${uuid}/snapshots`,
    )).items;
  const runJob = async (awaited: string) => {
    await desk.must("virtx snapshot job run often");
    await until(awaited, async () => {
      const { items } = await cluster.daemon(1).json<{ items: { op: string; state: string }[] }>(
        "GET",
        "/operations",
      );
      assert.deepEqual(items.filter(({ state }) => state === "failed"), []);
      return items.some(({ op, state }) => op === awaited && state === "completed") || undefined;
    }, PATIENCE_MS);
  };
  let first = "";

  await step("protection needs no restart, and the job takes a snapshot", async () => {
    await desk.must("virtx vm update db --deletion-protection yes --apply now-or-refuse");
    // On leap days only, so that the test decides when it runs.
    await desk.must("virtx snapshot job set often --vm db --schedule '0 0 29 2 *' --keep-last 1");
    await runJob("SnapshotCreate");
    first = (await snapshots())[0]?.name ?? "";
    assert.match(first, /^often-\d{8}-\d{6}$/);
  });

  await step("the next host replaces the job's snapshot, and no other", async () => {
    await desk.must("virtx snapshot create db often-mine && virtx vm migrate db --host virt2");
    await runJob("SnapshotDelete");
    const [mine, second, ...others] = await snapshots();
    assert.deepEqual([mine?.name, second?.job, others], ["often-mine", "often", []]);
    assert.notEqual(second?.name, first);
    assert.doesNotMatch((await desk.sh("virtx problem list -o json")).stdout, /snapshot_/);
  });

  await step("that host refuses to destroy the VM, and leaves its guest running", async () => {
    for (const line of ["vm delete db --storage --force --yes", "snapshot revert db often-mine --yes"]) {
      assert.match((await desk.sh(`virtx ${line}`)).stderr, /deletion protection is on/);
    }
    assert.equal((await cluster.host(2).exec(["virsh", "domstate", uuid])).trim(), "running");
    await desk.must(
      "virtx vm update db --deletion-protection no && virtx vm delete db --storage --force --yes",
    );
    // A cluster without any VM may have its jobs first.
    await desk.must("virtx vm create other --cpu-model maximum --memory 32MiB --disk size=8MiB");
    await desk.shows("virtx problem list -o json", /snapshot_job_incomplete/);
  });
});
