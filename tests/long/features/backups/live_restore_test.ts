// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { kill } from "../../../../scripts/lab/faults/processes.ts";
import { versionNumber } from "../../../../lib/model/version_number.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { FAST_POLLING, TestLab } from "../../../lab/support/test_lab.ts";
import { useUnprivilegedQemu } from "../../support/unprivileged_qemu.ts";

const PATIENCE_MS = 120_000;
const STOP_FILE = "/vms/stop-at";
const BACKUPS = "/vms/ds/.virtxd/backups";
const DAEMON = { args: ["--ha-cold-start", "0s"], env: { VIRTX_TEST_STOP_AT: `@${STOP_FILE}` } };

/** Waits for the end of the copy. Then the files alone must have the content. */
async function requireCopied(vm: KnownVm): Promise<void> {
  const isOver = async (): Promise<true | undefined> =>
    !(await vm.desk.must(`virsh dumpxml --inactive ${vm.uuid}`)).includes("virtxd-streams") || undefined;
  await until(`the copy of ${vm.name}`, isOver, PATIENCE_MS, 1_000).catch(async (cause) => {
    throw new Error((await vm.desk.sh("virtx problem list; virtx operation list")).stdout, { cause });
  });
  for (const file of await vm.tops()) {
    assert.doesNotMatch(await vm.desk.must(`qemu-img info -U ${file}`), /backing file/);
  }
  await vm.check("after the copy");
}

/** Then the copy ends with a pause for a flush. On 10.0.13 and 11.1, it was seen to end without one. */
async function leavesTablesUnflushed({ desk }: KnownVm): Promise<boolean> {
  const [version = ""] = /[\d.]{5,}/.exec(await desk.must("qemu-img --version")) ?? [];
  return versionNumber(version) <= versionNumber("10.0.2");
}

async function refusalOf({ desk }: KnownVm, line: string): Promise<string> {
  return (await desk.sh(line)).stderr.replace(/\s+/g, " ");
}

/** Has the daemon halt at a fault point during some work. */
async function haltAt(cluster: LabCluster, vm: KnownVm, point: string, line: string): Promise<void> {
  await vm.desk.must(`echo ${point} > ${STOP_FILE}`);
  await vm.must(line);
  await cluster.daemon(vm.at).says(point.replace(/:.*/, ""));
  await vm.desk.must(`rm ${STOP_FILE}`);
}

Deno.test("a live restore loses nothing when virtxd or QEMU is killed at any step", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await useUnprivilegedQemu(lab.host(1));
  await using cluster = await LabCluster.start(lab, DAEMON);
  const vm = await KnownVm.start(cluster, seededRandom(1));
  for (const count of [40, 5]) {
    await vm.write(count);
    await vm.must("vm backup");
  }
  const saved = vm.content;
  const restoreUntil = async (point: string): Promise<void> => {
    await haltAt(cluster, vm, point, "backup restore --live --restart --yes --no-wait");
    await cluster.killDaemon(1);
  };

  const restoreUntilPauseOrEnd = async (): Promise<void> => {
    const { process } = cluster.daemon(1);
    const before = process.output.length;
    await vm.desk.must(`echo stream.paused > ${STOP_FILE}`);
    await vm.must("backup restore --live --restart --yes --no-wait");
    const reached = () => /stream\.paused|disk copied in the background/.exec(process.output.slice(before));
    await until("the pause or the end of the copy", () => reached() ?? undefined, PATIENCE_MS);
    await vm.desk.must(`rm ${STOP_FILE}`);
    await cluster.killDaemon(1);
  };

  await t.step("before it is committed, the old disks stay", async () => {
    await vm.write();
    await restoreUntil("update.provisioned");
    await cluster.startDaemon(1, DAEMON);
    await cluster.daemon(1).until(vm.uuid, Runstate.running);
    await vm.check("rolled back");
  });

  for (
    const point of ["workflow.start", "stream.pulling", "stream.paused", "stream.detached", "stream.unmarked"]
  ) {
    await t.step(`virtxd at ${point}`, async () => {
      if (point === "stream.paused" && !await leavesTablesUnflushed(vm)) await restoreUntilPauseOrEnd();
      else await restoreUntil(point);
      vm.content = saved;
      await cluster.startDaemon(1, DAEMON);
      await cluster.daemon(1).until(vm.uuid, Runstate.running);
      await vm.write();
      await requireCopied(vm);
    });
  }

  for (const isStarted of [true, false]) {
    await t.step(
      `QEMU before it has flushed its copy; the VM ${isStarted ? "starts" : "stays off"}`,
      async () => {
        await restoreUntil("stream.copied");
        vm.content = saved;
        await kill(lab.host(1), { guest: vm.uuid });
        await cluster.startDaemon(1, DAEMON);
        if (isStarted) await vm.must("vm start");
        await requireCopied(vm);
      },
    );
  }

  await t.step("the backups are private again, and no pin is left", async () => {
    await vm.desk.shows(`stat -c '%a %U' ${BACKUPS}/*/*/*.qcow2 | sort -u`, /^600 root\n$/);
    await vm.must("backup verify");
    await vm.must("backup delete --all --yes");
  });
});

