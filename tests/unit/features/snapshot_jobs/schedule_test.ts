// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { JOB_DEFAULTS } from "../../../../lib/features/snapshot_jobs/model/job.ts";
import type { StoredJob } from "../../../../lib/features/snapshot_jobs/schema/job.ts";
import { JobRunner } from "../../../../lib/features/snapshot_jobs/server/runner.ts";
import { SnapshotSchedule } from "../../../../lib/features/snapshot_jobs/server/schedule.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { SAFE_CHAIN_MAX } from "../../../../lib/model/storage/chain_limit.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { systemTimers } from "../../../../lib/std/timers.ts";
import { VmQueue } from "../../../../lib/vm/queue/queue.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("snapshot jobs", async (t) => {
  let now = Date.parse("2026-01-01T12:00Z");
  const clock = () => now;
  await using host = await VmHost.start(undefined, undefined, silentLogger, undefined, { clock });
  const { hypervisor, inventory, monitor } = host.host;
  const snapshots = await host.vms.disks.snapshots();
  const conditions: { isPrototype?: boolean } = {};
  const { queue } = host.vms.primitives;
  let health = new Health();
  const restart = () =>
    new JobRunner({
      snapshots,
      definitionOf: (vm) => hypervisor.definition(vm),
      queue,
      track: (_op, _vm, work) => work(new OperationHandle()),
      runsJobs: () => !conditions.isPrototype,
      isUnsure: () => false,
      inventory,
      hostUuid: monitor.uuid,
      clock,
      log: silentLogger,
      health: health = new Health(),
    });
  let runner = restart();
  const jobFor = (name: string, vm: string, more: Partial<StoredJob> = {}): StoredJob => ({
    ...JOB_DEFAULTS,
    ...{ name, id: crypto.randomUUID(), selector: {}, only: [vm], since: now, requested: 0 },
    ...{ schedule: "0 * * * *", keep: { last: 2 }, ...more },
  });
  const after = async (minutes: number, ...jobs: StoredJob[]) => {
    now += minutes * 60_000;
    await runner.pass(jobs);
  };
  const create = (name: string) =>
    host.vms.create({
      vmdef: { ...SMALL_VMDEF, name, nets: [], osdisk: diskAt(`/vms/ds/${name}.raw`, { size: 1 }) },
      host: "",
    });
  const take = (vm: string, name: string) =>
    snapshots.take(vm, { name, description: "", memory: false, exclude: [] });
  const names = async (vm: string) =>
    (await snapshots.list(vm)).items.map(({ name }) => name.replace(/-20260101-(\d{4})00$/, "@$1")).join(" ");
  const problems = () => health.conditions.map(({ code, reason }) => `${code}: ${reason}`).join("\n");
  const web = await create("web");
  const other = await create("other");
  const hourly = jobFor("hourly", web);

  await t.step("a job runs when due, and deletes only what it has taken itself", async () => {
    await take(web, "hourly-20260101-110000");
    await after(59, hourly);
    assert.equal(await names(web), "hourly@1100");
    for (const minutes of [1, 1, 59, 60]) await after(minutes, hourly);
    assert.equal(await names(web), "hourly@1100 hourly@1400 hourly@1500");
    assert.deepEqual((await snapshots.list(web)).items.map(({ job }) => job), [
      undefined,
      "hourly",
      "hourly",
    ]);
    assert.deepEqual([await names(other), problems()], ["", ""]);
  });

  await t.step("another host repeats no run, and makes up for missed ones once", async () => {
    runner = restart();
    await after(1, hourly);
    assert.equal(await names(web), "hourly@1100 hourly@1400 hourly@1500");
    runner = restart();
    await after(149, hourly);
    await after(1, hourly);
    assert.equal(await names(web), "hourly@1100 hourly@1500 hourly@1730");
  });

  await t.step("a later job of the same name leaves those snapshots alone", async () => {
    const namesake = jobFor("hourly", web, { keep: { last: 1 } });
    await after(0, namesake);
    await after(1, { ...namesake, requested: now + 1 });
    await after(28, namesake);
    assert.equal(await names(web), "hourly@1100 hourly@1500 hourly@1730 hourly@1800");
  });

  await t.step("a failure deletes nothing, is a problem, and is retried", async () => {
    const job = jobFor("db", other, { keep: { last: 1 } });
    await after(60, job);
    {
      using _stuck = replaced(hypervisor, "isPersistent", () => Promise.resolve(false));
      await after(60, job);
    }
    assert.match(problems(), /^snapshot_failed: snapshot job "db" has failed: .*transient/);
    assert.deepEqual(health.conditions.map(({ objects }) => objects), [["snapshot-jobs/db"]]);
    assert.equal(await names(other), "db@1900");
    await after(15, job);
    assert.deepEqual([await names(other), problems()], ["db@2015", ""]);

    const backup = queue.hold(other, { kind: "backup", origin: "schedule" });
    const waiting = after(45, job);
    while (queue.list(other).waiting.length === 0) await delay(1);
    await after(30, job);
    assert.equal(problems(), "");
    await after(30, job);
    assert.match(problems(), /^snapshot_late: .* due at 2026-01-01 21:00 UTC; it is being backed up/);
    now += 60_000;
    backup[Symbol.dispose]();
    await waiting;
    await after(1, job);
    assert.deepEqual([await names(other), problems()], ["db@2201", ""]);
  });

  await t.step("a job without VMs, or with VMs on a host of the prototype, is a problem", async () => {
    await after(0, jobFor("lost", crypto.randomUUID()));
    assert.match(problems(), /^snapshot_job_incomplete: snapshot job "lost" covers no VM$/);
    await after(0, jobFor("half", web, { only: [web, "00000000-0000-4000-8000-000000000001"] }));
    assert.match(problems(), /^snapshot_job_incomplete: snapshot job "half" names 1 deleted VM \(0{8}-/);
    conditions.isPrototype = true;
    await after(0, jobFor("old", web));
    assert.match(problems(), /^snapshot_job_incomplete: snapshot job "old" skips the VMs on [^\n]*$/);
    conditions.isPrototype = false;
    await after(0);
    assert.equal(problems(), "");
  });

  await t.step("at the limit of the chain, retention comes before the snapshot", async () => {
    const deep = await create("deep");
    const job = jobFor("deep", deep, { schedule: "* * * * *" });
    for (const minutes of [1, 1]) await after(minutes, job);
    for (let count = 2; count < SAFE_CHAIN_MAX - 1; count++) await take(deep, `own${count}`);
    Object.defineProperty(hypervisor, "libvirtVersion", { value: 11_003_000 }); // Debian 13
    await assert.rejects(take(deep, "more"), /supports at most/);
    await after(1, job);
    assert.equal(problems(), "");
    assert.match(await names(deep), /^deep@2204 (own\d+ ){18}deep@2205$/);
    await after(1, { ...job, keep: { last: 3 } });
    assert.match(problems(), /^snapshot_failed: .*supports at most/);
    assert.match(await names(deep), /^deep@2204 .* deep@2205$/);
  });
});

