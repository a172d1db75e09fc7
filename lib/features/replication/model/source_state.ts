// SPDX-License-Identifier: GPL-2.0-or-later
/** What a replica knows of its VM at the source, and what the promotion of a whole site makes of that. */
import { OFF } from "../../../model/cluster/desired_state.ts";
import { Runstate } from "../../../model/enums.ts";
import type { GuestEnd } from "../../../model/guest_end.ts";

export const SOURCE_STATES = ["running", "stopped", "deleted"] as const;
export type SourceState = typeof SOURCE_STATES[number];

interface SourceFacts {
  readonly generation: number;
  readonly state: SourceState;
  /** Whether any report of this generation has said `running`. */
  readonly hasRun: boolean;
}

interface ReplicaRecord {
  readonly generation: number;
  readonly source?: SourceFacts | undefined;
}

export function hasGuest(runstate: Runstate = Runstate.none): boolean {
  return ![...OFF, Runstate.none, Runstate.deleted].includes(runstate);
}

/** A failing site often loses its guests before its link, so a guest that has died counts as running. */
export function stateToReport(runstate: Runstate, end: Pick<GuestEnd, "cause"> | undefined): SourceState {
  const hasDied = end !== undefined && end.cause !== "shutdown";
  return runstate === Runstate.poweroff && !hasDied ? "stopped" : "running";
}

/** Undefined until the present source has reported. */
export function sourceFacts({ generation, source }: ReplicaRecord): SourceFacts | undefined {
  return source?.generation === generation ? source : undefined;
}

export function factsAfter(record: ReplicaRecord, state: SourceState): SourceFacts {
  const hasRun = state === "running" || (sourceFacts(record)?.hasRun ?? false);
  return { generation: record.generation, state, hasRun };
}

/** @param hasAnswered whether the source agrees to the promotion, for which its VM had to be stopped */
export function ranAtSource(record: ReplicaRecord, hasAnswered: boolean): boolean {
  const facts = sourceFacts(record);
  return facts === undefined || (hasAnswered ? facts.hasRun : facts.state === "running");
}
