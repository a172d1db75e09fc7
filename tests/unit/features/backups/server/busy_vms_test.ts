// SPDX-License-Identifier: GPL-2.0-or-later
/** Scheduled work on backups that meets other work, or fails. */
import assert from "node:assert/strict";
import type { Track } from "../../../../../lib/features/backups/server/plans.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { WorkSlots } from "../../../../../lib/registry/work_slots.ts";
import { CancelledByUser } from "../../../../../lib/scheduler/jobs/retries.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { until } from "../../../../../scripts/lab/until.ts";
import { jobSite, track } from "./job_site.ts";

const MINUTE = 1 / 60;

/** Holds the operations of one type until it is opened. */
function gate(held: string) {
  const reached = Promise.withResolvers<void>();
  const opened = Promise.withResolvers<void>();
  const gated: Track = async (op, vm, work) => {
    if (op === held) {
      reached.resolve();
      await opened.promise;
    }
    return await track(op, vm, work);
  };
  return { track: gated, reached: reached.promise, open: opened.resolve };
}

Deno.test("a job passes over a VM that another job backs up, also at its later runs", async () => {
  await using site = await jobSite();
  const vms = await Array.fromAsync(["a", "big", "c"], (name) => site.create(name));
  const counts = () => Array.fromAsync(vms, async (vm) => (await site.backups.list(vm)).length);
  await site.setJob("weekly", { selector: { name: "big" }, requested: site.pass(0.1) });
  const slow = gate("VmBackup");
  const weekly = site.backupService.backUp(slow.track);
  await slow.reached;
  await site.setJob("hourly", { schedule: "0 * * * *", maxhosts: 1 });
  site.pass(1);
  const hourly = site.backupService.backUp(track);
  await until("the small backups", async () => (await counts()).join() === "1,0,1" || undefined, 60_000);
  const slots = new WorkSlots(site.host.shared.tree, "other");
  await until(
    "a free slot",
    async () => !(await slots.read("backup job hourly 0")).isTaken || undefined,
    60_000,
  );
  await site.write("c");
  site.pass(1);
  await site.backupService.backUp(track);
  assert.deepEqual([await counts(), site.problems()], [[1, 0, 2], ""]);
  slow.open();
  await Promise.all([weekly, hourly]);
  assert.deepEqual(await counts(), [1, 2, 2]);
});

Deno.test("a backup waits for a replication cycle without an operation, and is a problem once it is late", async () => {
  await using site = await jobSite();
  const vm = await site.create("web");
  const { queue } = site.host.vms.primitives;
  await site.setJob("all");
  const cycle = queue.hold(vm, { kind: "staging", origin: "schedule" });
  const operations: string[] = [];
  site.pass(14);
  const pass = site.backupService.backUp((op, ...rest) => (operations.push(op), track(op, ...rest)));
  await until("its place", () => queue.list(vm).waiting[0], 60_000);
  const after = async (hours: number): Promise<string> => {
    site.pass(hours);
    await site.backupService.reportBackupGaps();
    return site.problems();
  };
  await after(0);
  assert.equal(await after(5), "");
  assert.match(
    await after(1),
    /^the backup of job "all" was due at 2026-01-02 02:00 UTC; it is being replicated$/,
  );
  assert.deepEqual(operations, []);
  cycle[Symbol.dispose]();
  await pass;
  assert.deepEqual([await site.list(vm), await after(0)], ["02 all", ""]);
});

Deno.test("a backup is retried according to how it has ended", async () => {
  const interruption = new VirtxError("cancelled", "it was cancelled in favour of a start");
  const failure = new VirtxError("refused", "broken");
  for (
    const [error, schedule, minutes, outcome] of [
      [interruption, "02:00", 0.25, undefined],
      [new VirtxError("vm_busy", "busy"), "02:00", 0.25, undefined],
      [new CancelledByUser(interruption), "02:00", 15, "failed"],
      [failure, "02:00", 15, "failed"],
      [failure, "*/2 * * * *", 2, "failed"],
    ] as const
  ) {
    await using site = await jobSite();
    const vm = await site.create("web");
    await site.setJob("all", { schedule, requested: site.pass(1) });
    await site.backupService.backUp(() => Promise.reject(error));
    assert.equal(site.problems() !== "", error === failure);
    assert.equal([...site.backupService.backupPlans][0]?.run?.outcome.state, outcome);
    site.pass((minutes - 0.245) * MINUTE);
    await site.backupService.backUp(track);
    assert.equal(await site.list(vm), "", "it pauses");
    site.pass(0.25 * MINUTE);
    await site.backupService.backUp(track);
    assert.deepEqual([await site.list(vm), site.problems()], ["01 all", ""]);
  }
});

Deno.test("retention applies after a failure, so that fewer backups make room in a full pool", async () => {
  await using site = await jobSite();
  const vm = await site.create("web");
  const take = site.backups.take.bind(site.backups);
  using _full = replaced(site.backups, "take", async (...args) => {
    if ((await site.backups.list(vm)).length >= 3) throw new VirtxError("no_space", "the pool is full");
    return await take(...args);
  });
  await site.setJob("all", { keep: { last: 7 } });
  for (let day = 0; day < 4; day++) {
    site.pass(24);
    await site.write("web");
    await site.backupService.backUp(track);
  }
  assert.match(site.problems(), /the pool is full/);
  await site.setJob("all", { keep: { last: 2 }, requested: site.pass(MINUTE) });
  await site.backupService.backUp(track);
  assert.deepEqual([await site.list(vm), site.problems()], ["04 all, 05 all", ""]);
  assert.equal([...site.backupService.backupPlans][0]?.run?.outcome.state, "completed");
});

Deno.test("a long verification holds up no drill, and is a problem after a day", async () => {
  await using site = await jobSite();
  const vm = await site.create("web", [
    { name: "virtx.backup-verify", value: "7d" },
    { name: "virtx.backup-test", value: "7d" },
  ]);
  await site.backups.take(vm, { pool: "/vms", full: false, exclude: [], deadline: 1 });
  const slow = gate("BackupVerify");
  const drilled = Promise.withResolvers<void>();
  site.pass(7 * 24);
  const pass = site.backupService.verifyBackups((op, ...rest) =>
    op === "BackupTest" ? Promise.resolve(drilled.resolve()) : slow.track(op, ...rest)
  );
  await Promise.all([slow.reached, drilled.promise]);
  const after = async (hours: number): Promise<string> => {
    site.pass(hours);
    await site.backupService.reportBackupGaps();
    return site.problems();
  };
  assert.equal(await after(23), "");
  assert.match(
    await after(1),
    /^a scheduled verification was due at 2026-01-08 12:00 UTC; it is still running$/,
  );
  slow.open();
  await pass;
  assert.equal(await after(0), "");
});

Deno.test("a backup job does not fail for a VM that leaves its host just before its turn", async () => {
  await using site = await jobSite();
  const { hypervisor } = site.host.host;
  const vm = await site.create("web");
  await site.setJob("all");
  site.pass(14);
  await site.backupService.backUp(track);
  await site.write("web");
  site.pass(24);
  {
    const isActive = hypervisor.isActive.bind(hypervisor);
    using _gone = replaced(hypervisor, "isActive", () => isActive(crypto.randomUUID()));
    await site.backupService.backUp(track);
  }
  assert.deepEqual([await site.list(vm), site.problems()], ["02 all", ""]);
  // The run is still due, in case the VM is here after all.
  site.pass(MINUTE);
  await site.backupService.backUp(track);
  assert.equal(await site.list(vm), "02 all, 03 all");
});
