// SPDX-License-Identifier: GPL-2.0-or-later
/** How long each tier may take. A unit test holds the recorded durations against this. */
import type { Part } from "./parts.ts";
import { minutes } from "./plan.ts";
import type { Tier } from "./tiers.ts";

export const BUDGET_CORES = 2;

export const BUDGET_MINUTES = { readme: 15, ci: 60, release: 120 } as const;

const BUDGETS: Readonly<Record<Tier, string>> = {
  default: `${BUDGET_MINUTES.readme} min`,
  rest: `${BUDGET_MINUTES.ci} min together with the README's command`,
  release: `${BUDGET_MINUTES.release} min`,
};

export function describeElapsed(tier: Tier | undefined, seconds: number): string {
  const budget = tier === undefined ? "" : ` The budget on ${BUDGET_CORES} cores is ${BUDGETS[tier]}.`;
  return `The run took ${minutes(seconds)}.${budget}`;
}

/**
 * The time after which a part of a tier counts as hung. Without a limit, one hung test takes the whole budget
 * and reports nothing. A step has none, since it may download.
 */
export function hangLimitSeconds({ command, duration }: Part): number | undefined {
  return command ? undefined : 300 + 5 * duration.wall;
}
