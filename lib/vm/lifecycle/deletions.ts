// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { VmDeleteOptions } from "../../model/vm.ts";
import type { Clock } from "../../std/clock.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VmAssociations } from "../associations/associations.ts";
import type { SnapshotUseCases } from "../interfaces/disk_use_cases.ts";
import { type ChangeOutcome, withWarning } from "../interfaces/use_cases.ts";
import { holdEndingLeases } from "../leases/ended_leases.ts";
import type { Precondition } from "../local/definition_tag.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { type DeletePlanOptions, type DeleteSteps, planDelete } from "./delete_plan.ts";
import { type Plan, reportPlan, requireSteps } from "./plan.ts";
import type { Changes } from "../changes/changes.ts";
import type { VmWork } from "../changes/work.ts";

/** Dependencies of {@link Deletions}. */
export interface DeletionsOptions extends DeletePlanOptions {
  readonly storage: Pick<Storage, "disks" | "leases" | "reach" | "states" | "tpm" | "trash" | "variables">;
  readonly work: VmWork;
  readonly changes: Changes;
  readonly associations: Pick<VmAssociations, "deleting" | "checkDelete" | "effectsOf">;
  readonly snapshots: () => Promise<Pick<SnapshotUseCases, "releaseDisks">>;
  readonly wipes: Pick<LunWipes, "wipe" | "check">;
  readonly clock: Clock;
}

/** Deletes VMs of this host, by the plans of delete_plan.ts. */
export class Deletions {
  readonly #o: DeletionsOptions;

  constructor(options: DeletionsOptions) {
    this.#o = options;
  }

  /** The dry run of {@link delete}. */
  async plan(
    uuid: string,
    options: VmDeleteOptions,
    precondition?: Precondition,
    mode: Mode = DRY_RUN,
  ): Promise<Plan> {
    return await this.#locked(uuid, DRY_RUN, () => planDelete(this.#o, uuid, options, precondition, mode));
  }

  /** See VmUseCases.delete. */
  async delete(
    uuid: string,
    options: VmDeleteOptions,
    precondition?: Precondition,
    control?: OperationControl,
  ): Promise<ChangeOutcome> {
    const { vms, log, clock } = this.#o;
    return await this.#locked(uuid, {}, async () => {
      const started = clock();
      let plan = await planDelete(this.#o, uuid, options, precondition, {});
      let steps = requireSteps(plan);
      if (steps.hasQemu) {
        await vms.endCrashed(steps.domain);
        plan = await planDelete(this.#o, uuid, options, undefined, {});
        steps = requireSteps(plan);
      }
      if (steps.mergedDisks.length > 0) {
        await (await this.#o.snapshots()).releaseDisks(uuid, steps.mergedDisks, control);
        // The snapshots are gone, even if the rest fails.
        reportPlan({ ...plan, effects: [] }, control, steps.deviations);
        await vms.refresh(uuid);
        plan = await planDelete(this.#o, uuid, options, undefined, { isMerged: true });
        steps = requireSteps(plan);
      }
      const outcome = await this.#wipeAndRemove(steps, control);
      reportPlan(plan, control, steps.deviations);
      const { name } = steps.def;
      log.info("VM deleted", { vm: uuid, name, storage: options.deletestorage, ms: clock() - started });
      return steps.deviations.reduce(withWarning, outcome);
    });
  }

  async #locked<T>(uuid: string, mode: Mode, task: () => Promise<T>): Promise<T> {
    const { vms, work } = this.#o;
    work.requireFree(uuid, "disk-change", vms.what(uuid, "delete"));
    return await work.onStorage(uuid, "delete", task, { ...mode, kind: "disk-change" });
  }

  /** The wipe takes the LUNs before the VM loses them, so that no other VM gets them with its data. */
  async #wipeAndRemove(steps: DeleteSteps, control?: OperationControl): Promise<ChangeOutcome> {
    if (steps.wipes === undefined) return await this.#remove(steps, control);
    let outcome: ChangeOutcome | undefined;
    try {
      await this.#o.wipes.wipe(steps.wipes, control, async () => {
        outcome = await this.#remove(steps, control);
      });
    } catch (error) {
      throw outcome ? VirtxError.wrap(error, msg`VM "${steps.def.name}" is deleted`) : error;
    }
    return outcome ?? {};
  }

  async #remove(steps: DeleteSteps, control?: OperationControl): Promise<ChangeOutcome> {
    const { storage, associations, changes, vms, log } = this.#o;
    const { domain: { uuid }, def, change } = steps;
    await using _leases = await holdEndingLeases(storage, steps.endingLeases);
    let outcome: ChangeOutcome = {};
    const losses = await associations.deleting({ uuid, def, pruned: change.pruned }, async () => {
      outcome = await changes.apply(change);
      await vms.refresh(uuid);
    });
    // The change only releases what the definition names. A record that stays expires soon.
    await this.#o.owners.release(uuid, steps.bases).catch((error) =>
      logFailure(log, "warn", "cannot release the backing files of a deleted VM", error, { vm: uuid })
    );
    // These are not in the outcome, whose warning changes the status to say that storage was left.
    for (const loss of losses) control?.warn(loss);
    await this.#retireTpm(steps).catch((error) =>
      logFailure(log, "warn", "cannot remove the TPM state of a deleted VM", error, { vm: uuid })
    );
    return outcome;
  }

  /** See TpmStates.retire. A TPM that an update has removed has left its state too. */
  async #retireTpm({ domain: { uuid, xml }, keepsTpm }: DeleteSteps): Promise<void> {
    const { storage } = this.#o;
    const removed = { vm: uuid, version: "2.0" } as const;
    const tpm = tpmOf(uuid, xml) ?? (await storage.tpm.read(removed) && removed);
    await storage.tpm.retire(tpm, keepsTpm);
  }
}
