// SPDX-License-Identifier: GPL-2.0-or-later
/** What a target gets as time passes: reminders, the weekly summary and heartbeats. Mutes hold some back. */
import assert from "node:assert/strict";
import type { Fault } from "../../../../lib/diagnostics/health.ts";
import { endedMutes, mutedState } from "../../../../lib/features/notifications/model/mutes.ts";
import { summaryOf } from "../../../../lib/features/notifications/server/message.ts";
import { Scene } from "../../../support/problem_scene.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MAIL = { url: "smtp://mail", remind: 86_400 };
const full = (pool: string): Fault => ({ code: "pool_full", subject: `pool:${pool}`, reason: "full" });

/** The subjects of the mails that follow a jump of the clock. */
async function after(scene: Scene, ms: number): Promise<string[]> {
  const before = scene.batches.length;
  scene.now += ms;
  await scene.pass(160);
  return scene.batches.slice(before).map((batch) => summaryOf(batch).replace("[virtx] ", ""));
}

function muteAll(scene: Scene, ms: number): void {
  const problems = scene.at(0).list.snapshot().problems.map(mutedState);
  scene.mutes = [{ until: scene.now + ms, by: "ann", note: "", problems }];
}

Deno.test("reminders repeat the open critical problems in one mail a day, once per cluster", async () => {
  const scene = new Scene(3, MAIL);
  const { health } = scene.at(2);
  health.report("a", full("/a"));
  health.report("slow", { code: "pool_slow", subject: "pool:/c", reason: "" });
  assert.equal((await after(scene, 0)).length, 1);
  assert.deepEqual(await after(scene, 5 * HOUR_MS), []);
  health.report("b", { code: "disk_missing", reason: "" });
  assert.deepEqual(await after(scene, 0), ["CRITICAL disk_missing: host virt2"]);
  assert.deepEqual(await after(scene, 18 * HOUR_MS), []);
  assert.deepEqual(await after(scene, HOUR_MS), ["REMINDER CRITICAL pool_full: pool /a and 1 more"]);
  scene.start(0);
  assert.deepEqual(await after(scene, 23 * HOUR_MS), []);
  health.clear("b");
  assert.deepEqual(await after(scene, 0), ["RESOLVED disk_missing: host virt2"]);
  assert.deepEqual(await after(scene, HOUR_MS), ["REMINDER CRITICAL pool_full: pool /a"]);
});

Deno.test("reminders do not pile up while the receiver is down", async () => {
  const scene = new Scene(1, MAIL);
  scene.at(0).health.report("a", full("/a"));
  await after(scene, 0);
  scene.blocked = [0];
  for (let day = 0; day < 3; day++) await after(scene, DAY_MS);
  scene.blocked = [];
  scene.now += 1;
  await scene.pass(140);
  assert.equal(scene.batches[1]?.notices.length, 1);
});

Deno.test("a target of version 0.6 gets neither reminders nor summaries", async () => {
  const scene = new Scene(1, { url: "smtp://mail" });
  scene.at(0).health.report("a", full("/a"));
  await after(scene, 0);
  assert.deepEqual([await after(scene, 8 * DAY_MS), scene.summaries], [[], []]);
});

Deno.test("a mute holds back reminders until it expires, but not the end", async () => {
  const scene = new Scene(1, MAIL);
  scene.at(0).health.report("a", full("/a"));
  await after(scene, 0);
  muteAll(scene, 3 * DAY_MS);
  assert.deepEqual(await after(scene, 2 * DAY_MS), []);
  assert.deepEqual(await after(scene, DAY_MS), ["REMINDER CRITICAL pool_full: pool /a"]);
  muteAll(scene, DAY_MS);
  scene.at(0).health.clear("a");
  assert.deepEqual(await after(scene, 0), ["RESOLVED pool_full: pool /a"]);
  scene.at(0).health.report("a", full("/a"));
  assert.deepEqual(await after(scene, 0), []);
  assert.deepEqual(await after(scene, DAY_MS), ["CRITICAL pool_full: pool /a"]);
});

