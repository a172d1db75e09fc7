// SPDX-License-Identifier: GPL-2.0-or-later
import { AHEAD, DRY_RUN } from "../../../model/dry_run.ts";
import { createHash } from "node:crypto";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { withStrictLimits } from "../../../model/definition/recreation.ts";
import { newNameProblem, validateVmdef } from "../../../model/definition/validate.ts";
import { disconnectionNotes } from "../../../model/definition/unfiltered_nics.ts";
import { fieldIssue, safeIssues, VirtxError } from "../../../model/error.ts";
import { joined, joinedMessages, type Message, msg, safe } from "../../../model/message.ts";
import { type InPlaceChoice, newFileMark, planInPlace } from "../model/restore/in_place.ts";
import { withoutMissingNetworks } from "../model/restore/networks.ts";
import { fittedToHost, type NewVmChoice, planNewVm } from "../model/restore/new_vm.ts";
import {
  type DiskChoice,
  type DiskStep,
  diskSteps,
  NOTE_FIELD,
  requireIntactChoice,
  type RestorePlan,
  type RestoreSource,
} from "../model/restore/plan.ts";
import { newerInTrash, type RestoreKind, riskOfTwins } from "../model/restore/risks.ts";
import { isGood, judgeBackup } from "../../../model/storage/backup_verdict.ts";
import {
  allDisks,
  type DefinitionPermissions,
  type DefinitionVerdict,
  type VmCreateOptions,
  type Vmdef,
  type VmUpdateOptions,
} from "../../../model/vm.ts";
import type { ChangeOutcome, VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { definitionTag, type Precondition } from "../../../vm/local/definition_tag.ts";
import type { OperationControl, WorkflowControl } from "../../../vm/operations/operation_handle.ts";
import type { VmOwners } from "../../../vm/ownership/vm_owners.ts";
import type { LazyBackups } from "./use_cases.ts";
import type { DiskStream } from "../../../model/disk_stream.ts";
import type { LiveRestores } from "./live_restores.ts";
import type { CheckedChange, Workflow } from "../../../vm/interfaces/workflow.ts";
import type { Pools } from "../../../storage/pools.ts";
import type { Trash } from "../../../storage/trash.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { writtenDisks } from "../../../domain_xml/checks/disk_files.ts";

interface RestoreRequest {
  /** The name of the backup. */
  readonly backup: string;
  /** From a dry run: the restore does exactly that, or nothing. */
  readonly plan?: string | undefined;
}

export type InPlaceRequest = RestoreRequest & InPlaceChoice & { readonly restart?: boolean | undefined };
export type NewVmRequest = RestoreRequest & NewVmChoice & DefinitionPermissions & {
  readonly start?: boolean;
};

/** The answer of a dry run. */
export interface RestoreVerdict extends DefinitionVerdict {
  readonly disks: readonly DiskStep[];
  readonly vmdef: Vmdef;
  readonly plan: string;
  readonly losses?: readonly string[] | undefined;
}

export interface RestoresOptions {
  readonly vms: Pick<VmUseCases, "get" | "create" | "checkCreate" | "update" | "checkUpdate" | "workflows">;
  readonly service: Pick<LazyBackups, "backups"> & {
    readonly pools: Pick<Pools, "takenFor">;
    readonly trash: Pick<Trash, "list">;
    liveRestores(): Promise<Pick<LiveRestores, "plan">>;
  };
  readonly owners?: Pick<VmOwners, "of" | "tagsFor" | "withLastGroups" | "withEscapingNicsDown"> | undefined;
}

interface Planned extends RestorePlan {
  readonly source: RestoreSource;
  /** The mark of the new files, and a hash of all that was decided. */
  readonly token: string;
  /** What it loses without the request saying so. Only a request with its token may do that. */
  readonly losses?: readonly Message[];
}

interface InPlace {
  readonly planned: Planned;
  readonly update: VmUpdateOptions & DefinitionPermissions;
  readonly precondition: Precondition;
  /** Whether a guest is powered off for it. */
  readonly stops: boolean;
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

  /**
   * The backup has the VM's last teams and firewall groups, so that a restore undoes neither.
   * @throws VirtxError no_such_backup; conflict: a chosen disk is damaged; storage
   */
  async source(
    vm: string,
    request: RestoreRequest & DiskChoice,
  ): Promise<RestoreSource & { readonly asBackedUp: Vmdef }> {
    const { backup: name } = request;
    const all = await this.#o.service.backups();
    // A pool that hangs only matters if the backup may be in it. The full list then fails with the reason.
    const { items, missing } = await all.page({ vm, name, isPartial: true });
    const named = items.length > 0 || missing.length === 0 ? items : await all.list(vm);
    const backup = named.findLast((one) => one.name === name);
    if (backup === undefined) throw new VirtxError("no_such_backup", msg`VM ${vm} has no backup ${name}`);
    const backups = isGood(judgeBackup(backup).state)
      ? named
      : (await all.page({ vm, isPartial: true })).items;
    requireIntactChoice({ backup, backups }, backup.vmdef.name, request);
    const { owners } = this.#o;
    const owner = await owners?.of(vm);
    const vmdef = await owners?.withLastGroups(backup.vmdef, owner) ?? backup.vmdef;
    const custom = owners?.tagsFor(vmdef.custom, owner) ?? vmdef.custom;
    return { backup: { ...backup, vmdef: { ...vmdef, custom } }, backups, asBackedUp: backup.vmdef };
  }

  async checkInPlace(uuid: string, request: InPlaceRequest): Promise<RestoreVerdict> {
    const { vms } = this.#o;
    const restore = await this.#planInPlace(uuid, request);
    const { planned, update, precondition, stops } = restore;
    const verdict = await vms.checkUpdate(
      uuid,
      { ...update, starts: request.live || request.restart },
      precondition,
      stops ? AHEAD : DRY_RUN,
    );
    if (verdict.fits && stops) await vms.workflows.plan(uuid, this.#withStart(uuid, restore, async () => {}));
    return verdictOf(planned, request, verdict);
  }

  async inPlace(
    uuid: string,
    request: InPlaceRequest,
    control: WorkflowControl,
  ): Promise<ChangeOutcome & Pick<RestoreVerdict, "disks">> {
    const { vms } = this.#o;
    const restore = await this.#planInPlace(uuid, request);
    const { planned, update, precondition } = restore;
    // Before a guest is powered off for it.
    await using salvage = await this.#salvage(planned, request, control);
    const run = async (): Promise<ChangeOutcome & Pick<RestoreVerdict, "disks">> => {
      const outcome = await vms.update(uuid, update, control, precondition);
      reportNotes(planned, request, control, salvage?.losses);
      return { ...outcome, disks: diskSteps(planned.vmdef, planned.source.backup) };
    };
    if (!request.live && !request.restart) return await run();
    return await vms.workflows.run(uuid, this.#withStart(uuid, restore, run), control);
  }

  #withStart<Result>(
    uuid: string,
    { update, precondition, stops }: InPlace,
    run: () => Promise<Result>,
  ): Workflow<Result> {
    const { vmdef } = update;
    const check = async (): Promise<CheckedChange> => {
      const verdict = stops &&
        await this.#o.vms.checkUpdate(uuid, update, precondition, AHEAD);
      if (verdict && !verdict.fits) {
        const why = joinedMessages(verdict.obstacles);
        throw new VirtxError("conflict", msg`Cannot restore VM "${vmdef.name}": ${why}`);
      }
      return { before: allDisks(vmdef).find(({ backup }) => backup)?.path ?? "" };
    };
    return {
      verb: "restore",
      // Not SIGKILL, so that QEMU closes the files, which an undo brings back.
      stop: stops ? { force: 1 } : undefined,
      // The start is checked with the old disks, which a VM that is off may have lost.
      change: { check, run, ...!stops && { places: "here" } },
      start: { cloud_init: [] },
    };
  }

  /** @param vm the UUID of the VM that the backup is of */
  async checkNewVm(vm: string, request: NewVmRequest): Promise<RestoreVerdict> {
    const { planned, creation } = await this.#planNewVm(vm, request);
    return verdictOf(
      planned,
      request,
      await this.#o.vms.checkCreate({ ...creation, starts: request.start || request.live }),
    );
  }

  /** @param uuid for the new VM: `vm` itself, unless the request has a name */
  async newVm(vm: string, request: NewVmRequest, uuid: string, control: WorkflowControl): Promise<string> {
    const { vms } = this.#o;
    const run = async () => {
      const { planned, creation } = await this.#planNewVm(vm, request);
      requireAccepted(planned, request);
      await using salvage = await this.#salvage(planned, request, control);
      await vms.create(creation, uuid, control);
      reportNotes(planned, request, control, salvage?.losses);
      return uuid;
    };
    const start = request.start || request.live ? { cloud_init: [] } : undefined;
    return await vms.workflows.run(
      uuid,
      { verb: "restore", change: { places: "here", run }, start },
      control,
    );
  }

  async #planInPlace(
    uuid: string,
    request: InPlaceRequest,
  ): Promise<InPlace> {
    const { def, runinfo } = await this.#o.vms.get(uuid);
    const source = await this.source(uuid, request);
    requireOriginalOff(source, request, "in place");
    const mark = request.plan?.slice(0, 4) ?? newFileMark();
    const taken = await this.#o.service.pools.takenFor(def.name, request.pool);
    const plan = await this.#failingClosed(planInPlace(def, source, { ...request, taken }, mark), def);
    const before = definitionTag(def);
    const isOff = OFF.includes(runinfo.runstate);
    if (request.live && !isOff && !request.restart) {
      throw new VirtxError(
        "wrong_state",
        msg`Cannot restore VM "${def.name}": stop it first, or use --restart`,
      );
    }
    // A guest can get a disk back that it has lost. The update refuses to replace one under it.
    const apply = isOff || request.restart ? {} : { apply: "now" as const };
    return {
      planned: confirmed({ ...plan, source, token: tokenOf(mark, plan.vmdef, before) }, request),
      update: {
        vmdef: plan.vmdef,
        deletestorage: true,
        ...apply,
        ...this.#isolation(request),
        streams: await this.#streams(plan, request),
      },
      precondition: (tag) => tag === before,
      stops: !isOff && request.restart === true,
    };
  }

  async #planNewVm(
    vm: string,
    request: NewVmRequest,
  ): Promise<{ readonly planned: Planned; readonly creation: VmCreateOptions & DefinitionPermissions }> {
    const source = await this.source(vm, request);
    const { name, duplicateName = false } = request;
    requireOriginalOff(source, request, name === undefined ? "as itself" : "copy");
    const creating = (vmdef: Vmdef) => ({
      vmdef,
      host: "",
      duplicateName,
      ...this.#isolation(request),
      ...name === undefined && { uuid: vm },
    });
    const verdictOn = (vmdef: Vmdef): Promise<DefinitionVerdict> => this.#o.vms.checkCreate(creating(vmdef));
    const whole = await this.#failingClosed(validPlan(source, request), source.asBackedUp);
    const plan = await fittedToHost(
      request.isolated ? await withoutMissingNetworks(whole, verdictOn) : whole,
      verdictOn,
    );
    const losses = name === undefined ? await this.#newerCopies(source.backup) : [];
    const token = tokenOf(
      "0000",
      plan.vmdef,
      [name === undefined ? vm : "", ...losses.map(({ text }) => text)].join(),
    );
    const creation = { ...creating(plan.vmdef), streams: await this.#streams(plan, request) };
    return { planned: confirmed({ ...plan, losses, source, token }, request), creation };
  }

  async #failingClosed(plan: RestorePlan, before: Vmdef): Promise<RestorePlan> {
    const vmdef = await this.#o.owners?.withEscapingNicsDown(plan.vmdef, before) ?? plan.vmdef;
    return { ...plan, vmdef, notes: [...plan.notes, ...disconnectionNotes(plan.vmdef.nets, vmdef.nets)] };
  }

  /** The disks of a deleted VM expire in the trash, unnoticed by somebody who has the VM back. */
  async #newerCopies(backup: Backup): Promise<readonly Message[]> {
    const entries = await this.#o.service.trash.list(({ vm }) => vm === backup.vm);
    const newest = entries.findLast(({ info }) =>
      info?.xml !== undefined && !info.leftover && info.deletedAt > backup.taken &&
      writtenDisks(info.xml).some((disk) => info.files.some(({ path }) => path === disk))
    );
    return newest ? [newerInTrash(backup, newest.id)] : [];
  }

  async #salvage(
    { vmdef, source: { backup } }: Planned,
    { salvage }: DiskChoice,
    { signal }: OperationControl,
  ): Promise<AsyncDisposable & { readonly losses: readonly string[] } | undefined> {
    if (!salvage) return undefined;
    const restored = diskSteps(vmdef, backup).filter(({ path }) => path !== "").map(({ saved }) => saved);
    return await (await this.#o.service.backups()).salvage(backup, restored, signal);
  }

  /** A restore never ends an isolation. */
  #isolation({ isolated }: DiskChoice): { readonly isolated?: true } {
    return isolated ? { isolated } : {};
  }

  async #streams({ vmdef }: RestorePlan, { live, bandwidth }: DiskChoice): Promise<readonly DiskStream[]> {
    if (!live && bandwidth) {
      throw new VirtxError("invalid", msg`A bandwidth limit needs a live restore (--live)`);
    }
    if (!live) return [];
    return await (await this.#o.service.liveRestores()).plan(vmdef, bandwidth ?? 0);
  }
}

