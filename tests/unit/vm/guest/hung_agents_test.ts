// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { AgentTurns } from "../../../../lib/libvirt/calls/agent_turns.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { Semaphore } from "../../../../lib/std/semaphore.ts";
import { GuestSurvey } from "../../../../lib/vm/guest/survey.ts";

const TIMING = { freshMs: () => 60, graceMs: 120, retryMs: 60, log: silentLogger };

Deno.test("a freeze overtakes the queries of its guest that wait behind another guest's agent", async () => {
  const turns = new AgentTurns();
  const lane = new Semaphore(1);
  const { signal } = new AbortController();
  const hang = Promise.withResolvers<void>();
  const calls: string[] = [];
  const query = (vm: string) =>
    turns.query(vm, (displaced, begin) =>
      lane.run(() => {
        begin();
        calls.push(`query ${vm}`);
        return hang.promise;
      }, displaced), signal);
  const freeze = (vm: string) => turns.task(vm, () => Promise.resolve(calls.push(`freeze ${vm}`)), signal);
  const queries = ["hung", "web", "web"].map(query);
  await delay(0);
  const late = freeze("hung");
  await freeze("web");
  assert.deepEqual(calls.splice(0), ["query hung", "freeze web"]);
  hang.resolve();
  await Promise.all([...queries, late]);
  assert.deepEqual(calls.sort(), ["freeze hung", "query web", "query web"]);
});

Deno.test("hung guests take one place together, and the others stay current", async () => {
  let now = 0;
  const hang = Promise.withResolvers<number>();
  const asked: string[] = [];
  const isSlow = (vm: string) => vm !== "web";
  const ask = (vm: string) => {
    asked.push(vm);
    return isSlow(vm) ? hang.promise : Promise.resolve(now);
  };
  const survey = new GuestSurvey({ ...TIMING, ask, isSlow, clock: () => now });
  const rounds = [];
  for (now of [0, 30, 60]) {
    rounds.push(survey.refresh(["a", "b", "c", "web"]));
    await delay(0);
  }
  assert.equal(survey.answerOf("web"), 60);
  await survey.refresh(["web"]);
  hang.resolve(1);
  await Promise.all(rounds);
  assert.deepEqual([asked, survey.answerOf("a")], [["a", "web", "web"], undefined]);
});

Deno.test("many agents that begin to hang at once cost no other guest its answer", async () => {
  let now = 0;
  const hung = Array.from({ length: 300 }, (_, at) => `hung${at}`);
  const slow = new Set<string>();
  const retries = Promise.withResolvers<void>();
  const seen = new Set<string | undefined>();
  const ask = async (vm: string): Promise<string | undefined> => {
    if (now === 0) return "old";
    if (vm === "web") return "new";
    if (slow.has(vm)) return await retries.promise.then(() => vm === "busy" ? "late" : undefined);
    now++;
    slow.add(vm);
    seen.add(survey.answerOf("web"));
  };
  const survey = new GuestSurvey({ ...TIMING, ask, isSlow: (vm) => slow.has(vm), clock: () => now });
  const vms = [...hung, "busy", "web"];
  await survey.refresh(vms);
  now = 60;
  const round = survey.refresh(vms);
  for (const vm of hung.slice(-10)) slow.add(vm); // as another survey finds, while they wait
  await delay(0);
  assert.deepEqual([[...seen], survey.answerOf("web")], [["old"], "new"]);
  retries.resolve();
  await round;
  assert.deepEqual([survey.answerOf("busy"), survey.answerOf("hung0")], ["late", undefined]);
});

Deno.test("a guest that is paused before its second chance stays due", async () => {
  let isSlow = false;
  let isPaused = false;
  const ask = (): Promise<string | undefined> => {
    if (isSlow) return Promise.resolve("late");
    isSlow = isPaused = true;
    return Promise.resolve(undefined);
  };
  const survey = new GuestSurvey({
    ...TIMING,
    ask,
    isSlow: () => isSlow,
    canAnswer: () => !isPaused,
    clock: () => 0,
  });
  await survey.refresh(["web"]);
  isPaused = false;
  await survey.refresh(["web"]);
  assert.equal(survey.answerOf("web"), "late");
});

Deno.test("an answer outlasts a refusal, but not for long", async () => {
  let now = 0;
  const ask = () => now === 0 ? Promise.resolve("full") : Promise.reject(new VirtxError("refused", "frozen"));
  const survey = new GuestSurvey({ ...TIMING, ask, clock: () => now });
  const answers = [];
  for (now of [0, 60, 180]) {
    await survey.refresh(["web"]);
    answers.push(survey.answerOf("web"));
  }
  assert.deepEqual(answers, ["full", "full", undefined]);
});

Deno.test("a survey keeps a copy of an answer, which holds on to no XML", async () => {
  const paths = new Map([["vda", "/vms/ds/web/disk0.qcow2"]]);
  const survey = new GuestSurvey({ ...TIMING, ask: () => Promise.resolve({ paths }), clock: () => 0 });
  await survey.refresh(["web"]);
  assert.deepEqual(survey.answerOf("web"), { paths });
  assert.notEqual(survey.answerOf("web")?.paths, paths);
});
