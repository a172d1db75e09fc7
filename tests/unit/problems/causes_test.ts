// SPDX-License-Identifier: GPL-2.0-or-later
/** What a receiver gets when a problem has several causes, or many subjects have one. */
import assert from "node:assert/strict";
import type { Fault } from "../../../lib/diagnostics/health.ts";
import { mailText, summaryOf, webhookPayload } from "../../../lib/features/notifications/server/message.ts";
import { Scene } from "../../support/problem_scene.ts";

const MAIL = { url: "smtp://mail" };
const failed = (vm: string, reason: string): Fault => ({
  code: "backup_failed",
  subject: `vm:${vm}`,
  reason,
});

/** The mails that arrive in that time, without their times and footers. */
async function mails(scene: Scene, seconds: number) {
  const before = scene.batches.length;
  await scene.pass(seconds);
  return scene.batches.slice(before).map((batch) =>
    mailText(batch, "").split("\n").filter((line) => !/^( +(Since|Until|Hosts|Remedy)|Sent|$)/.test(line))
  );
}

Deno.test("a failed drill is notified while a failed backup is open, and each has its end", async () => {
  const scene = new Scene(3, MAIL);
  const { health } = scene.at(2);
  health.report("backup db", failed("db", "the pool is full"));
  assert.deepEqual(await mails(scene, 200), [["WARNING backup_failed: vm db", "  Reason: the pool is full"]]);
  health.report("drill db", failed("db", "it did not boot"));
  assert.deepEqual(await mails(scene, 200), [
    ["WARNING backup_failed: vm db", "  Reason: it did not boot", "  Still:  the pool is full"],
  ]);
  health.clear("backup db");
  assert.deepEqual(await mails(scene, 200), [
    ["PARTLY RESOLVED backup_failed: vm db", "  Was:    the pool is full", "  Still:  it did not boot"],
  ]);
  health.clear("drill db");
  assert.deepEqual(await mails(scene, 200), [["RESOLVED backup_failed: vm db", "  Was:    it did not boot"]]);
});

Deno.test("a webhook gets one ID for all causes, and resolved only when the last has ended", async () => {
  const scene = new Scene(1);
  const { health } = scene.at(0);
  const paused = (...vms: string[]): Fault => ({
    code: "vm_io_error",
    reason: vms.join(),
    causes: vms.map((vm) => ({ key: vm, reason: vm })),
  });
  for (const vms of [["a"], ["a", "b"], ["b"], ["c"], []]) {
    if (vms.length > 0) health.report("io", paused(...vms));
    else health.clear("io");
    await scene.pass(60);
  }
  const items = scene.batches.flatMap((batch) => JSON.parse(webhookPayload(batch, "").body).notifications);
  const reasons = (causes: { reason: string }[]) => causes.map(({ reason }) => reason);
  assert.deepEqual(
    items.map(({ type, started, ended }) => `${type} +${reasons(started)} -${reasons(ended)}`),
    [
      "problem +a -",
      "problem +b -",
      "problem + -a",
      "problem +c -",
      "problem + -b",
      "resolved + -c",
    ],
  );
  assert.deepEqual(new Set(items.map(({ problem }) => problem.id)), new Set(["vm_io_error:host:0"]));
  assert.equal(new Set(items.map(({ id }) => id)).size, items.length);
});

Deno.test("a cause neither ends nor repeats while its host restarts", async () => {
  const scene = new Scene(2);
  const report = (cause: string) => scene.at(1).health.report(cause, failed("db", cause));
  ["backup", "drill"].forEach(report);
  assert.deepEqual(await scene.pass(200), ["problem backup_failed"]);
  scene.start(1);
  report("backup");
  assert.deepEqual(await scene.pass(120), []);
  report("drill");
  assert.deepEqual(await scene.pass(300), []);
});

Deno.test("a cause below a target's severity is not sent", async () => {
  const scene = new Scene(1, { severity: "critical" });
  const { health } = scene.at(0);
  health.report("backup", { ...failed("db", ""), severity: "critical" });
  assert.equal((await scene.pass(40)).length, 1);
  health.report("drill", failed("db", ""));
  assert.deepEqual(await scene.pass(40), []);
  health.report("drill", { ...failed("db", ""), severity: "critical" });
  assert.equal((await scene.pass(40)).length, 1);
});

Deno.test("an upgrade repeats nothing that version 0.6 has notified", async () => {
  const scene = new Scene(1);
  scene.at(0).health.report("backup", failed("db", ""));
  await scene.pass(40);
  const without = ["causes", "time"];
  scene.files[0] = JSON.stringify(
    JSON.parse(scene.files[0] ?? "", (key, value) => without.includes(key) ? undefined : value),
  );
  scene.start(0);
  scene.at(0).health.report("backup", failed("db", ""));
  assert.deepEqual(await scene.pass(300), []);
  scene.at(0).health.report("drill", failed("db", ""));
  assert.deepEqual(await scene.pass(40), ["problem backup_failed"]);
});

