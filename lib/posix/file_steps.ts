// SPDX-License-Identifier: GPL-2.0-or-later
import { type FaultHook, noFault } from "../std/fault.ts";
import type { Files, FileStep, StepResults } from "./files.ts";
import { toError, toFailure } from "./files_port.ts";

/**
 * After this long, no further step of a request begins. The rest needs a new request, so slow storage keeps
 * answering and is not taken for hung, and nothing continues unchecked after an outage.
 */
const SLICE_MS = 100;

/** How far {@link trySteps} got. */
export interface StepsOutcome {
  /** The results of the calls that succeeded. */
  readonly results: readonly unknown[];
  /** `at` is the name of the call or fault point that failed. */
  readonly failure?: { readonly at: string; readonly error: unknown };
}

/**
 * Makes calls in order until one fails, usually in one request. See {@link Files.sequence} for which calls
 * may be combined. Never rejects.
 * @param steps a string is a fault point. With a hook, each call is a request, so that it can halt between
 */
export async function trySteps(
  files: Files,
  directory: string,
  steps: readonly (FileStep | string)[],
  fault: FaultHook,
): Promise<StepsOutcome> {
  const left = steps.filter((step) => fault !== noFault || isCall(step));
  const results: unknown[] = [];
  for (let next = left[0]; next !== undefined; next = left[0]) {
    try {
      if (!isCall(next)) {
        await fault(next);
        left.shift();
        continue;
      }
      const done = await files.sequence(directory, fault === noFault ? left.filter(isCall) : [next]);
      results.push(...done.results);
      left.splice(0, done.results.length);
      if (done.failure) throw toError(done.failure);
    } catch (error) {
      const [failed = ""] = left;
      return { results, failure: { at: isCall(failed) ? failed[0] : failed, error } };
    }
  }
  return { results };
}

/** Implements {@link Files.sequence}. */
export async function runSteps(
  steps: readonly FileStep[],
  run: (step: FileStep, isFirst: boolean) => Promise<unknown>,
): Promise<StepResults> {
  const deadline = performance.now() + SLICE_MS;
  const results: unknown[] = [];
  for (const step of steps) {
    try {
      results.push(await run(step, results.length === 0));
    } catch (error) {
      return { results, failure: toFailure(error) };
    }
    if (performance.now() > deadline) break;
  }
  return { results };
}

function isCall(step: FileStep | string): step is FileStep {
  return typeof step !== "string";
}
