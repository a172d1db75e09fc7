// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CONVERTING, type Job, JOBS } from "./jobs.ts";
import { type Kind, KINDS } from "./kinds.ts";
import { refusalOf } from "./refusals.ts";
import type { Site } from "./site.ts";
import { Refused, type Subject } from "./subject.ts";

export const ALL_JOBS = Object.keys(JOBS) as Job[];

/** A cell works, or is refused as the table says. Either way, the VM then has exactly what it must. */
export async function runCell(vm: Subject, job: Job, kind?: Kind): Promise<void> {
  const refusal = refusalOf(job, kind, vm.isRunning);
  if (refusal === undefined) await JOBS[job](vm);
  else {
    await assert.rejects(
      JOBS[job](vm),
      (error) => error instanceof Refused && refusal.message.test(error.message),
    );
  }
  await vm.verify();
  await vm.write();
  for (const invariant of vm.invariants) await invariant();
}

export async function revertAll(vm: Subject): Promise<void> {
  for (const name of vm.snapshots.keys()) await vm.revert(name);
}

/** The jobs that a kind of VM gets, and whether it runs meanwhile. */
export interface Column {
  readonly kind: Kind;
  readonly jobs: readonly Job[];
  readonly states: readonly boolean[];
}

/** VIRTX_TEST_CELLS is a pattern that selects cells by their names. */
export async function runColumn(
  t: Deno.TestContext,
  site: Site,
  { kind, jobs, states }: Column,
): Promise<void> {
  const selected = new RegExp(Deno.env.get("VIRTX_TEST_CELLS") ?? "");
  for (const isRunning of states) {
    let vm: Subject | undefined;
    for (const job of jobs) {
      const name = `${kind}, ${isRunning ? "running" : "stopped"}: ${job}`;
      if (!selected.test(name)) continue;
      const isOk = await t.step(name, async () => {
        vm ??= await KINDS[kind](site, isRunning);
        await runCell(vm, job, kind);
        await revertAll(vm);
      });
      if (isOk && !CONVERTING.includes(job)) continue;
      await vm?.remove().catch((error) => isOk && Promise.reject(error));
      vm = undefined;
    }
    await vm?.remove();
  }
}
