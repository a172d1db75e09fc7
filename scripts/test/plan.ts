// SPDX-License-Identifier: GPL-2.0-or-later
import { testsOfChange } from "./changed.ts";
import type { Dependencies } from "./dependencies.ts";
import { durationOf, type Durations, entryName } from "./durations.ts";
import type { Options, Selection } from "./options.ts";
import { BUILD, checkStep, type Loads, type Part, stepsFor, testParts, typesStep } from "./parts.ts";
import { expectedSeconds } from "./schedule.ts";
import { type SourceTree, testFiles } from "./source_tree.ts";
import { durationsOn, onStack, runsOn, surveyStep } from "./stack_tests.ts";
import { isInTier } from "./tiers.ts";

/** What is known before a run. */
export interface Facts {
  readonly tree: SourceTree;
  readonly durations: Durations;
  readonly dependencies: Dependencies;
  /** The files that differ from main, for `--changed`. */
  readonly changed: readonly string[];
}

/** The parts of a run: its steps, and then its tests. */
export function planRun(options: Options, facts: Facts): readonly Part[] {
  const { durations } = facts;
  const tests = options.selections.flatMap((selection) => partsOf(selection, options, facts));
  const files = [...new Set(tests.flatMap((part) => part.files))].sort();
  return [
    ...stepsFor(tests, durations).filter(({ name }) => options.build || name !== BUILD),
    ...options.selections.flatMap(({ stack }) => stack === undefined ? [] : [surveyStep(stack, durations)]),
    ...checksFor(options, files, facts),
    ...tests,
  ];
}

function partsOf({ paths, stack }: Selection, options: Options, facts: Facts): readonly Part[] {
  const { tree, durations, dependencies, changed } = facts;
  const { tier } = options;
  const named = testFiles(paths, tree)
    .filter((file) => tier === undefined || isInTier(file, tier, durations));
  const files = options.changed ? testsOfChange(named, changed, dependencies) : named;
  const loads: Loads = (file, module) => dependencies.loads(file, module);
  if (stack === undefined) return testParts(files, durations, loads);
  const possible = files.filter((file) => runsOn(file, stack));
  return testParts(possible, durationsOn(stack, possible, durations), loads).map((part) =>
    onStack(part, stack)
  );
}

/** A whole suite of CI gets the whole check, once. A selection gets a check of its types. */
function checksFor(options: Options, files: readonly string[], facts: Facts): readonly Part[] {
  // These follow the default tier, which has it.
  if (options.tier === "rest" || options.tier === "release") return [];
  // A change can break types in files that import it only indirectly.
  if (options.changed) return facts.changed.length > 0 ? [typesStep([], facts.durations)] : [];
  const paths = options.selections.flatMap((selection) => selection.paths);
  if (paths.some((path) => /^tests\/(unit|lab)$/.test(path))) return [checkStep(facts.durations)];
  return files.length > 0 ? [typesStep(files, facts.durations)] : [];
}

/** The test files of these parts that have no measured time, by the names of their entries. */
export function unmeasured(parts: readonly Part[], durations: Durations): readonly string[] {
  return parts.flatMap(({ files, stack }) => files.map((file) => entryName(file, stack)))
    .filter((name) => durationOf(name, durations).estimated);
}

export function describePlan(parts: readonly Part[], durations: Durations, cores: number): string {
  const count = parts.flatMap(({ files }) => files).length;
  const guessed = unmeasured(parts, durations).length;
  return `${count} test files. Expected time on ${cores} idle cores: ${
    minutes(expectedSeconds(parts, cores))
  }` +
    (guessed > 0 ? ` (${guessed} files have only an estimate).` : ".");
}

export function minutes(seconds: number): string {
  return seconds < 90 ? `${Math.round(seconds)} s` : `${Math.round(seconds / 60)} min`;
}
