// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { newNameProblem, validateVmdef } from "../../../model/definition/validate.ts";
import { VirtxError } from "../../../model/error.ts";
import { type InPlaceChoice, newFileMark, planInPlace } from "../model/restore/in_place.ts";
import { fittedToHost, type NewVmChoice, planNewVm } from "../model/restore/new_vm.ts";
import {
  type DiskStep,
  diskSteps,
  NOTE_FIELD,
  type RestorePlan,
  type RestoreSource,
} from "../model/restore/plan.ts";
import { isComplete, requireIntact } from "../../../model/storage/backup.ts";
import type {
  DefinitionPermissions,
  DefinitionVerdict,
  VmCreateOptions,
  Vmdef,
  VmUpdateOptions,
} from "../../../model/vm.ts";
import type { ChangeOutcome, VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { definitionTag, type Precondition } from "../../../vm/local/definition_tag.ts";
import type { OperationControl, WorkflowControl } from "../../../vm/operations/operation_handle.ts";
import type { LazyBackups } from "./use_cases.ts";

interface RestoreRequest {
  /** The name of the backup. */
  readonly backup: string;
  /** From a dry run: the restore does exactly that, or nothing. */
  readonly plan?: string | undefined;
}

export type InPlaceRequest = RestoreRequest & InPlaceChoice;
export type NewVmRequest = RestoreRequest & NewVmChoice & DefinitionPermissions & {
  readonly start?: boolean;
};

/** The answer of a dry run. */
export interface RestoreVerdict extends DefinitionVerdict {
  readonly disks: readonly DiskStep[];
  readonly vmdef: Vmdef;
  readonly plan: string;
}

export interface RestoresOptions {
  readonly vms: Pick<VmUseCases, "get" | "create" | "checkCreate" | "update" | "checkUpdate" | "workflows">;
  readonly service: Pick<LazyBackups, "backups">;
}

interface Planned extends RestorePlan {
  readonly source: RestoreSource;
  /** The mark of the new files, and a hash of all that was decided. */
  readonly token: string;
}

/**
 * Restores backups on this host. Each restore is one create or one update, which makes all checks under the
 * VM's lock before it changes anything, and is journalled. An update only applies to the definition that
 * its disks were paired with.
 */
export class Restores {
  readonly #o: RestoresOptions;

  constructor(options: RestoresOptions) {
    this.#o = options;
  }

  /** @throws VirtxError no_such_backup; conflict: it is damaged; storage */
  async source(vm: string, name: string): Promise<RestoreSource> {
    const all = await this.#o.service.backups();
    // A pool that hangs only matters if the backup may be in it. The full list then fails with the reason.
    const { items, missing } = await all.page({ vm, name, isPartial: true });
    const named = items.length > 0 || missing.length === 0 ? items : await all.list(vm);
    const backup = named.findLast((one) => one.name === name);
    if (backup === undefined) throw new VirtxError("no_such_backup", `VM ${vm} has no backup ${name}`);
    const backups = isComplete(backup) ? named : (await all.page({ vm, isPartial: true })).items;
    requireIntact(backup, backups, backup.vmdef.name);
    return { backup, backups };
  }

  async checkInPlace(uuid: string, request: InPlaceRequest): Promise<RestoreVerdict> {
    const { planned, update, precondition } = await this.#planInPlace(uuid, request);
    return verdictOf(planned, await this.#o.vms.checkUpdate(uuid, update, precondition));
  }

  async inPlace(
    uuid: string,
    request: InPlaceRequest,
    control?: OperationControl,
  ): Promise<ChangeOutcome & Pick<RestoreVerdict, "disks">> {
    const { planned, update, precondition } = await this.#planInPlace(uuid, request);
    const outcome = await this.#o.vms.update(uuid, update, control, precondition);
    tellNotes(planned, request, control);
    return { ...outcome, disks: diskSteps(planned.vmdef, planned.source.backup) };
  }

  /** @param vm the UUID of the VM that the backup is of */
  async checkNewVm(vm: string, request: NewVmRequest): Promise<RestoreVerdict> {
    const { planned, creation } = await this.#planNewVm(vm, request);
    return verdictOf(planned, await this.#o.vms.checkCreate(creation));
  }

  /** @param uuid for the new VM: `vm` itself, unless the request has a name */
  async newVm(vm: string, request: NewVmRequest, uuid: string, control: WorkflowControl): Promise<string> {
    const { vms } = this.#o;
    const run = async () => {
      const { planned, creation } = await this.#planNewVm(vm, request);
      await vms.create(creation, uuid, control);
      tellNotes(planned, request, control);
      return uuid;
    };
    const start = request.start ? { cloud_init: [] } : undefined;
    return await vms.workflows.run(
      uuid,
      { verb: "restore", change: { places: "here", run }, start },
      control,
    );
  }

  async #planInPlace(
    uuid: string,
    request: InPlaceRequest,
  ): Promise<
    { readonly planned: Planned; readonly update: VmUpdateOptions; readonly precondition: Precondition }
  > {
    const { def, runinfo } = await this.#o.vms.get(uuid);
    const source = await this.source(uuid, request.backup);
    const mark = request.plan?.slice(0, 4) ?? newFileMark();
    const plan = planInPlace(def, source, request, mark);
    const before = definitionTag(def);
    // A guest can get a disk back that it has lost. The update refuses to replace one under it.
    const apply = OFF.includes(runinfo.runstate) ? {} : { apply: "now" as const };
    return {
      planned: confirmed({ ...plan, source, token: tokenOf(mark, plan.vmdef, before) }, request),
      update: { vmdef: plan.vmdef, deletestorage: true, ...apply },
      precondition: (tag) => tag === before,
    };
  }

  async #planNewVm(
    vm: string,
    request: NewVmRequest,
  ): Promise<{ readonly planned: Planned; readonly creation: VmCreateOptions & DefinitionPermissions }> {
    const source = await this.source(vm, request.backup);
    const { name, duplicateName = false } = request;
    const creating = (vmdef: Vmdef) => ({
      vmdef,
      host: "",
      duplicateName,
      ...name === undefined && { uuid: vm },
    });
    const plan = await fittedToHost(
      validPlan(source, request),
      async (vmdef) => (await this.#o.vms.checkCreate(creating(vmdef))).obstacles,
    );
    const token = tokenOf("0000", plan.vmdef, name === undefined ? vm : "");
    return { planned: confirmed({ ...plan, source, token }, request), creation: creating(plan.vmdef) };
  }
}

/** The plan for a new VM, under the rules for any definition in a request. @throws VirtxError invalid */
export function validPlan(source: RestoreSource, choice: NewVmChoice): RestorePlan {
  const plan = planNewVm(source, choice);
  const problem = newNameProblem(plan.vmdef.name);
  const issues = [...validateVmdef(plan.vmdef), ...problem ? [{ field: "name", message: problem }] : []];
  if (issues.length === 0) return plan;
  throw new VirtxError("invalid", `Backup ${source.backup.name} would not restore to a valid VM`, { issues });
}

function tokenOf(mark: string, vmdef: Vmdef, basis: string): string {
  return mark + createHash("sha256").update(`${basis} ${definitionTag(vmdef)}`).digest("hex").slice(0, 28);
}

/** @throws VirtxError stale */
function confirmed(planned: Planned, { plan, backup }: RestoreRequest): Planned {
  if (plan === undefined || plan === planned.token) return planned;
  const why = "the restore no longer matches its dry run; nothing was changed, so try again";
  throw new VirtxError("stale", `Cannot restore backup ${backup} of VM "${planned.vmdef.name}": ${why}`);
}

/** A client that has made a dry run knows them. */
function tellNotes({ notes }: RestorePlan, { plan }: RestoreRequest, control?: OperationControl): void {
  for (const note of plan === undefined ? notes : []) control?.warn(note);
}

function verdictOf({ vmdef, notes, source, token }: Planned, verdict: DefinitionVerdict): RestoreVerdict {
  const warnings = [...notes.map((message) => ({ field: NOTE_FIELD, message })), ...verdict.warnings];
  return { ...verdict, warnings, disks: diskSteps(vmdef, source.backup), vmdef, plan: token };
}