for (
  const [what, key, severity] of [
    ["a higher severity", "a", "critical"],
    ["a new cause", "b", "warning"],
  ] as const
) {
  Deno.test(`a mute ends with ${what}`, async () => {
    const scene = new Scene(1, MAIL);
    const ended = () => endedMutes(scene.mutes, scene.at(0).list.snapshot().problems, scene.now).size;
    scene.at(0).health.report("a", { ...full("/a"), severity: "warning" });
    await after(scene, 0);
    muteAll(scene, DAY_MS);
    assert.equal(ended(), 0);
    scene.at(0).health.report(key, { ...full("/a"), severity });
    assert.deepEqual(await after(scene, 0), [`${severity.toUpperCase()} pool_full: pool /a`]);
    assert.deepEqual([scene.at(0).list.snapshot().problems[0]?.muted, ended()], [undefined, 1]);
  });
}

Deno.test("an expiring token is mailed although it is advice, unless the filter says otherwise", async () => {
  for (
    const [filter, count] of [
      [MAIL, 1],
      [{}, 0],
      [{ ...MAIL, severity: "critical" }, 0],
      [{
        ...MAIL,
        except: ["token_*"],
      }, 0],
    ] as const
  ) {
    const scene = new Scene(1, filter);
    scene.at(0).health.report("token", { code: "token_expiring", reason: "" });
    scene.at(0).health.report("kvm", { code: "kvm_unavailable", reason: "" });
    assert.deepEqual(
      await scene.pass(30),
      Array(count).fill("problem token_expiring"),
      JSON.stringify(filter),
    );
  }
});

Deno.test("the summary is sent once each Monday at 08:00, by whichever sender can", async () => {
  const monday = new Date(2027, 0, 4, 8).getTime();
  const scene = new Scene(3, { ...MAIL, summary: true, created: monday - 3 * DAY_MS });
  const sentAt = async (time: number) => {
    await after(scene, time - scene.now);
    return scene.summaries.splice(0);
  };
  assert.deepEqual(await sentAt(monday - 600_000), []);
  assert.deepEqual(await sentAt(monday), [0]);
  scene.start(0);
  assert.deepEqual(await sentAt(monday + 600_000), []);
  scene.at(0).isDown = true;
  assert.deepEqual(await sentAt(monday + 6 * DAY_MS), []);
  // All hosts were off on Monday.
  scene.start(0);
  scene.blocked = [0];
  assert.deepEqual(await sentAt(monday + 9 * DAY_MS), []);
  assert.deepEqual(await sentAt(scene.now + HOUR_MS / 2), [1]);
  assert.deepEqual(await sentAt(scene.now + 2 * HOUR_MS), []);
  assert.deepEqual(await scene.listed(0), []);
});

Deno.test("a heartbeat gets no notifications, and its calls end when no host can notify", async () => {
  const scene = new Scene(4, MAIL);
  scene.otherTargets = [{ id: "beat", name: "beat", heartbeat: 60 }];
  const callers = async () => {
    await scene.pass(200);
    scene.heartbeats.length = 0;
    await scene.pass(60);
    return scene.heartbeats.toSorted();
  };
  assert.deepEqual(await callers(), [0, 1, 2]);
  scene.blocked = [0, 1, 2];
  scene.at(3).health.report("a", full("/a"));
  assert.deepEqual([await callers(), scene.batches], [[], []]);
  scene.blocked = [];
  assert.deepEqual(await callers(), [0, 1, 2]);
});

Deno.test("a heartbeat goes on while another target can report the failing one", async () => {
  const scene = new Scene(1, MAIL);
  scene.otherTargets = [{ id: "beat", heartbeat: 60 }, { id: "chat", name: "chat" }];
  scene.blocked = [0];
  scene.at(0).health.report("a", full("/a"));
  assert.deepEqual(await scene.pass(240), ["problem pool_full", "problem notification_failing"]);
  assert.equal(scene.heartbeats.length, 4);
});

Deno.test("a refused recipient is a problem until the recipients change, or a test reaches them all", async () => {
  const repairs = [
    (scene: Scene) => scene.at(0).notifier.noteRepair("t"),
    (scene: Scene) => Object.assign(scene.filter, { to: ["ops@example.org"] }),
  ];
  for (const repair of repairs) {
    const scene = new Scene(1, { ...MAIL, to: ["ops@example.org", "typo@example.org"] });
    scene.refusal = "the mail server refused typo@example.org";
    scene.at(0).health.report("a", full("/a"));
    await scene.pass(60);
    assert.deepEqual(await scene.listed(0), ["pool_full 0", "notification_failing 0"]);
    repair(scene);
    await scene.pass(4);
    assert.deepEqual(await scene.listed(0), ["pool_full 0"]);
  }
});
