// SPDX-License-Identifier: GPL-2.0-or-later
import type { StopOptions, VmBootOptions } from "../../model/vm.ts";
import type { OperationFailure } from "../operations/operation_record.ts";
import type { Workflow } from "../interfaces/workflow.ts";

export type Step =
  | {
    readonly kind: "stop";
    readonly options: StopOptions;
    readonly ifPending?: true;
    readonly suspends?: true;
  }
  | { readonly kind: "change" | "leave" }
  | { readonly kind: "start"; readonly options: VmBootOptions; readonly says?: string };

/** How far a workflow has come. It is plain data, and is kept with the operation before each step. */
export interface Checkpoint {
  /** A version that does not know the format leaves the VM as it is. */
  readonly format: 1;
  readonly verb: string;
  readonly by?: string | undefined;
  readonly isMove?: boolean;
  /** What is left to do, the present step first. */
  readonly steps: readonly Step[];
  /** The guest that the workflow has begun to stop, and when (UTC milliseconds). */
  readonly stopped?: { readonly guest: number; readonly at: number; readonly isSuspended?: boolean };
  /** Whether OwedGuests has stored the debt for that guest. If it is gone there, a user has taken over. */
  readonly isOwed?: boolean;
  /** See CheckedChange.before. */
  readonly before?: string | undefined;
  /** Set once the change is made. */
  readonly changed?: { readonly result?: unknown };
  /** Set if the steps are a rollback. The operation fails with this after them. */
  readonly failure?: OperationFailure | undefined;
}

export const PLAIN_START = { kind: "start", options: { cloud_init: [] } } as const satisfies Step;
/** With these options, a version that ignores `suspends` rolls it back by a start, too. */
const SUSPEND = { kind: "stop", options: { force: 1 }, suspends: true } as const satisfies Step;

/** The checkpoint of a workflow that has not begun. */
export function beginningOf<Result>(
  { verb, by, stop, suspends, change, restart, start }: Workflow<Result>,
): Checkpoint {
  const steps: Step[] = [];
  if (suspends) steps.push(SUSPEND);
  else if (stop) steps.push({ kind: "stop", options: stop });
  if (change) steps.push({ kind: "change" });
  if (restart) {
    steps.push(
      { kind: "stop", options: restart, ifPending: true },
      { ...PLAIN_START, says: "it was restarted for that" },
    );
  } else if (start) steps.push({ kind: "start", options: start });
  else if ((stop || suspends) && change) steps.push({ kind: "leave" });
  return { format: 1, verb, by, isMove: change?.places === "elsewhere", steps };
}

export function isCheckpoint(kept: unknown): kept is Checkpoint {
  return Object(kept).format === 1;
}
