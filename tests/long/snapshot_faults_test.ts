// SPDX-License-Identifier: GPL-2.0-or-later
/** virtxd is killed at each step of a change of snapshots, a host dies in a merge, and a pool runs full. */
import assert from "node:assert/strict";
import { ageRecords } from "../lab/support/age_records.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { sampleOf } from "../support/walk_length.ts";

/** Each command on a VM with the snapshots a and b, whether that runs, and the fault points to kill it at. */
const CASES: readonly (readonly [string, boolean, string])[] = [
  ["create c", true, "listed.defined listed created topped.defined topped taken named.defined"],
  ["create c --memory", true, "taken"],
  ["create c", false, "created topped.defined"],
  [
    "delete a --yes",
    true,
    "deleted.defined forget.done merging merged.done merged.defined merged remove.done",
  ],
  ["delete b --yes", true, "merging pausing paused switched resumed merged.defined merged remove.done"],
  ["delete a --yes", false, "merge.done merge.defined"],
  ["delete b --yes", false, "merge.done merge.defined"],
  ["revert a --yes", false, "created reverted.defined reverted variables.done remove.done"],
];

const KILLS = CASES.flatMap(([command, runs, points]) =>
  points.split(" ").map((point) => ({ command, runs, point }))
);

/** Each command, and the fault point at which its host dies. */
const DEATHS = [
  ["create c", "taken"],
  ["delete b --yes", "merging"],
  ["delete b --yes", "switched"],
  ["delete b --yes", "resumed"],
] as const;

async function haltAt(cluster: LabCluster, vm: KnownVm, point: string, command: string): Promise<void> {
  await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: `snapshot.${point}` } });
  await vm.desk.must(`${vm.line(`snapshot ${command}`)} > /dev/null 2>&1 &`);
  await cluster.daemon(1).says("halted at a fault point");
}

Deno.test("a kill at any step loses no data and leaves no file", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1));

  for (const { command, runs, point } of sampleOf(KILLS, 4)) {
    await step(`${command} of a VM that ${runs ? "runs" : "is off"}, at ${point}`, async () => {
      const moments = new Map<string, KnownVm["content"]>();
      for (const name of ["a", "b"]) {
        await vm.must(`snapshot create ${name}`);
        moments.set(name, vm.content);
        await vm.write();
      }
      if (!runs) await vm.must("vm kill --yes");
      await haltAt(cluster, vm, point, command);
      moments.set("c", vm.content);
      if (command.startsWith("revert") && point !== "created") vm.content = moments.get("a") ?? [];
      if (/running/.test(await vm.desk.must(`virsh domstate ${vm.uuid}`))) await vm.write();
      await cluster.killDaemon(1);
      await cluster.startDaemon(1);
      if (!runs) await vm.must("vm start");
      await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
      await vm.write();
      await vm.snapshots();
      await vm.check("after the restart");
      for (const name of await vm.snapshots()) {
        await vm.must(`snapshot revert ${name} --yes`);
        vm.content = moments.get(name) ?? [];
        await vm.check(`snapshot ${name}`);
      }
      await vm.flatten();
    });
  }
});

for (const [command, point] of sampleOf(DEATHS, 1)) {
  Deno.test(`the next host finishes what a host has left that died at ${point}`, async () => {
    await using lab = await TestLab.up({ hosts: 2 });
    await using cluster = await LabCluster.start(lab);
    const vm = await KnownVm.start(cluster, seededRandom(2));
    await vm.must("snapshot create b");
    await vm.write();
    await haltAt(cluster, vm, point, command);
    if (point !== "switched") await vm.write();
    await lab.host(1).crash();
    vm.at = 2;
    await vm.desk.shows("virtx host list", /virt1 +failed/);
    await ageRecords(lab.host(2));
    await vm.desk.shows(`virtx vm register ${vm.uuid} --host virt2 --yes && echo taken`, /taken/);
    await vm.must("vm start");
    await vm.write();
    await cluster.boot(1);
    await vm.flatten();
  });
}

Deno.test("a full pool stops a merge, a clone and a backup, and nothing is lost", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const pool = "/vms/ds/small";
  await lab.host(1).exec(["sh", "-c", `mkdir ${pool} && mount -t tmpfs -o size=64m tmpfs ${pool}`]);
  const vm = await KnownVm.start(cluster, seededRandom(3), `${pool}/known`);
  await vm.desk.shows("virtx storage list", /small/);
  await vm.must("snapshot create a");
  await vm.write(20);
  const fill = `cat /dev/zero > ${pool}/filler; truncate -s -400K ${pool}/filler`;
  await vm.desk.must(fill);
  assert.match((await vm.desk.sh(vm.line(`vm backup --pool ${pool}`))).stderr, /No space|MiB are free/);
  assert.match(await vm.must("snapshot delete a --yes"), /merged later.* MiB are free/);
  await vm.must("vm kill --yes");
  assert.match((await vm.desk.sh(vm.line(`vm clone copy --pool ${pool}`))).stderr, /free|space/);
  assert.deepEqual(await vm.backups(), []);

  // Now it runs full after the check, in the middle of the merge.
  await cluster.killDaemon(1);
  await vm.desk.must(`virsh start ${vm.uuid}`);
  await vm.desk.sh(`virsh blockcommit ${vm.uuid} vda --active --shallow --wait`);
  await vm.desk.must(`rm ${pool}/filler`);
  await cluster.startDaemon(1);
  await vm.flatten();
});
