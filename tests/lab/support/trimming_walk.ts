// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Takes a guest that trims and flushes on every bus through the jobs on disks, while a monitoring agent reads
 * the disk statistics 50 times a second. No QEMU may hang or crash, and no write may get lost.
 */
import assert from "node:assert/strict";
import { dependentSteps } from "../../support/dependent_steps.ts";
import type { CliHost } from "./cli_host.ts";
import type { NumberingGuest } from "./numbering_guest.ts";
import { BUSES, countersOf, createTrimmingGuest, holdRequests, LSI } from "./trimming_guest.ts";
import { LOCAL_POOL, writingLab } from "./writing_lab.ts";

/** It is another program than virtxd. `read` is a sleep that starts no process. */
const MONITOR = `exec 3<> <(:)
  for ((n = 0; n < 100000; n++)); do echo 'domstats --block --list-active'; read -t 0.02 -u 3; done |
    virsh -q | grep --line-buffered '^Domain' > /tmp/monitor.out`;

const GROWN_MIB = 1_200;
const GROWN_SCSI_DISKS = 2;

async function startMonitor({ host }: CliHost): Promise<void> {
  await host.startDaemon("monitor", ["/bin/bash", "-c", MONITOR]);
}

async function monitorReads(desk: CliHost): Promise<number> {
  return Number(await desk.must("wc -l < /tmp/monitor.out"));
}

/** Runs a job, and says so if it has failed because of the guest's QEMU. */
async function watching(guest: NumberingGuest, job: () => Promise<unknown>): Promise<void> {
  try {
    await job();
  } catch (cause) {
    const { desk, uuid, name } = guest;
    const ask = await desk.sh(`timeout 10 virsh qemu-monitor-command ${uuid} '{"execute":"query-status"}'`);
    const { stdout: state } = await desk.sh(`timeout 10 virsh domstate --reason ${uuid}`);
    if (state.includes("crashed")) throw new Error(`the QEMU of ${name} has crashed`, { cause });
    if (ask.code === 0) throw cause;
    await desk.sh(`virtx vm kill ${uuid} --yes`);
    throw new Error(`the QEMU of ${name} hangs`, { cause });
  }
}

/** @param isShort only a backup, a merge and one live restore, on one host */
export async function trimmingWalk(t: Deno.TestContext, { isShort }: { isShort: boolean }): Promise<void> {
  await using lab = await writingLab({}, isShort ? 1 : 2);
  const { one, two } = lab;
  for (const desk of new Set([one, two])) await startMonitor(desk);

  await t.step("live restores end while the statistics are read", async () => {
    // Each disk has a job of its own, whose end is a chance to crash.
    const buses = ["virtio-blk", "virtio-blk", "virtio-blk", "virtio-scsi", "virtio-scsi", LSI] as const;
    const source = await createTrimmingGuest(one, "source", [...buses, "virtio-blk", "virtio-blk"]);
    await source.start();
    await one.must("virtx vm kill source --yes && virtx vm backup source");
    for (let round = 1; round <= (isShort ? 1 : 2); round++) {
      await one.must(`virtx backup restore source --name restored${round} --host virt1 --live`);
      const restored = await source.sibling(`restored${round}`);
      await watching(restored, async () => {
        await one.shows(`virtx operation list --vm ${restored.uuid} --state running -o name | wc -l`, /^0/);
        await restored.check();
      });
      assert.match(await one.must(`virsh domstats --block ${restored.uuid}`), /block\.0\.wr\.reqs=[1-9]/);
      await one.must(`virtx vm delete ${restored.uuid} --force --storage --now --yes`);
    }
    assert.ok(await monitorReads(one) > 0, "the monitor reads nothing");
  });

  const step = dependentSteps(t);
  const guest = await createTrimmingGuest(one, "restless");
  await guest.start();
  const job = (name: string, line: string, after = () => {}) =>
    step(name, () =>
      watching(guest, async () => {
        await guest.desk.must(`set -e; ${line}`);
        after();
        await guest.check();
      }));
  const copy = (name: string, copyName: string, line: string) =>
    step(name, () => watching(guest, () => guest.checkCopy(copyName, () => one.must(`set -e; ${line}`))));
  const restore = (name: string) => `virtx backup restore restless --name ${name} --host virt1`;
  const { engines: [qemu] } = JSON.parse((await one.sh("virtxd doctor -o json")).stdout);

  await copy("a full backup", "full", `virtx vm backup restless; ${restore("full")}`);
  await job("a snapshot", "virtx snapshot create restless lower");
  if (!isShort) {
    await job("a second snapshot", "virtx snapshot create restless upper");
    await copy("a live clone", "clone", "virtx vm clone restless clone");
  }
  await job("a merge", "virtx snapshot delete restless lower --yes");
  if (!isShort) {
    await job("incremental backups", "for n in 1 2; do virtx vm backup restless; done");
    await copy("one that is restored", "later", `virtx vm backup restless; ${restore("later")}`);
    await step("a live restore of all buses", async () => {
      await one.must(`${restore("live")} --live`);
      const live = await guest.sibling("live");
      await watching(live, async () => {
        await one.shows(`virtx operation list --vm ${live.uuid} --state running -o name | wc -l`, /^0/);
        await live.check();
      });
      await one.must("virtx vm kill live --yes");
    });
    await job("a live migration", "virtx vm migrate restless --host virt2", () => guest.desk = two);
    await job("the merge of the top layers", "virtx snapshot delete restless upper --yes");
    for (const [at, bus] of BUSES.entries()) {
      const file = `restless-${at}.qcow2`;
      await job(`a move on ${bus}`, `virtx vm move-disk restless /vms/ds/${file} ${LOCAL_POOL}/${file}`);
    }
    await step("no request has failed so far", async () => assert.equal((await countersOf(guest)).failed, 0));
    const growth = BUSES.map((_, at) => `--disk ${LOCAL_POOL}/restless-${at}.qcow2,size=${GROWN_MIB}MiB`);
    await job("growth on virtio-blk", `virtx vm update restless ${growth[0]}`);
    // In a QEMU before 8.1, a request that is in flight while a SCSI disk grows clears the unit attention.
    await step("growth on SCSI", () =>
      watching(guest, async () => {
        {
          await using _held = await holdRequests(guest);
          await guest.desk.must(`virtx vm update restless ${growth.slice(1, 3).join(" ")}`);
        }
        await guest.check();
      }));
    await step("the disks have grown, and a SCSI disk rejects one request to announce that", async () => {
      for (const target of guest.targets.slice(0, 3)) {
        const sizes = await guest.desk.must(`virsh domblkinfo ${guest.uuid} ${target}`);
        assert.match(sizes, new RegExp(`^Capacity: +${GROWN_MIB * 2 ** 20}$`, "m"));
      }
      assert.equal((await countersOf(guest)).failed, GROWN_SCSI_DISKS);
    });
    await job(
      "a migration with the disks",
      "virtx vm migrate restless --host virt1 --copy-disks",
      () => guest.desk = one,
    );
  }

  await step("the guest has trimmed on every bus on which this QEMU can bear it", async () => {
    const trimmed = qemu.defects.includes("qemu_ata_trim_deadlock") ? 3 : 5;
    assert.deepEqual(await countersOf(guest), { trimmed, failed: isShort ? 0 : GROWN_SCSI_DISKS });
  });
}
