// SPDX-License-Identifier: GPL-2.0-or-later
/** When a mute holds: until its time is up, or its problem gets worse. */
import { bySeverity } from "../../../model/problem_codes.ts";
import type { ClusterProblem } from "../../../wire/problem_list.ts";
import type { Mute } from "../schema/mutes.ts";

type Muted = Mute["problems"][number];

/** What a mute records of a problem. */
export function mutedState({ id, severity, causes }: ClusterProblem): Muted {
  return { id, severity, ...causes && { causes: causes.map(({ id, severity }) => ({ id, severity })) } };
}

/** Marks the problems for which a mute holds. */
export function withMutes(
  problems: readonly ClusterProblem[],
  mutes: readonly Mute[],
  now: number,
): readonly ClusterProblem[] {
  const byProblem = new Map(
    mutes.flatMap((mute) => mute.problems.map((was) => [was.id, { mute, was }] as const)),
  );
  if (byProblem.size === 0) return problems;
  return problems.map((problem) => {
    const found = byProblem.get(problem.id);
    if (!found || now >= found.mute.until || hasWorsened(problem, found.was)) return problem;
    const { until, by, note } = found.mute;
    return { ...problem, muted: { until, by, note } };
  });
}

/** The problems whose mutes have ended for good. A problem that comes and goes stays muted. */
export function endedMutes(
  mutes: readonly Mute[],
  problems: readonly ClusterProblem[],
  now: number,
): Set<string> {
  const open = new Map(problems.map((problem) => [problem.id, problem]));
  const isWorse = (was: Muted): boolean => {
    const problem = open.get(was.id);
    return problem !== undefined && hasWorsened(problem, was);
  };
  return new Set(
    mutes.flatMap(({ until, problems }) =>
      problems.filter((was) => now >= until || isWorse(was)).map(({ id }) => id)
    ),
  );
}

export function withoutProblems(mutes: readonly Mute[], ids: ReadonlySet<string>): Mute[] {
  return mutes.map((mute) => ({ ...mute, problems: mute.problems.filter(({ id }) => !ids.has(id)) }))
    .filter(({ problems }) => problems.length > 0);
}

/** A new cause is worse too. Otherwise a mute would hide it. */
function hasWorsened(problem: ClusterProblem, was: Muted): boolean {
  if (bySeverity(problem, was) < 0) return true;
  if (was.causes === undefined) return false;
  const before = new Map(was.causes.map((cause) => [cause.id, cause]));
  return (problem.causes ?? []).some((cause) => {
    const known = before.get(cause.id);
    return known === undefined || bySeverity(cause, known) < 0;
  });
}