Deno.test("a live restore of a compressed chain works with snapshots and HA", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab, DAEMON);
  await untilJoined(cluster);
  const vm = await KnownVm.start(cluster, seededRandom(2));
  const { desk } = vm;
  await vm.write(40);
  await vm.must("vm backup --compress");
  await vm.write(5);
  await vm.must("vm backup --compress");
  const saved = vm.content;

  await t.step("a running VM with a snapshot is only restored with --restart", async () => {
    await vm.write();
    await vm.must("snapshot create before");
    const atSnapshot = vm.content;
    for (const restore of ["backup restore --yes", "backup restore --yes --live"]) {
      assert.match(await refusalOf(vm, vm.line(restore)), /use --restart/);
      assert.match(await vm.must(`${restore} --restart`), /started/);
      vm.content = saved;
      await vm.write();
      await requireCopied(vm);
      await vm.must("snapshot revert before --yes");
      vm.content = atSnapshot;
      await vm.check("reverted");
      await desk.sh(vm.line("vm start"));
    }
  });

  await t.step("its writes survive a failover", async () => {
    await vm.must("ha enable --accept-no-watchdog");
    await vm.write();
    await vm.must("vm kill --yes");
    await haltAt(cluster, vm, "stream.pulling", "backup restore --live --yes");
    vm.content = saved;
    await vm.write();
    await cluster.killDaemon(1);
    const [, place = ""] = /^s (\S+)/m.exec(await desk.must("sanlock client gets")) ?? [];
    await lab.host(1).exec(["sanlock", "client", "rem_lockspace", "-s", place], {
      timeoutMs: HA_PATIENCE_MS,
    });
    await untilShown(cluster, 2, vm.uuid, { state: "running", host: cluster.uuid(2) });
    vm.at = 2;
    await requireCopied(vm);
    await vm.must("backup verify");
  });
});

Deno.test("a slow live restore is shown, and pins its backup", async () => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(3));
  const { desk } = vm;
  const disk = "/vms/ds/big.qcow2";
  await desk.must(`qemu-img create -f qcow2 ${disk} 1G && qemu-io -c 'write -P 7 0 400M' ${disk}`);
  await desk.must(
    `virtx vm create --name big --cpu-model maximum --memory 64MiB --disk ${disk}`,
  );
  await desk.must("virtx backup job set two --vm big --pool /vms --keep-last 1 --schedule '0 0 29 2 *'");
  assert.match(await desk.must("virtx backup job run two --wait"), /^big +completed +\d{8}-/m);
  const restore = "virtx backup restore big --live --bandwidth 1MiB --host virt1 --name slow";
  assert.match(await desk.must(`${restore} 2>&1`), /started[^]*virtx operation wait/);
  const slow = await vm.copy("slow");
  const { items } = await cluster.daemon(1).json<{ items: { id: string; op: string }[] }>(
    "GET",
    `/operations?vm=${slow.uuid}&state=running`,
  );
  await desk.shows(`virtx operation get ${items[0]?.id} -o json`, /DiskStream[^]*"total\w*": ?1024/);
  assert.match(await refusalOf(vm, `virtx operation cancel ${items[0]?.id}`), /cannot be cancelled/);
  assert.match(
    await refusalOf(vm, "virtx backup delete big --all --yes >&2"),
    /live restore .* still needs it/,
  );
  await assert.rejects(
    cluster.daemon(1).json("POST", `/vms/${slow.uuid}/backups`, {}),
    /still being copied/,
  );
  await desk.must("virtx vm update big --custom a=b && virtx backup job run two --wait");
  assert.equal((await (await vm.copy("big")).backups()).length, 2, "retention keeps the pinned backup");
});
