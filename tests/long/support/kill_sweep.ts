// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { until } from "../../../scripts/lab/until.ts";
import { print } from "../../../scripts/progress.ts";
import type { LabDaemon } from "../../lab/support/lab_daemon.ts";
import type { Victim } from "../../lab/support/victim.ts";
import { SEED } from "../../support/drawn_seed.ts";

/** How long a daemon that is ready may still take to tidy up. */
const SETTLE_MS = 60_000;

/** A change at whose steps the daemon is killed. */
export interface SweptChange {
  /** Brings the host to the state before the change, from that after it or after the change before. */
  prepare(daemon: LabDaemon): Promise<unknown>;
  act(daemon: LabDaemon): Promise<unknown>;
  /** All that the change may touch or leave behind, as plain data. */
  state(daemon: LabDaemon): Promise<unknown>;
  /**
   * For a change that may stop half-way: what a user does to finish it. Without this it is all or nothing.
   */
  finish?(daemon: LabDaemon): Promise<unknown>;
}

/**
 * Kills the daemon at each fault point that a change passes, whatever its name, so that new ones are covered
 * too. After each restart the state has to be that before the change, or that after an undisturbed one.
 * Points are counted, and work in the background passes some as well. So on a busy machine a run may hit one
 * point twice and miss another; it prints those that it has hit.
 * @param stride kills only at every so many points, from one that the seed chooses
 */
export async function sweep(victim: Victim, change: SweptChange, stride: number = 1): Promise<void> {
  await change.prepare(victim.daemon);
  const before = await change.state(victim.daemon);
  await change.act(victim.daemon);
  const after = await change.state(victim.daemon);
  assert.notDeepEqual(after, before);

  const course: string[] = [];
  let step = 1 + SEED % stride;
  for (let isDone = true;;) {
    if (isDone) await change.prepare(victim.daemon);
    const point = await victim.killAtStep(step, change.act);
    await victim.start();
    if (point !== undefined) await change.finish?.(victim.daemon);
    const allowed = point === undefined || change.finish ? [after] : [after, before];
    let found: unknown;
    const settled = async () => {
      found = await change.state(victim.daemon);
      return allowed.find((state) => isDeepStrictEqual(state, found));
    };
    isDone = after === await until("the state before or after the change", settled, SETTLE_MS, 1_000).catch(
      (error) => assert.fail(`${error}\n${JSON.stringify({ course, point, found, before, after }, null, 1)}`),
    );
    if (point !== undefined) {
      course.push(isDone ? point : `(${point})`);
      step += stride;
    } else if (course.length > 0 || step === 1) break;
    else step = 1; // the change has fewer points than the stride
  }
  assert.ok(course.length > 0, "the change has no fault point");
  print(`Killed at ${course.length} steps; those in brackets were undone: ${course.join(" ")}\n`);
}
