// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../client/resolve.ts";
import { errorMessage, type VirtxError } from "../../model/error.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";

/** The outcome of a change of one VM. */
export interface Outcome {
  readonly vm: Named;
  /** In a few words: "started", "moved to virt2". */
  readonly said: string;
  /** What people read instead. Programs get `said` as `result`, so its wording is fixed. */
  readonly shown?: string | undefined;
  /** The id of the operation, or undefined if there is none or the server has not answered. */
  readonly operation: string | undefined;
  /**
   * `running` if the command did not wait, `unknown` if the server did not answer, `unbegun` if nothing was
   * requested.
   */
  readonly state: "completed" | "running" | "failed" | "cancelled" | "unknown" | "unbegun";
  /** Why it failed. */
  readonly error?: unknown;
  /** Why a step after the change failed, such as the start of a new VM. */
  readonly undone?: VirtxError | undefined;
  /** More fields for programs, such as the name of a new backup. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** Outcomes for programs. */
export const OUTCOME_VIEW: View<Outcome> = {
  columns: [],
  name: ({ vm }) => vm.name,
  record: ({ vm, said, operation, state, error, details }) => ({
    uuid: vm.uuid,
    name: vm.name,
    state,
    result: said,
    operation: operation ?? null,
    error: error === undefined ? null : errorMessage(error),
    ...details,
  }),
};

/** "web1: started". */
export function outcomeLine({ vm, said, shown = said }: Outcome): string {
  return `${sanitize(vm.name)}: ${sanitize(shown)}`;
}

/** The same with the operation if the command did not wait for it: "web1: starting, operation 4f0c…". */
export function outcomeLineWithOperation(outcome: Outcome): string {
  const { state, operation } = outcome;
  const running = state === "running" && operation !== undefined ? `, operation ${operation}` : "";
  return outcomeLine(outcome) + running;
}

/** The states in the order of a tally, with their words. */
const WORDS: readonly (readonly [state: Outcome["state"], words: string])[] = [
  ["completed", "done"],
  ["cancelled", "cancelled"],
  ["failed", "failed"],
  ["running", "in progress"],
  ["unknown", "not answered"],
  ["unbegun", "not begun"],
];

/** "3 done, 2 cancelled, 7 not begun". */
export function tally(outcomes: readonly Outcome[]): string {
  return WORDS.flatMap(([state, words]) => {
    const count = outcomes.filter((outcome) => outcome.state === state).length;
    return count === 0 ? [] : [`${count} ${words}`];
  }).join(", ");
}
