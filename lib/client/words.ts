// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState, MigrationState, Runstate } from "../model/enums.ts";
import { hyphenated, wordOf } from "../model/words.ts";

/** The run state of a VM: "running", or "unknown" if its host is away. */
export function runstateWord(runstate: Runstate): string {
  return runstate === Runstate.none ? "unknown" : wordOf(Runstate, runstate);
}

/** The state of a migration: "pre-switchover". */
export function migrationStateWord(state: MigrationState): string {
  return wordOf(MigrationState, state);
}

/** An operation in the words of the commands: "VmBoot" is "start". */
export function operationWord(op: string): string {
  return OPERATION_WORDS.get(op) ?? hyphenated(op.replace(/^Vm(?=[A-Z])/, "")).replace(/^-/, "");
}

const OPERATION_WORDS: ReadonlyMap<string, string> = new Map([
  ["VmBoot", "start"],
  ["VmShutdown", "stop"],
  ["StorageWipe", "wipe"],
]);

/** What decides how a host is described. */
export interface HostStatus {
  readonly cstate: HostState;
  /** What does not work there. */
  readonly conditions: readonly { readonly part: string }[];
  /** Whether Serf has forgotten it. */
  readonly gone?: boolean | undefined;
}

/** The state of a host that Serf has forgotten. */
export const GONE_WORD = "gone";

/** The state of a host in the cluster: "active". */
export function hostStateWord(cstate: HostState): string {
  return cstate === HostState.invalid ? "unknown" : wordOf(HostState, cstate);
}

/** The state of a host and what does not work there: "active, libvirt away". */
export function hostStateText({ cstate, conditions, gone }: HostStatus): string {
  if (gone) return GONE_WORD;
  // "failed" already means that Serf does not reach it.
  const away = conditions.flatMap(({ part }) => part === "serf" && cstate !== HostState.active ? [] : [part]);
  return away.length === 0 ? hostStateWord(cstate) : `${hostStateWord(cstate)}, ${away.join(" and ")} away`;
}

/** The version of virtxd on a host: "0.1.0", "prototype" or "unknown". */
export function hostVersionText(
  { version, runs }: { readonly version?: string | undefined; readonly runs?: string | undefined },
): string {
  return version || (runs === "prototype" ? runs : "unknown");
}

/** Whether a host is active and everything works there, or it has left the cluster properly. */
export function isInOrder({ cstate, conditions }: HostStatus): boolean {
  return conditions.length === 0 && (cstate === HostState.active || cstate === HostState.left);
}