Deno.test("senders that see causes begin in different steps send each once", async () => {
  for (const late of [0, 1]) {
    const scene = new Scene(2);
    const report = (cause: string) => scene.at(1 - late).health.report(cause, failed("db", cause));
    report("backup");
    await scene.pass(100);
    scene.at(late).isStalled = true;
    report("drill");
    await scene.pass(2);
    report("fold");
    scene.at(late).isStalled = false;
    await scene.pass(300);
    const items = scene.batches.flatMap((batch) => JSON.parse(webhookPayload(batch, "").body).notifications);
    assert.deepEqual(items.flatMap(({ started }) => started.map(({ reason }: Fault) => reason)), [
      "backup",
      "drill",
      "fold",
    ]);
  }
});

Deno.test("26 VMs that fail one after the other are one mail, in which a rare reason stands out", async () => {
  const scene = new Scene(3, MAIL);
  const { health } = scene.at(1);
  for (let n = 1; n <= 26; n++) {
    const reason = n === 20 ? "libvirt has refused it" : `only ${n} MiB are free for web${n}`;
    health.report(`backup web${n}`, failed(`web${n}`, reason));
    if (n % 2 === 0) await scene.pass(2);
  }
  health.report("drill db", failed("db", "it did not boot"));
  const [mail = [], ...others] = await mails(scene, 300);
  assert.deepEqual(others, []);
  assert.deepEqual(mail.toSpliced(1, 1), [
    "WARNING backup_failed: 26 VMs",
    "  Reason: web1 and 24 more: only 1 MiB are free for web1",
    "          web20: libvirt has refused it",
    "WARNING backup_failed: vm db",
    "  Reason: it did not boot",
  ]);
  assert.equal(mail[1]?.match(/web\d+/g)?.length, 26);
  const batch = scene.batches[0] ?? assert.fail();
  assert.equal(summaryOf(batch), "[virtx] WARNING backup_failed: 26 VMs and 1 more");
  assert.equal(JSON.parse(webhookPayload(batch, "").body).notifications.length, 27);
});

Deno.test("1,500 VMs with one cause are one mail, and so is their end", async () => {
  const scene = new Scene(1, MAIL);
  const { health } = scene.at(0);
  const vms = Array.from({ length: 1_500 }, (_, n) => `vm-${n}`);
  for (const vm of vms) health.report(`backup ${vm}`, failed(vm, "full"));
  assert.deepEqual((await mails(scene, 20)).map(([title]) => title), ["WARNING backup_failed: 1500 VMs"]);
  for (const vm of vms) health.clear(`backup ${vm}`);
  assert.deepEqual((await mails(scene, 30)).map(([title]) => title), ["RESOLVED backup_failed: 1500 VMs"]);
});

Deno.test("a mail keeps the order of a problem that has ended and begun again", async () => {
  const scene = new Scene(1, MAIL);
  const { health } = scene.at(0);
  scene.blocked = [0];
  for (const isOpen of [true, false, true]) {
    if (isOpen) health.report("backup", failed("db", "full"));
    else health.clear("backup");
    await scene.pass(20);
  }
  scene.blocked = [];
  const titles = (await mails(scene, 200)).flat().filter((line) => !line.startsWith(" "));
  assert.deepEqual(titles.map((title) => title.split(" ")[0]), ["WARNING", "RESOLVED", "WARNING"]);
});

Deno.test("a boot sends nothing unless it hangs", async () => {
  const scene = new Scene(1);
  const { health } = scene.at(0);
  health.report("libvirt", { code: "libvirt_unavailable", reason: "not yet" });
  health.report("leases", { code: "leases_unavailable", reason: "joining", expectedMs: 600_000 });
  assert.deepEqual(await scene.pass(30), []);
  health.clear("libvirt");
  assert.deepEqual(await scene.pass(500), []);
  assert.equal(scene.at(0).list.snapshot().problems[0]?.severity, "warning");
  assert.deepEqual(await scene.pass(100), ["problem leases_unavailable"]);
  assert.equal(scene.batches[0]?.notices[0]?.problem.severity, "critical");
});

Deno.test("a restart of virtxd sends nothing, but its death does within a minute", async () => {
  const scene = new Scene(2);
  await scene.pass(100);
  for (const [seconds, sent] of [[20, []], [50, ["problem host_unreachable"]]] as const) {
    Object.assign(scene.at(1), { isDown: true, daemonDownSince: scene.now });
    assert.deepEqual(await scene.pass(seconds), sent);
    scene.start(1);
    assert.equal((await scene.pass(100)).length, sent.length);
  }
});

Deno.test("what a host in maintenance lacks is only a warning", async () => {
  const scene = new Scene(2, { severity: "critical" });
  scene.at(1).isInMaintenance = true;
  scene.at(1).health.report("libvirt", { code: "libvirt_unavailable", reason: "upgrading" });
  assert.deepEqual(await scene.pass(200), []);
  scene.at(1).isInMaintenance = false;
  assert.deepEqual(await scene.pass(20), ["problem libvirt_unavailable"]);
});
