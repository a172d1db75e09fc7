// SPDX-License-Identifier: GPL-2.0-or-later
import type { WorkflowPlan, WorkflowStep } from "../../model/api.gen.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import { withListFields } from "../../model/message.ts";
import { SHUTDOWN_DEADLINE_S, type StopOptions, type VmBootOptions } from "../../model/vm.ts";
import type { WorkflowControl } from "../operations/operation_handle.ts";
import { beginningOf, type Checkpoint } from "./checkpoint.ts";
import type { CheckedChange, Workflow, WorkflowUseCases } from "../interfaces/workflow.ts";
import type { WorkflowHost } from "./port.ts";
import { WorkflowRun } from "./workflow_run.ts";
import { requestFor } from "../queue/waiting.ts";

/**
 * Checks workflows, and lets one at a time work on a VM. They do not hold the VM's lock between their steps,
 * because a guest may take an hour to shut down. So each step checks again what it needs.
 */
export class Workflows implements WorkflowUseCases {
  readonly #host: WorkflowHost;
  /** Also those that are still being checked. */
  readonly #runs = new Set<WorkflowRun>();

  constructor(host: WorkflowHost) {
    this.#host = host;
  }

  async plan<Result>(vm: string, workflow: Workflow<Result>): Promise<WorkflowPlan> {
    const { steps = [], warnings = [] } = await this.#check(vm, workflow);
    return { steps, ...withListFields("warnings", warnings) };
  }

  async run<Result>(vm: string, workflow: Workflow<Result>, control: WorkflowControl): Promise<Result> {
    const { stop, suspends, change, restart, start } = workflow;
    if (change && !stop && !suspends && !restart && !start) return await change.run(control);
    const run = new WorkflowRun(this.#host, vm, beginningOf(workflow), control);
    this.#runs.add(run);
    try {
      const { before } = await this.#check(vm, workflow);
      return await this.#alone(run, () => run.begin(change, before)) as Result;
    } finally {
      this.#runs.delete(run);
    }
  }

  /**
   * Finishes or rolls back the workflow of an earlier virtxd.
   * @param outcome returns the result of the change if it was made, and throws if not
   */
  async resume(
    vm: string,
    checkpoint: Checkpoint,
    control: WorkflowControl,
    outcome: () => Promise<unknown>,
  ): Promise<unknown> {
    await this.#host.owed.open();
    const run = new WorkflowRun(this.#host, vm, checkpoint, control);
    this.#runs.add(run);
    try {
      return await this.#alone(run, () => {
        control.begun();
        return run.resume(outcome);
      });
    } finally {
      this.#runs.delete(run);
    }
  }

  /** Somebody wants the VM off, so no workflow that has begun may start it. */
  stopRequested(vm: string): void {
    for (const run of this.#runs) if (run.vm === vm) run.keepOff();
  }

  /** A workflow that only waits for its guest is superseded, for example by a restart by force. */
  #alone(run: WorkflowRun, work: () => Promise<unknown>): Promise<unknown> {
    const { queue, what } = this.#host;
    const request = requestFor({ kind: "workflow", what: what(run.vm, run.verb) });
    return queue.run(run.vm, request, (running) => {
      run.enter(running);
      return work();
    });
  }

  async #check<Result>(
    vm: string,
    { stop, suspends, change, restart, start }: Workflow<Result>,
  ): Promise<CheckedChange> {
    const host = this.#host;
    const stopping = !change || typeof host.guestOf(vm) === "number" ? stop ?? restart : undefined;
    // A guest that cannot be asked is stopped by force at once.
    if (stopping) await host.checkStop(vm, stopping.force || (stopping.force_after === undefined ? 0 : 1));
    if (suspends) await host.suspend(vm, DRY_RUN);
    const checked = await change?.check?.() ?? {};
    const warnings = start && !change?.places
      ? await host.checkStart(vm, start, { xml: checked.xml, isKilled: stopping?.force === 2 })
      : [];
    const steps = [...stopping && stop ? [stopStep(stop)] : [], ...checked.steps ?? []];
    if (start) steps.push(startStep(start));
    return { ...checked, steps, warnings: [...checked.warnings ?? [], ...warnings] };
  }
}

function stopStep({ force, force_after, deadline = SHUTDOWN_DEADLINE_S }: StopOptions): WorkflowStep {
  const otherwise = force_after === undefined
    ? `give up after ${deadline} s`
    : `stop it by force after ${force_after} s`;
  return {
    action: "stop",
    what: force === 0 ? `ask the guest to shut down, and ${otherwise}` : "stop the guest by force",
  };
}

function startStep({ snapshot }: VmBootOptions): WorkflowStep {
  return snapshot === undefined
    ? { action: "start", what: "start the VM" }
    : { action: "resume", what: "resume the guest from its saved memory, and set its clock" };
}