/**
 * The plan for a new VM. Limits of shape only apply to what the request changes, and all other rules to all
 * of it.
 * @throws VirtxError invalid
 */
export function validPlan(source: RestoreSource, choice: NewVmChoice): RestorePlan {
  const plan = planNewVm(source, choice);
  const unchanged =
    planNewVm(source, { ...choice, nets: undefined, custom: undefined, hardware: undefined }).vmdef;
  const problem = newNameProblem(plan.vmdef.name, choice.name === undefined);
  const ofRules = validateVmdef(plan.vmdef);
  const ofChanges = validateVmdef(withStrictLimits(plan.vmdef), {
    ...unchanged,
    name: source.backup.vmdef.name,
  });
  const issues = [
    ...ofRules.length > 0 ? ofRules : ofChanges,
    ...problem ? [{ field: "name", message: problem }] : [],
  ];
  if (issues.length === 0) return plan;
  throw new VirtxError("invalid", msg`Backup ${source.backup.name} would not restore to a valid VM`, {
    issues: safeIssues(issues),
  });
}

/** Another cluster cannot be asked: it may be lost, or may lie. @throws VirtxError conflict */
function requireOriginalOff({ backup }: RestoreSource, choice: DiskChoice, kind: RestoreKind): void {
  const risk = riskOfTwins(backup, kind, choice);
  if (risk === undefined || choice.original_off) return;
  throw new VirtxError(
    "conflict",
    msg`Cannot restore VM "${backup.vmdef.name}": ${risk}; confirm that it is off
      (original_off), or restore a copy under another name`,
  );
}

