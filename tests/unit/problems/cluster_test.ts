// SPDX-License-Identifier: GPL-2.0-or-later
/** The problem list and the notifiers of several hosts, on a clock that the test turns. */
import assert from "node:assert/strict";
import type { Fault } from "../../../lib/diagnostics/health.ts";
import type { ErrorKind } from "../../../lib/model/error.ts";
import { ByteReader, ByteWriter } from "../../../lib/wire/bytes.ts";
import { HostReportSchema, NO_FAULTS, readReport, writeReport } from "../../../lib/wire/host_report.ts";
import { problemsOfObject, problemsText } from "../../../lib/client/object_problems.ts";
import { GapReports, NAMED_MAX } from "../../../lib/scheduler/jobs/gap_reports.ts";
import { Scene } from "../../support/problem_scene.ts";
import { seededRandom } from "../../support/virtual_time.ts";

const FULL: Fault = { code: "pool_full", subject: "pool:/vms", reason: "full" };

Deno.test("a fault of many hosts is one problem, is sent once, and costs no request while it lasts", async () => {
  const scene = new Scene(20);
  for (const n of [4, 5, 6]) scene.at(n).health.report("pool", FULL);
  assert.deepEqual(await scene.pass(20), ["problem pool_full"]);
  for (const n of scene.hosts.keys()) assert.deepEqual(await scene.listed(n), ["pool_full 4,5,6"]);
  scene.requests = 0;
  scene.at(4).health.report("pool", { ...FULL, reason: "fuller" });
  assert.deepEqual(await scene.pass(140), []);
  for (const n of scene.hosts.keys()) await scene.listed(n);
  assert.equal(scene.requests, 0);
  await scene.at(9).list.update(1_000, { withReasons: true });
  assert.equal(scene.at(9).list.snapshot().problems[0]?.reason, "fuller");
  for (const { health } of scene.hosts) health.clear("pool");
  assert.deepEqual(await scene.pass(160), ["resolved pool_full"]);
});

Deno.test("a host that cannot report is a problem", async () => {
  const scene = new Scene(4);
  scene.at(1).isDown = scene.at(2).isMute = scene.at(3).isOld = true;
  scene.at(2).health.report("pool", FULL);
  await scene.pass(2);
  assert.deepEqual(await scene.listed(0), ["host_unreachable 1", "host_unreachable 2", "host_outdated 3"]);
});

Deno.test("the death and restart of the sender neither ends nor repeats its problem", async () => {
  const scene = new Scene(4);
  scene.at(0).health.report("pool", FULL);
  assert.deepEqual(await scene.pass(16), ["problem pool_full"]);
  scene.at(0).isDown = true;
  assert.deepEqual(await scene.pass(200), ["problem host_unreachable"]);
  scene.start(0);
  assert.deepEqual(await scene.pass(50), ["resolved host_unreachable"]);
  scene.at(0).health.report("pool", FULL);
  assert.deepEqual(await scene.pass(300), []);
});

Deno.test("a standby sends what the sender cannot", async () => {
  const scene = new Scene(3);
  scene.blocked = [0];
  scene.at(2).health.report("pool", FULL);
  assert.deepEqual(await scene.pass(30), []);
  assert.deepEqual(await scene.listed(1), ["pool_full 2", "notification_failing 0"]);
  assert.deepEqual(await scene.pass(200), ["problem pool_full"]);
  assert.deepEqual(await scene.listed(1), ["pool_full 2"]);
});

Deno.test("the queue is bounded, keeps the worst, survives a restart, and is sent in groups", async () => {
  const scene = new Scene(1), { health } = scene.at(0);
  scene.blocked = [0];
  health.report("pool", FULL);
  for (const round of [1, 2]) {
    for (let n = 0; n < 300; n++) {
      health.report(`${n}`, { code: "backup_failed", subject: `vm:${round}-${n}`, reason: "" });
    }
    await scene.pass(6);
  }
  for (let n = 0; n < 300; n++) health.clear(`${n}`);
  await scene.pass(14);
  scene.start(0);
  scene.blocked = [];
  const sent = await scene.pass(40);
  assert.deepEqual([sent.length, sent[0]], [1_000, "problem pool_full"]);
  assert.deepEqual(scene.batches.map(({ dropped }) => dropped), [201, ...Array(9).fill(0)]);
});

