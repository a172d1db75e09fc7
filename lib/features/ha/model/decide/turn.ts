// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaRecord, Incarnation } from "../../../../model/cluster/ha_record.ts";
import type { HaVmState, Proof, Verdict } from "../status.ts";
import type { Hosts } from "./hosts.ts";
import type { Timers } from "./timers.ts";
import type { Action, Change, Observation, VmView } from "./types.ts";

/** What all rules of one step share. */
export interface Turn {
  readonly observation: Observation;
  readonly me: Incarnation;
  readonly hosts: Hosts;
  readonly timers: Timers;
}

/** What a step makes of one VM. */
export interface Decision extends Verdict<HaVmState> {
  readonly action?: Action;
}

/** A VM that should run, and for which any host may ask. */
export interface Orphan {
  readonly state: "orphan";
  /** Undefined if its host has not lost it, but released it or never got it to run. */
  readonly proof?: Proof;
}

/** A VM that this host has to start. */
export interface Due {
  readonly state: "due";
}

/** Since when a condition has held for a VM while its record had this host and this phase. */
export function since({ timers }: Turn, { uuid, record }: VmView, condition: string): number {
  return timers.since(`${condition} ${uuid} ${record.host} ${record.hostGeneration} ${record.phase}`);
}

/** The decision to replace the record of a VM. */
export function rewrite(
  { uuid: vm, generation }: VmView,
  change: Change,
  record: HaRecord,
  { state, why, proof }: Verdict<HaVmState> & { readonly proof?: Proof | undefined },
): Decision {
  return {
    state,
    why,
    action: { kind: "record", vm, generation, change, record, why, ...proof && { proof } },
  };
}

/** The decision to wait, or undefined if the time has come. */
export function waitUntil({ timers }: Turn, at: number, why: string, what: string): Decision | undefined {
  return timers.isBefore(at) ? { state: "waiting", why, next: { what, at } } : undefined;
}

/** The decision to wait for the end of a freeze, or undefined if there is none. */
export function waitForThaw(turn: Turn): Decision | undefined {
  const { frozenUntil = -Infinity } = turn.observation;
  return waitUntil(turn, frozenUntil, "high availability is frozen", "the freeze ends");
}