function tokenOf(mark: string, vmdef: Vmdef, basis: string): string {
  return mark + createHash("sha256").update(`${basis} ${definitionTag(vmdef)}`).digest("hex").slice(0, 28);
}

/** @throws VirtxError stale */
function confirmed(planned: Planned, { plan, backup }: RestoreRequest): Planned {
  if (plan === undefined || plan === planned.token) return planned;
  const why = msg`the restore no longer matches its dry run; nothing was changed, so try again`;
  throw new VirtxError("stale", msg`Cannot restore backup ${backup} of VM "${planned.vmdef.name}": ${why}`);
}

/** @throws VirtxError conflict */
function requireAccepted({ losses = [], vmdef }: Planned, { plan }: RestoreRequest): void {
  if (losses.length === 0 || plan !== undefined) return;
  const way = msg`To restore the backup all the same, send the plan of a dry run`;
  throw new VirtxError("conflict", msg`Cannot restore VM "${vmdef.name}": ${joined(losses, "; ")}. ${way}`);
}

/** A client that confirms the plan of an earlier dry run knows them. */
function newNotes({ notes }: RestorePlan, { plan }: RestoreRequest): readonly string[] {
  return plan === undefined ? notes : [];
}

function reportNotes(
  planned: RestorePlan,
  request: RestoreRequest,
  control: OperationControl,
  losses: readonly string[] = [],
): void {
  for (const note of newNotes(planned, request)) control.warn(note);
  for (const loss of losses) control.warn(safe(loss));
}

function verdictOf(planned: Planned, request: RestoreRequest, verdict: DefinitionVerdict): RestoreVerdict {
  const { vmdef, source, token, losses = [] } = planned;
  const unaccepted = request.plan === undefined ? losses : [];
  const notes = [...unaccepted, ...newNotes(planned, request).map(safe)].map((note) =>
    fieldIssue(NOTE_FIELD, note)
  );
  const warnings = [...notes, ...verdict.warnings];
  return {
    ...verdict,
    warnings,
    disks: diskSteps(vmdef, source.backup),
    vmdef,
    plan: token,
    ...losses.length > 0 && { losses: losses.map(String) },
  };
}