Deno.test("filters apply, and a problem that gets worse is sent again", async () => {
  const scene = new Scene(1, { only: ["pool_*"], except: ["pool_slow"] }), { health } = scene.at(0);
  for (const code of ["pool_slow", "clock_skew"] as const) health.report(code, { code, reason: "" });
  for (const [severity, count] of [["info", 0], ["warning", 1], ["critical", 1], ["warning", 0]] as const) {
    health.report("pool", { ...FULL, severity });
    assert.deepEqual(await scene.pass(30), Array(count).fill("problem pool_full"), severity);
  }
});

Deno.test("failovers and failed backups are sent, and typing mistakes are not", async () => {
  const scene = new Scene(4);
  const ended = (op: string, by: string, kind?: ErrorKind) => {
    const outcome = kind
      ? { state: "failed", error: { kind, message: "" } } as const
      : { state: "completed" } as const;
    scene.at(3).own.note({
      id: crypto.randomUUID(),
      op,
      by,
      vm: "db",
      host: "3",
      started: 0,
      ended: scene.now++,
      ...outcome,
    });
  };
  ended("VmRestart", "high availability");
  ended("VmBackup", "ann", "storage");
  ended("VmBackup", "ann", "invalid");
  ended("VmCreate", "ann", "refused");
  assert.deepEqual(await scene.pass(200), ["event ha_restart", "event backup_failed"]);
  assert.deepEqual(await scene.listed(0), []);
});

Deno.test("whichever senders fail, each start and end arrives", async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const scene = new Scene(5),
      random = seededRandom(seed),
      pick = (max: number) => Math.floor(random() * max);
    for (let round = 0; round < 6; round++) {
      const victim = pick(4);
      scene.at(4).health.report("pool", { ...FULL, subject: `pool:${round}` });
      await scene.pass(pick(12));
      scene.at(victim).isDown = true;
      scene.blocked = [pick(4), pick(4)];
      await scene.pass(10 + pick(60));
      scene.start(victim);
    }
    scene.at(4).health.clear("pool");
    scene.blocked = [];
    await scene.pass(400);
    const told = Map.groupBy(scene.batches.flatMap(({ notices }) => notices), ({ problem }) => problem.id);
    assert.equal([...told.keys()].filter((id) => id.startsWith("pool")).length, 6, `seed ${seed}`);
    for (const [id, all] of told) {
      assert.deepEqual([all[0]?.type, all.at(-1)?.type], ["problem", "resolved"], `seed ${seed}, ${id}`);
    }
  }
});

Deno.test("a host's report carries the digest, or none from an earlier version", () => {
  for (
    const report of [
      NO_FAULTS,
      ...[0, -(2 ** 31), 2 ** 31 - 1].map((problems) => ({ ...NO_FAULTS, problems })),
    ]
  ) {
    const writer = new ByteWriter(64);
    writeReport(writer, report);
    assert.deepEqual(readReport(new ByteReader(writer.finish() ?? assert.fail())), report);
    assert.deepEqual(HostReportSchema.parse(report), report);
  }
});

Deno.test("a changed filter applies without a restart, and repeats nothing", async () => {
  const scene = new Scene(1, { except: ["pool_full"] });
  scene.at(0).health.report("pool", FULL);
  assert.deepEqual(await scene.pass(40), []);
  Object.assign(scene.filter, { except: [] });
  assert.deepEqual(await scene.pass(40), ["problem pool_full"]);
  Object.assign(scene.filter, { severity: "info" });
  assert.deepEqual(await scene.pass(40), []);
});

Deno.test("a job's problems are found on any host, also among those that are only counted", async () => {
  const scene = new Scene(2);
  const late = (vm: number, job: string): Fault => ({
    code: "backup_late",
    subject: `vm:${vm}`,
    objects: [`backup-jobs/${job}`],
    reason: job,
  });
  const faults = [
    late(0, "hourly"),
    ...Array.from({ length: NAMED_MAX + 10 }, (_, vm) => late(vm, "daily")),
    late(9_999, "weekly"),
  ];
  new GapReports(scene.at(1).health).replace(
    "backup_late",
    new Map(faults.map((fault, at) => [`${at}`, fault])),
  );
  await scene.pass(4);
  const { problems } = scene.at(0).list.snapshot();
  assert.deepEqual(
    ["hourly", "daily", "weekly", "monthly"].map((job) =>
      problemsText(problemsOfObject(problems, `backup-jobs/${job}`))
    ),
    ["Backup is overdue", `Backup is overdue (${NAMED_MAX})`, "Backup is overdue", "none reported"],
  );
  assert.equal(problemsText(problemsOfObject(undefined, "backup-jobs/daily")), "unknown");
});
