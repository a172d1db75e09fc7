// SPDX-License-Identifier: GPL-2.0-or-later
import type { WorkflowPlan, WorkflowStep } from "../../model/api.gen.ts";
import type { MessageLike } from "../../model/message.ts";
import type { StopOptions, VmBootOptions } from "../../model/vm.ts";
import type { OperationControl, WorkflowControl } from "../operations/operation_handle.ts";

/** The steps of one operation on a VM, in this order. Each is optional. */
export interface Workflow<Result = void> {
  /** For messages: `restart`. */
  readonly verb: string;
  /** Stops the guest. If a change follows, a VM that is off needs no stop. */
  readonly stop?: StopOptions | undefined;
  /** Instead of a stop: ends the guest, and keeps its memory, from which the next start resumes. */
  readonly suspends?: boolean | undefined;
  readonly change?: WorkflowChange<Result> | undefined;
  /** Restarts the guest if the change has left something pending. */
  readonly restart?: StopOptions | undefined;
  readonly start?: VmBootOptions | undefined;
  /** Who asks for it. Another host starts the VM in that name. */
  readonly by?: string | undefined;
}

/** The step that a workflow is about. It is all or nothing by itself. */
export interface WorkflowChange<Result> {
  /** Whether it creates the VM or moves it away, so that the start cannot be checked here beforehand. */
  readonly places?: "here" | "elsewhere";
  /** Throws what {@link run} would throw. The guest may still run, see Mode.isAhead. */
  check?(): Promise<CheckedChange>;
  run(control: OperationControl): Promise<Result>;
}

/** What the check of a change has found. */
export interface CheckedChange {
  readonly steps?: readonly WorkflowStep[];
  readonly warnings?: readonly MessageLike[];
  /** The domain XML after the change, with which the start is checked. */
  readonly xml?: string;
  /** Lets the next virtxd tell whether the change was made, see outcomeAfterRestart. */
  readonly before?: string;
}

/** Runs workflows. They go on without their client, and after a restart of virtxd. */
export interface WorkflowUseCases {
  /** The dry run. @throws VirtxError what the first step that cannot work would throw */
  plan<Result>(vm: string, workflow: Workflow<Result>): Promise<WorkflowPlan>;
  /**
   * Checks all steps, and then takes them. If the change fails, a guest that was stopped for it is started
   * again. If a later step fails, the change stays, see {@link WorkflowControl.leftUndone}.
   * @returns the result of the change
   */
  run<Result>(vm: string, workflow: Workflow<Result>, control: WorkflowControl): Promise<Result>;
}
