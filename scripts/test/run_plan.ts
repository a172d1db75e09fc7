// SPDX-License-Identifier: GPL-2.0-or-later
import { print, seconds } from "../progress.ts";
import { LoadMeter } from "./load.ts";
import { afterRetry, NOTHING_RUN, type Outcome, sum } from "./outcome.ts";
import { Pace } from "./pace.ts";
import type { Part } from "./parts.ts";
import type { PassRecorder } from "./pass_recorder.ts";
import { minutes } from "./plan.ts";
import { runPool } from "./pool.ts";
import type { Recorder } from "./recorder.ts";
import type { Invocation } from "./repeat.ts";
import { runPart } from "./run_part.ts";
import { outcomeOf } from "./verdict.ts";

/** If more parts than this time out, the reason is not a busy machine, and none is run again. */
const RETRIES_MAX = 3;

export interface RunContext {
  readonly invocation: Invocation;
  readonly recorder: Recorder | undefined;
  readonly passRecorder?: PassRecorder;
  /** Gets each note that a step has printed. */
  readonly onNote?: (note: string, part: Part) => void;
  /** Ends the parts that run, and starts no others. */
  readonly signal?: AbortSignal;
  /** Gives the time after which a part counts as hung, if there is one. */
  readonly limitSecondsOf?: ((part: Part) => number | undefined) | undefined;
}

/**
 * Runs the parts and reports each as it ends. A part in which something only took too long is run once more,
 * alone, and is reported as flaky if it then passes. A wrong answer is never asked for again.
 * @throws the signal's reason, once all parts have ended
 */
export async function runPlan(parts: readonly Part[], context: RunContext): Promise<Outcome> {
  const { signal } = context;
  const began = performance.now();
  const tests = parts.filter(({ command }) => !command);
  // Tests that never run side by side show their output as it comes.
  const isSerial = tests.length === 1 || tests.every(({ exclusive }) => exclusive === "alone");
  const outcomes = new Map<Part, Outcome>();

  const attempt = async (part: Part): Promise<Outcome> => {
    const started = performance.now();
    const isPrinted = isSerial && !part.command;
    const run = await runPart(part, { isPrinted, signal, limitSeconds: context.limitSecondsOf?.(part) });
    if (signal?.aborted) return NOTHING_RUN;
    const outcome = outcomeOf(part, run, context.invocation);
    outcomes.set(part, outcome);
    const now = performance.now();
    const position = `${clock(now - began)} ${`${outcomes.size}/${parts.length}`.padStart(7)}`;
    const cpu = run.usage.cpu === undefined ? "" : `, CPU ${seconds(run.usage.cpu * 1000)}`;
    print(`${position}  ${part.name.padEnd(44)} ${result(part, outcome)}, ${seconds(now - started)}${cpu}\n`);
    if (outcome.failed === 0) {
      // The build says which form it made, and why.
      for (const note of part.command && run.output.match(/^ *(NOTE|WARNING): .*/gm) || []) {
        print(`${note}\n`);
        context.onNote?.(note, part);
      }
      await context.recorder?.add(part, run);
    } else {
      print(
        `${isPrinted ? "" : `\n${outcome.failures.join("\n")}`}\nTo repeat: ${outcome.repeat?.join()}\n\n`,
      );
    }
    return outcome;
  };

  const meter = new LoadMeter();
  const pace = new Pace(parts, navigator.hardwareConcurrency);
  const blocked = await runPool(parts, () => meter.sample(), async (part) => {
    const outcome = signal?.aborted ? NOTHING_RUN : await attempt(part);
    if (signal?.aborted) return false;
    await context.passRecorder?.add(part, outcome);
    const revised = pace.revise([...outcomes.keys()], (performance.now() - began) / 1000);
    if (revised !== undefined) print(`At this pace, the run takes ${minutes(revised)} in all.\n`);
    return outcome.failed === 0;
  });
  signal?.throwIfAborted();
  const late = [...outcomes].filter(([, { onlyWaited }]) => onlyWaited);
  if (!isSerial && late.length > 0 && late.length <= RETRIES_MAX) {
    print("\nSomething took too long. Once more, with the machine to itself:\n");
    for (const [part, first] of late) {
      outcomes.set(part, afterRetry(part.name, first, await attempt(part)));
      signal?.throwIfAborted();
    }
  }
  const skipped = blocked.length > 0 ? [`${blocked.length} parts, which need a step that failed`] : [];
  return [...outcomes.values(), { ...NOTHING_RUN, skipped }].reduce(sum);
}

function result(part: Part, { passed, failed }: Outcome): string {
  if (part.command) return failed === 0 ? "ok" : "failed";
  return `${passed} passed, ${failed} failed`;
}

/** Minutes and seconds, such as ` 12:05`. */
function clock(milliseconds: number): string {
  const whole = Math.round(milliseconds / 1000);
  return `${String(Math.floor(whole / 60)).padStart(3)}:${String(whole % 60).padStart(2, "0")}`;
}
