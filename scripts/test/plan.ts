// SPDX-License-Identifier: GPL-2.0-or-later
import type { Stack } from "../stack/stacks.ts";
import { testsOfChange } from "./changed.ts";
import type { Dependencies } from "./dependencies.ts";
import type { Durations } from "./durations.ts";
import type { Options } from "./options.ts";
import { BUILD, checkStep, type Loads, type Part, stepsFor, testParts, typesStep } from "./parts.ts";
import { quickDurations, WALK_LENGTH } from "./rotation.ts";
import { expectedSeconds } from "./schedule.ts";
import { SHARD_CORES, SHARD_LIMIT_SECONDS, shardSeconds, shardsNeeded, shardsOf } from "./shards.ts";
import { onStack, runsOn, surveyStep } from "./stack_tests.ts";
import { tierOf } from "./tiers.ts";

/** What is known before a run. */
export interface Facts {
  /** The test files in the paths that were asked for. */
  readonly files: readonly string[];
  readonly durations: Durations;
  readonly dependencies: Dependencies;
  /** The files that differ from main, for `--changed`. */
  readonly changed: readonly string[];
  readonly hasPassed: (test: string, stack?: string) => boolean;
  readonly cores: number;
}

/** What a run consists of. */
export interface Plan {
  readonly parts: readonly Part[];
  /** Lines for the user. The last has the expected time. */
  readonly notes: readonly string[];
}

export function planRun(options: Options, facts: Facts): Plan {
  const { dependencies, changed, cores } = facts;
  const { tier } = options;
  const selected = facts.files.filter((file) => tier === undefined || tierOf(file, facts.durations) === tier);
  const durations = options.quick
    ? quickDurations(selected, facts.durations, (file) => dependencies.names(file, WALK_LENGTH))
    : facts.durations;
  const notes: string[] = [];
  if (options.quick) {
    notes.push("--quick runs some of the cases of each heavy file. The next --seed runs others.");
  }
  const loads: Loads = (file, module) => dependencies.loads(file, module);
  let files: readonly string[] = selected;
  // Shards come first: what has changed or passed differs between the machines that run them.
  const all = testParts(files, durations, loads);
  if (options.shard) {
    const shards = shardsOf(all, options.shard.count, durations);
    const times = shards.map((shard) => minutes(shardSeconds(shard, durations)));
    notes.push(`On ${SHARD_CORES} cores, the shards take ${times.join(", ")}.`);
    files = shards[options.shard.index - 1]?.flatMap((part) => part.files) ?? [];
  }
  if (options.shard || shardSeconds(all, durations) > SHARD_LIMIT_SECONDS) notes.push(advice(all, durations));
  if (options.changed) files = testsOfChange(files, changed, dependencies);
  const filesOn = (stack?: Stack) => files.filter((file) => stack === undefined || runsOn(file, stack));
  const partsOn = (stack?: Stack) => {
    const due = filesOn(stack).filter((file) => !options.resume || !facts.hasPassed(file, stack?.name));
    return testParts(due, durations, loads);
  };
  const tests = options.stacks.length === 0
    ? partsOn()
    : options.stacks.flatMap((stack) => partsOn(stack).map((part) => onStack(part, stack)));
  const before = options.stacks.length === 0 ? files.length : options.stacks.flatMap(filesOn).length;
  files = tests.flatMap((part) => part.files);
  if (options.resume) {
    notes.push(
      `${before - files.length} of ${before} files have passed, and nothing they depend on has changed.`,
    );
  }
  const surveys = options.stacks.map((stack) => surveyStep(stack, durations));
  const steps = stepsFor(tests, durations).filter(({ name }) => options.build || name !== BUILD);
  const parts = [...steps, ...surveys, ...checksFor(options, [...new Set(files)].sort(), facts), ...tests];
  const guessed = files.filter((file) => durations.get(file)?.estimated ?? !durations.has(file)).length;
  notes.push(
    `${files.length} test files. Expected time on ${cores} idle cores: ${
      minutes(expectedSeconds(parts, cores))
    }` +
      (guessed > 0 ? ` (${guessed} files have only an estimate).` : "."),
  );
  return { parts, notes };
}

/** A whole suite gets the whole check, once. A selection gets a check of its types. */
function checksFor(options: Options, files: readonly string[], facts: Facts): readonly Part[] {
  if (options.tier === "rest" || options.quick) return []; // they follow the default tier, which has it
  const isSuite = options.paths.some((path) =>
    /^tests\/(?!(arm64|kvm|modular|san|selinux|soak|stock|zfs)$)[^/]+$/.test(path)
  );
  if (isSuite && !options.changed) {
    return (options.shard?.index ?? 1) === 1 ? [checkStep(facts.durations)] : [];
  }
  // A change can break types in files that import it only indirectly.
  if (options.changed) return facts.changed.length > 0 ? [typesStep([], facts.durations)] : [];
  return files.length > 0 ? [typesStep(files, facts.durations)] : [];
}

function advice(parts: readonly Part[], durations: Durations): string {
  const count = shardsNeeded(parts, durations);
  const limit = minutes(SHARD_LIMIT_SECONDS);
  return count === undefined
    ? `One file alone takes more than ${limit}.`
    : `With --shard i/${count}, each shard takes at most ${limit} on ${SHARD_CORES} cores.`;
}

export function minutes(seconds: number): string {
  return seconds < 90 ? `${Math.round(seconds)} s` : `${Math.round(seconds / 60)} min`;
}