Deno.test("guests that freeze slowly do not hold up the snapshots of other VMs", async () => {
  const frozen = Promise.withResolvers<void>();
  const taken: string[] = [];
  const schedule = new SnapshotSchedule({
    snapshots: {
      async take(vm) {
        if (vm === "quick") frozen.resolve();
        else await frozen.promise;
        taken.push(vm);
      },
      delete: () => Promise.resolve(),
    },
    definitionOf: () => Promise.resolve("<domain/>"),
    queue: new VmQueue({ timers: systemTimers }),
    track: (_op, _vm, work) => work(new OperationHandle()),
    slowMs: 1,
    clock: () => Date.parse("2026-01-01T12:30Z"),
    log: silentLogger,
    health: new Health(),
  });
  const job = { ...JOB_DEFAULTS, name: "hourly", id: "1", selector: {}, only: [], since: 0, requested: 0 };
  const hourly = { ...job, schedule: "0 * * * *", keep: { last: 2 } };
  await schedule.runDue(["slow", "slower", "quick"].map((vm) => ({ vm, job: hourly })));
  assert.deepEqual(taken, ["quick", "slow", "slower"]);
});

Deno.test("a snapshot job prunes after a failure, and takes the snapshot that has then found room", async () => {
  let now = Date.parse("2026-01-01T12:00Z");
  const clock = () => now;
  await using host = await VmHost.start(undefined, undefined, silentLogger, undefined, { clock });
  const osdisk = diskAt("/vms/ds/web.raw", { size: 1 });
  const vm = await host.vms.create({ vmdef: { ...SMALL_VMDEF, name: "web", nets: [], osdisk }, host: "" });
  const snapshots = await host.vms.disks.snapshots();
  const count = async () => (await snapshots.list(vm)).items.length;
  const health = new Health();
  const schedule = new SnapshotSchedule({
    snapshots: {
      async take(...args) {
        if (await count() >= 3) throw new VirtxError("no_space", "the pool is full");
        await snapshots.take(...args);
      },
      delete: (...args) => snapshots.delete(...args),
    },
    definitionOf: (vm) => host.host.hypervisor.definition(vm),
    queue: host.vms.primitives.queue,
    track: (_op, _vm, work) => work(new OperationHandle()),
    ...{ clock, health, log: silentLogger },
  });
  const job = { ...JOB_DEFAULTS, name: "often", id: "1", selector: {}, only: [], since: now, requested: 0 };
  const run = async (last: number) => {
    now += 60_000;
    await schedule.runDue([{ vm, job: { ...job, schedule: "* * * * *", keep: { last } } }]);
    return [await count(), health.conditions.length];
  };
  assert.deepEqual(await Array.fromAsync([7, 7, 7, 7, 2], run), [[1, 0], [2, 0], [3, 0], [3, 1], [2, 0]]);
});

Deno.test("a snapshot job does not fail for a VM that has just left its host", async () => {
  await using host = await VmHost.start();
  const health = new Health();
  const schedule = new SnapshotSchedule({
    snapshots: await host.vms.disks.snapshots(),
    definitionOf: (vm) => host.host.hypervisor.definition(vm),
    queue: host.vms.primitives.queue,
    track: () => assert.fail("there is no VM to take a snapshot of"),
    clock: Date.now,
    log: silentLogger,
    health,
  });
  const job = { ...JOB_DEFAULTS, name: "hourly", id: "1", selector: {}, only: [], since: 0, requested: 0 };
  const hourly = { ...job, schedule: "0 * * * *", keep: { last: 2 } };
  await schedule.runDue([{ vm: crypto.randomUUID(), job: hourly }]);
  assert.deepEqual(health.conditions, []);
});
