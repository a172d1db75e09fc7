// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { messageAt, safe } from "../../model/message.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import type { SnapshotUseCases } from "../interfaces/disk_use_cases.ts";
import {
  type ChangeOutcome,
  outcomeWarning,
  type UpdateRequest,
  withWarning,
} from "../interfaces/use_cases.ts";
import type { CheckedChange } from "../interfaces/workflow.ts";
import { holdEndingLeases } from "../leases/ended_leases.ts";
import type { Precondition } from "../local/definition_tag.ts";
import type { PendingChanges } from "../local/pending_changes.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { reportPlan, requireSteps } from "./plan.ts";
import { editableDefinition } from "./preconditions.ts";
import { requireNoLosses } from "../../model/losses.ts";
import { planUpdate, type UpdatePlan, type UpdatePlanOptions, type UpdateSteps } from "./update_plan.ts";
import type { Changes } from "../changes/changes.ts";
import { gatherVariables, secureBoot, withoutOldVariables } from "../changes/firmware_change.ts";
import type { VmWork } from "../changes/work.ts";

/** Dependencies of {@link Updates}. */
export interface UpdatesOptions extends UpdatePlanOptions {
  readonly pending: Pick<PendingChanges, "forget">;
  readonly work: VmWork;
  readonly changes: Changes;
  readonly snapshots: () => Promise<Pick<SnapshotUseCases, "finishUpdate">>;
  readonly wipes: Pick<LunWipes, "wipe">;
}

/** Changes VMs of this host, by the plans of update_plan.ts. */
export class Updates {
  readonly #o: UpdatesOptions;

  constructor(options: UpdatesOptions) {
    this.#o = options;
  }

  /** The dry run of {@link update}. */
  async plan(
    uuid: string,
    request: UpdateRequest,
    precondition?: Precondition,
    mode: Mode = DRY_RUN,
  ): Promise<UpdatePlan> {
    return await this.#o.work.onStorage(
      uuid,
      "update",
      () => planUpdate(this.#o, uuid, request, precondition, mode),
    );
  }

  /** See VmChecks.update. */
  async check(...args: Parameters<Updates["plan"]>): Promise<CheckedChange> {
    const plan = await this.plan(...args);
    const { change } = requireSteps(plan);
    return { xml: change.newXml, warnings: plan.warnings.map((warning) => messageAt(warning, "message")) };
  }

  /** See VmUseCases.update. */
  async update(
    uuid: string,
    request: UpdateRequest,
    control?: OperationControl,
    precondition?: Precondition,
  ): Promise<ChangeOutcome> {
    const { work, log, clock } = this.#o;
    return await work.onStorage(uuid, "update", async () => {
      const started = clock();
      using held = new DisposableStack();
      const plan = await planUpdate(this.#o, uuid, request, precondition, { held });
      const steps = requireSteps(plan);
      requireNoLosses(plan.losses ?? [], plan.what);

      if (steps.wipes) await this.#o.wipes.wipe(steps.wipes, control);
      const outcome =
        await (steps.replacesFirmware
          ? this.#changeWithFirmware(steps, control)
          : this.#change(steps, control));
      // The change only releases what the definition names. A record that stays expires soon.
      await this.#o.owners.release(uuid, steps.bases).catch((error) =>
        logFailure(log, "warn", "cannot release the backing files of a former disk", error, { vm: uuid })
      );
      reportPlan(plan, control, steps.deviations);
      log.info("VM updated", { vm: uuid, name: request.vmdef.name, ms: clock() - started });

      const tidied = steps.snapshotWork &&
        await (await this.#o.snapshots()).finishUpdate(uuid, steps.snapshotWork === "merge", control);
      const result = { ...tidied?.trash && { trash: tidied.trash }, ...outcome };
      return [...steps.deviations, tidied && outcomeWarning(tidied)].reduce(withWarning, result);
    }, { signal: control?.signal });
  }

  /** The domain XML of a VM that is off, for a source that builds its request from it. */
  async definitionWhileOff(uuid: string): Promise<string> {
    const { vms, work } = this.#o;
    return await work.onStorage(uuid, "update", async () => {
      await vms.require(uuid, "update", OFF);
      return (await editableDefinition(this.#o, uuid, "update")).xml;
    }, DRY_RUN);
  }

  async #change(
    { edit, change, endingLeases }: UpdateSteps,
    control?: OperationControl,
  ): Promise<ChangeOutcome> {
    const { storage, changes, vms, pending } = this.#o;
    try {
      return await edit.carryOut({
        plan: change,
        holdLeases: () => holdEndingLeases(storage, endingLeases),
        apply: (completed) => changes.apply(completed, control),
      }, control);
    } finally {
      pending.forget(await vms.refresh(change.vm));
    }
  }

  /** The old UEFI variables go to the trash, and the new ones inherit their boot entries. */
  async #changeWithFirmware(steps: UpdateSteps, control?: OperationControl): Promise<ChangeOutcome> {
    const { vm, oldXml, replaces } = steps.change;
    const former = await gatherVariables(this.#o.storage, vm, oldXml);
    const change = { ...steps.change, replaces: withoutOldVariables(replaces) };
    const outcome = await this.#change({ ...steps, change }, control);
    const unprepared = await (await secureBoot()).prepareVariables(this.#o, vm, { former });
    if (unprepared) control?.warn(safe(unprepared));
    return outcome;
  }
}
