// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostStatus } from "../../client/words.ts";
import type { HostCondition } from "../../model/api.gen.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import type { Style } from "../output/colours.ts";
import { instantOrNull } from "../output/human.ts";

/** Green for running, yellow for paused or changing, red for failed. */
export function runstateStyle(runstate: Runstate): Style | undefined {
  switch (runstate) {
    case Runstate.running:
      return "green";
    case Runstate.startup:
    case Runstate.paused:
    case Runstate.migrating:
    case Runstate.terminating:
    case Runstate.pmsuspended:
      return "yellow";
    case Runstate.crashed:
    case Runstate.none:
      return "red";
    default:
      return "dim";
  }
}

export function hostStateStyle({ cstate, conditions }: HostStatus): Style | undefined {
  if (cstate === HostState.active) return conditions.length === 0 ? "green" : "yellow";
  return cstate === HostState.left ? "dim" : "red";
}

/** What does not work on a host, for people; "-" if everything does. */
export function conditionsText(conditions: readonly HostCondition[]): string {
  return conditions.length === 0 ? "-" : conditions.map(({ reason }) => reason).join("; ");
}

/** What does not work on a host, for programs. */
export function conditionRecords(
  conditions: readonly HostCondition[],
): readonly Readonly<Record<string, unknown>>[] {
  return conditions.map(({ part, reason, since }) => ({ part, reason, since: instantOrNull(since) }));
}
