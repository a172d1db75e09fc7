// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import { editWithEarlierDisks } from "../../domain_xml/edit/earlier_disks.ts";
import { editDomainXml } from "../../domain_xml/edit/edit.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { withholdSecrets } from "../../domain_xml/secrets.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import { readDefinition } from "../../host/definition.ts";
import type { DefinedDomain, HostMonitor } from "../../host/monitor.ts";
import type { Modernization, SecureBootStatus } from "../../model/api.gen.ts";
import { restoredFrom } from "../../model/storage/backup.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { errorMessage, isInvalid, VirtxError } from "../../model/error.ts";
import type { ApplyMode } from "../../model/live_edit.ts";
import { variablesPath } from "../../model/paths.ts";
import {
  allDisks,
  type DefinitionVerdict,
  type Disk,
  isWritten,
  outlivesVm,
  ownsStorage,
  type Vmdef,
  type VmDeleteOptions,
} from "../../model/vm.ts";
import { isWipedWithVm } from "../../model/wipe.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { MachineState } from "../../storage/state_copies.ts";
import type { Clock } from "../../std/clock.ts";
import type { FileMark } from "../../storage/drivers/file_mark.ts";
import type { PendingChanges } from "../local/pending_changes.ts";
import { holdEndingLeases } from "../leases/ended_leases.ts";
import { type LocalVms, offOrAhead } from "../local/local_vms.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import { deletionWipes, unmanagedDevices, updateWipes } from "../luns/vm_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskClaims } from "../ownership/claims.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { withNewDevices } from "../ownership/known_devices.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import { readable, unreadable } from "../local/readable.ts";
import { type ChangeOutcome, type UpdateRequest, withWarning } from "../interfaces/use_cases.ts";
import type { VmWork } from "./work.ts";
import type { ChangePlan } from "./change_plan.ts";
import type { Changes } from "./changes.ts";
import { CLOUD_INIT_FIELD } from "./cloud_init_warnings.ts";
import type { DefinitionChecker } from "./definition_check.ts";
import { definitionTag, type Precondition, requireTag } from "../local/definition_tag.ts";
import { sourceObstacles, sourcesOf, withHostFiles } from "./copies.ts";
import { requireProtectedDisksKept, requireUnprotected } from "./deletion_protection.ts";
import { unwiped } from "./disks.ts";
import { Generations } from "./generations.ts";
import { type DefinitionChange, GuestEdit, type GuestEditOptions } from "./guest_edit.ts";
import { deletedRetained, snapshotFiles } from "./layered_disks.ts";
import { LiveMove } from "./live_move.ts";
import { enrollmentSteps, leftAsItIs, stepsFor } from "./modernization.ts";
import { requireNone } from "./obstacles.ts";
import { OfflineEdit } from "./offline_edit.ts";
import { onlyWhileOff } from "./only_while_off.ts";
import type { UndoPlan } from "./undo_plan.ts";
import { requireValidChange } from "./valid_change.ts";
import type { Variables } from "./variables.ts";
import type { VmAssociations } from "../associations/associations.ts";
import { planSnapshotEdit } from "./snapshot_edit.ts";
import { changesFirmware } from "../../model/definition/firmware.ts";
import {
  firmwareObstacles,
  gatherVariables,
  GUEST_FIELDS,
  type HostsWithout,
  secureBoot,
  withoutOldVariables,
} from "./firmware_change.ts";
import { undoCommand } from "../../model/storage/trash.ts";
import { requireStreamsKept } from "./streamed_disks.ts";
import type { SnapshotUseCases } from "../interfaces/disk_use_cases.ts";
import { withSnapshotFirmware } from "../../domain_xml/copies/snapshot_firmware.ts";
import { heldDisks } from "../../domain_xml/writable_disks.ts";
import { isHostFile, supports } from "../../model/storage/disk_ref.ts";
import { planUserData } from "./user_data.ts";
import { userDataIn } from "../../domain_xml/user_data.ts";
import { asDeleted, keptDisksInSnapshots } from "./kept_disks.ts";
import { requireNoStream } from "../../domain_xml/copies/streams.ts";

/** Dependencies of {@link Updates}. */
export interface UpdatesOptions extends GuestEditOptions {
  readonly storage:
    & GuestEditOptions["storage"]
    & Pick<
      Storage,
      "appliances" | "backups" | "contents" | "layers" | "states" | "tpm" | "trash" | "variables"
    >;
  readonly monitor: HostMonitor;
  readonly platform: ClusterPlatform;
  readonly pending: Pick<PendingChanges, "forget">;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly associations: Pick<VmAssociations, "deleting" | "checkDelete">;
  readonly changes: Changes;
  readonly snapshots: () => Promise<Pick<SnapshotUseCases, "finishUpdate" | "releaseDisks">>;
  readonly checker: DefinitionChecker;
  readonly claims: DiskClaims;
  readonly owners: DiskOwners;
  readonly holders: VmHolders;
  readonly variables: Pick<Variables, "putAway">;
  readonly wipes: Pick<LunWipes, "wipe" | "check">;
  readonly hostsWithout?: HostsWithout | undefined;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  /** @throws VirtxError vm_busy: the VM is being backed up */
  readonly requireNoBackup: (uuid: string, what: string) => void;
  readonly clock: Clock;
}

/** The files that a change deletes: path → what identifies the file now, or undefined if there is none. */
type Removal = ReadonlyMap<string, FileMark | undefined>;

/** What an update does beside changing the definition. */
type VmEdit = OfflineEdit | GuestEdit | LiveMove;

/** The states in which a definition can be changed, if the request says what becomes of a guest. */
const CHANGEABLE: readonly Runstate[] = [...OFF, Runstate.running, Runstate.paused];

/** Changes VMs of this host, deletes those that are off, and deletes the disks that they lose. */
export class Updates {
  readonly #o: UpdatesOptions;

  constructor(options: UpdatesOptions) {
    this.#o = options;
  }

  async checkUpdate(
    uuid: string,
    { vmdef, deletestorage, apply, duplicateName, dropsnapshots = false, dropsecureboot, revert, isAhead }:
      UpdateRequest,
    precondition?: Precondition,
  ): Promise<DefinitionVerdict> {
    const { platform, vms, work, claims, checker } = this.#o;
    return await work.onStorage(uuid, "update", async () => {
      const domain = await vms.require(uuid, "update", apply || revert || isAhead ? CHANGEABLE : OFF);
      await this.#requireTag(uuid, precondition, "update");
      await this.#requireNoSavedMemory(uuid, "update");
      const { def: old } = readable(domain, "update");
      requireValidChange(vmdef, old);
      if (!revert) requireNone(firmwareObstacles(vmdef, old, dropsecureboot), `change VM "${old.name}"`);
      const present = revert?.userData ?? userDataIn(domain.xml);
      const userData = await planUserData(this.#o.storage.tpm, vmdef, present, DRY_RUN);
      vmdef = await platform.resolve(userData.def, old);
      const asThen = isAhead ? { ...domain, runstate: Runstate.poweroff } : domain;
      const guest = await this.#beginEdit(asThen, old, vmdef, apply, true);
      const taken = claims.issues(uuid, vmdef, old);
      const def = await withHostFiles(this.#o, domain.xml, guest.def);
      const checked = await checker.check({
        vm: uuid,
        def,
        old,
        tag: uuid,
        taken,
        duplicateName,
        guestMiB: guestMiB(domain),
      });
      if (deletestorage) await this.#requireTrash(uuid, "update", removable(checked.plan.dropped), DRY_RUN);
      if (guest instanceof OfflineEdit && checked.obstacles.length > 0) return checker.verdict(checked);
      const layered = checked.obstacles.length > 0 ? undefined : await planSnapshotEdit(this.#o, {
        xml: domain.xml,
        old,
        plan: checked.plan,
        tag: uuid,
        hasGuest: !(guest instanceof OfflineEdit),
        deleted: deletestorage ? removable(checked.plan.dropped) : [],
        mayDrop: dropsnapshots,
        goesBack: revert && "revert",
      });
      const notes = layered?.notes.map((message) => ({ field: "vmdef.disks", message })) ?? [];
      const warnings = [
        ...checked.warnings.filter(({ field }) => !revert || !GUEST_FIELDS.includes(field)),
        ...notes,
      ];
      const editXml = revert ? editWithEarlierDisks : editDomainXml;
      const edited = editXml(domain.xml, checked.plan.def, await platform.context(def.firmware));
      const newXml = userData.edit(layered?.edit(edited) ?? edited);
      revert?.edit(newXml);
      if (guest instanceof OfflineEdit) return checker.verdict({ ...checked, warnings });
      const barred = onlyWhileOff(old, vmdef);
      const { steps, obstacles } = await guest.preview(domain.xml, newXml);
      const verdict = checker.verdict({
        ...checked,
        warnings,
        obstacles: [...checked.obstacles, ...barred, ...obstacles],
      });
      if (verdict.fits && guest instanceof GuestEdit) await guest.checkHotplug(domain.xml, newXml);
      return { ...verdict, steps };
    });
  }

  /**
   * Plans an undo from the VM's present definition, and makes the checks that do not need the earlier disks
   * in their places.
   * @returns the plan, with the precondition for its {@link update}
   */
  async checkUndo(
    uuid: string,
    planFrom: (def: Vmdef, xml: string) => Promise<UndoPlan>,
  ): Promise<UndoPlan & { readonly precondition: Precondition }> {
    const { hypervisor, vms, work } = this.#o;
    return await work.onStorage(uuid, "update", async () => {
      const domain = await vms.require(uuid, "update", OFF);
      await this.#requireHeld(domain, "update", DRY_RUN);
      await this.#requireNoSavedMemory(uuid, "update");
      readable(domain, "update");
      const xml = await hypervisor.definition(uuid);
      const { def: old } = showDomain(uuid, xml);
      const plan = await planFrom(old, xml);
      requireValidChange(plan.def, old);
      await this.#beginEdit(domain, old, plan.def, undefined, true);
      await this.#requireTrash(uuid, "update", plan.disks.flatMap(({ present }) => present || []), DRY_RUN);
      return { ...plan, precondition: (tag) => tag === definitionTag(old) };
    }, DRY_RUN);
  }

  /** @param earlierState set for an undo: the state that belongs to the disks of `vmdef` */
  async update(
    uuid: string,
    {
      vmdef,
      deletestorage,
      apply,
      duplicateName,
      dropsnapshots = false,
      dropsecureboot,
      forceeject,
      revert,
      streams,
    }: UpdateRequest,
    control?: OperationControl,
    precondition?: Precondition,
    earlierState?: MachineState,
  ): Promise<ChangeOutcome> {
    const { platform, vms, work, holders, claims, checker, changes, log, clock } = this.#o;
    return await work.onStorage(uuid, "update", async () => {
      const started = clock();
      const domain = await vms.require(uuid, "update", apply ? CHANGEABLE : OFF);
      await this.#requireHeld(domain, "update");
      await this.#requireTag(uuid, precondition, "update");
      await this.#requireNoSavedMemory(uuid, "update");
      await revert?.prepare?.();
      const { xml, secretXml } = await this.#editable(uuid);
      const { def: old } = parseDomainXml(xml);
      requireValidChange(vmdef, old);
      if (!earlierState && !revert) {
        requireNone(firmwareObstacles(vmdef, old, dropsecureboot), `change VM "${old.name}"`);
      }
      const present = revert?.userData ?? userDataIn(xml);
      const userData = await planUserData(this.#o.storage.tpm, vmdef, present, { control });
      vmdef = await platform.resolve(userData.def, old, control);
      using claim = claims.take(uuid, vmdef, old);
      const tag = `${uuid}.${started}`;
      const taken = claim.issues;
      const edit = await this.#beginEdit({ ...domain, xml }, old, vmdef, apply, false, forceeject);
      const hasGuest = !(edit instanceof OfflineEdit);
      const def = await withHostFiles(this.#o, xml, edit.def);
      const checked = await checker.check({
        vm: uuid,
        def,
        old,
        tag,
        taken,
        duplicateName,
        isConfirmed: true,
      });
      requireNone(
        [...checked.obstacles, ...hasGuest ? onlyWhileOff(old, vmdef) : []],
        `change VM "${old.name}"`,
      );
      const { plan } = checked;
      if (deletestorage && plan.dropped.length > 0) await holders.requireSole(uuid);
      const { remove, kept: keptDisks } = await this.#deletable(
        uuid,
        deletestorage ? plan.dropped : [],
        restoredFrom(vmdef) !== undefined || earlierState !== undefined,
      );
      await this.#requireTrash(uuid, "update", [...remove.keys()]);
      const goesBack = revert ? "revert" : earlierState && "undo";
      const layered = await planSnapshotEdit(this.#o, {
        xml,
        old,
        plan,
        tag,
        hasGuest,
        goesBack,
        deleted: [...remove.keys()],
        mayDrop: dropsnapshots,
      });
      const removed = [...remove].filter(([path]) => !layered.retained.includes(path));
      if (this.#o.wipesLuns) {
        await this.#o.wipes.wipe(updateWipes(uuid, vmdef, { def: old, xml }, this.#o.storage), control);
      }
      const loss = { vm: uuid, old, def: plan.def, removed: [...remove.keys()], hasGuest };
      const context = await platform.context(plan.def.firmware);
      const completed = (after: string): string =>
        userData.edit(revert ? revert.edit(layered.edit(after)) : layered.edit(after));
      const editXml = goesBack ? editWithEarlierDisks : editDomainXml;
      const noted = (before: string): string =>
        changesFirmware(vmdef, old) ? withSnapshotFirmware(before, old) : before;
      const edited = (before: string) =>
        withNewDevices(this.#o.storage, completed(editXml(noted(before), plan.def, context)), before);
      const restored = hasGuest ? undefined : await this.#replacement(uuid, vmdef, edited(xml), earlierState);
      const former = changesFirmware(vmdef, old)
        ? await gatherVariables(this.#o.storage, uuid, xml)
        : undefined;
      const replaces = former ? withoutOldVariables(restored) : restored;
      const outcome = await this.#carryOut(edit, control, {
        plan: {
          op: "update",
          vm: uuid,
          oldXml: xml,
          newXml: edited(xml),
          ...(secretXml !== undefined && { secret: { oldXml: secretXml, newXml: edited(secretXml) } }),
          provision: layered.provision,
          remove: new Map([...removed, ...await this.#marked(layered.obsolete)]),
          hasGuest,
          ...replaces && { replaces },
          streams,
          duplicateName,
          confirm: async (recorded) =>
            requireNone(
              await checker.taken(uuid, vmdef, old, plan, [], { recorded }),
              `change VM "${old.name}"`,
            ),
        },
        holdLeases: () => holdEndingLeases(this.#o.storage, loss),
        apply: (change) => changes.apply(change, control),
      });
      for (const { field, message } of checked.warnings) {
        if ([CLOUD_INIT_FIELD, "custom", ...goesBack ? [] : GUEST_FIELDS].includes(field)) {
          control?.warn(message);
        }
      }
      const unprepared = former && await (await secureBoot()).prepareVariables(this.#o, uuid, { former });
      if (unprepared) control?.warn(unprepared);
      log.info("VM updated", { vm: uuid, name: vmdef.name, ms: clock() - started });
      const kept = new Set(allDisks(vmdef).map(({ path }) => path));
      const dropped = allDisks(old).filter(({ path }) => !kept.has(path));
      const misnamed = checked.misnamed.map(({ message }) => message);
      const tidied = revert || layered.needsMerge
        ? await (await this.#o.snapshots()).finishUpdate(uuid, layered.needsMerge, control)
        : {};
      return [
        ...misnamed,
        ...layered.notes,
        tidied.warning,
        keptDisks,
        deletestorage ? unwiped(dropped) : undefined,
      ].reduce(
        withWarning,
        { ...tidied.trash && { trash: tidied.trash }, ...outcome },
      );
    }, { signal: control?.signal });
  }

  /** Undefined unless the update is a restore in place, or undoes one. */
  async #replacement(
    uuid: string,
    def: Vmdef,
    xml: string,
    earlierState: MachineState | undefined,
  ): Promise<ChangePlan["replaces"]> {
    if (earlierState) return { by: "undo", state: earlierState };
    if (!restoredFrom(def)) return undefined;
    const { stateInPlace } = await import("./restoring.ts");
    return { by: "restore", state: await stateInPlace(this.#o.storage, uuid, def, xml) };
  }

  /** Chooses how the disks and the guest follow the change. @throws VirtxError why they cannot */
  async #beginEdit(
    domain: DefinedDomain,
    old: Vmdef,
    def: Vmdef,
    mode: ApplyMode | undefined,
    isDryRun = false,
    forcesEject = false,
  ): Promise<VmEdit> {
    const { hypervisor } = this.#o;
    requireProtectedDisksKept(old, def);
    const verb = `change VM "${old.name}"`, hasCopies = sourcesOf(def).length > 0;
    requireNone(sourceObstacles(def, domain), verb);
    const paths = (def: Vmdef) => allDisks(def).map(({ path }) => path).join();
    if (paths(def) !== paths(old) || changesFirmware(def, old)) this.#o.requireNoBackup(domain.uuid, verb);
    if (allDisks(def).some(({ backup, source }) => backup && source) && !OFF.includes(domain.runstate)) {
      const why = "a backup is only restored while it is off; stop it first, or use --restart";
      throw new VirtxError("wrong_state", `Cannot ${verb}: ${why}`);
    }
    const hasGuest = !OFF.includes(domain.runstate);
    await requireStreamsKept(this.#o.storage, { xml: domain.xml, def, hasGuest }, verb);
    const kept = hasCopies ? await hypervisor.kept(domain.uuid) : undefined;
    if (kept?.snapshots || kept?.checkpoints) {
      const why =
        "libvirt has snapshots or checkpoints of it, which a copy would lack; delete them first (virsh)";
      throw new VirtxError("conflict", `Cannot ${verb}: ${why}`);
    }
    // QEMU does not resize a disk that it is copying.
    const unlessBusy = (edit: VmEdit): VmEdit => {
      const grows = allDisks(edit.def).some(({ size }, at) => size !== allDisks(def)[at]?.size);
      if (grows) this.#o.requireNoBackup(domain.uuid, verb);
      return edit;
    };
    if (mode === undefined || OFF.includes(domain.runstate)) {
      return unlessBusy(await OfflineEdit.begin(this.#o, domain, def, isDryRun));
    }
    if (!await hypervisor.isPersistent(domain.uuid)) {
      throw new VirtxError("conflict", `Cannot ${verb}: it is a transient domain`);
    }
    if (hasCopies) return await LiveMove.begin(this.#o, domain, { old, def, mode });
    return unlessBusy(await GuestEdit.begin({ ...this.#o, forcesEject }, domain, def, mode));
  }

  async #carryOut(edit: VmEdit, control: OperationControl | undefined, change: DefinitionChange) {
    const { vms, pending } = this.#o;
    try {
      return await edit.carryOut(change, control);
    } finally {
      pending.forget(await vms.refresh(change.plan.vm));
    }
  }

  /** Makes sure that no other host has taken the VM. */
  async #requireHeld({ uuid, runstate }: DefinedDomain, verb: string, mode: Mode = {}): Promise<void> {
    const { holders } = this.#o;
    if (OFF.includes(runstate)) await holders.requireIdle(uuid, verb, mode);
    else await holders.requireLeasedGuest(uuid, verb, mode);
  }

  /** See VmUseCases.secureBoot. */
  async secureBoot(uuid: string): Promise<SecureBootStatus> {
    const { hypervisor, storage, vms } = this.#o;
    const xml = vms.find(uuid, "read").xml ?? await hypervisor.definition(uuid);
    return await (await import("./secure_boot.ts")).secureBootStatus(storage, xml);
  }

  /** See VmUseCases.modernize. */
  async modernize(
    uuid: string,
    { isDryRun, enrolls }: { readonly isDryRun: boolean; readonly enrolls?: boolean },
  ): Promise<Modernization> {
    const { vms, work, changes, log } = this.#o;
    const verb = enrolls ? "enroll the CAs in" : "modernize";
    const cannot = `Cannot ${vms.what(uuid, verb)}`;
    return await work.onStorage(uuid, verb, async () => {
      vms.find(uuid, verb);
      const { xml, secretXml } = await this.#editable(uuid, verb);
      const steps = await (enrolls ? enrollmentSteps : stepsFor)(this.#o, uuid, xml);
      const obstacles = steps.flatMap(({ obstacle }) => obstacle ?? []);
      const warnings = [...enrolls ? [] : leftAsItIs(xml), ...steps.flatMap(({ warning }) => warning ?? [])];
      const told = { steps: steps.map(({ name, what }) => ({ name, what })), warnings };
      if (steps.length === 0) return { ...told, obstacles };
      const requireIdle = async () => {
        const domain = await vms.require(
          uuid,
          verb,
          steps.some(({ needsOff }) => needsOff) ? OFF : CHANGEABLE,
        );
        await this.#requireNoSavedMemory(uuid, verb);
        if (!await this.#o.hypervisor.isPersistent(uuid)) {
          throw new VirtxError("conflict", `${cannot}: it is transient`);
        }
        await this.#requireHeld(domain, verb, { isDryRun });
        return domain;
      };
      if (isDryRun) {
        await requireIdle().catch((error) => {
          if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
          obstacles.push(error.message.replace(`${cannot}: `, ""));
        });
        return { ...told, obstacles };
      }
      const domain = await requireIdle();
      if (obstacles.length > 0) throw new VirtxError("conflict", `${cannot}: ${obstacles.join("; ")}`);
      await vms.endCrashed(domain);
      const edited = (before: string) => steps.reduce((xml, step) => step.edit(xml), before);
      const each = (part: "prepare" | "verify" | "tidy") => async () => {
        for (const step of steps) {
          await step[part]?.().catch((error) => {
            throw VirtxError.wrap(error, cannot);
          });
        }
      };
      const uefi = await steps.find((step) => step.variables)?.variables?.().catch((error) => {
        throw VirtxError.wrap(error, cannot);
      });
      const { warning, trash } = await changes.apply({
        op: "update",
        vm: uuid,
        oldXml: xml,
        newXml: edited(xml),
        ...(secretXml !== undefined && { secret: { oldXml: secretXml, newXml: edited(secretXml) } }),
        provision: [],
        remove: new Map(),
        ...uefi && { replaces: { by: "firmware", state: { uefi } } },
        confirm: each("prepare"),
        verify: each("verify"),
      });
      await each("tidy")();
      await vms.refresh(uuid);
      log.info("VM modernized", { vm: uuid, steps: steps.map(({ name }) => name).join(", ") });
      const undo = trash && `to undo that: ${undoCommand(trash.id)}`;
      const later = OFF.includes(domain.runstate) ? undefined : "this takes effect at its next start";
      return {
        ...told,
        obstacles,
        warnings: [...told.warnings, warning, later, undo].filter((text) => text !== undefined),
      };
    });
  }

  async delete(
    uuid: string,
    { deletestorage, now, wipe, wiperate, pruned, hasMoved, alsoDisks, untilEmptied }: VmDeleteOptions,
    precondition?: Precondition,
    control?: OperationControl,
  ): Promise<ChangeOutcome> {
    const { vms, work, changes, log, clock } = this.#o;
    return await work.onStorage(uuid, "delete", async () => {
      const started = clock();
      const found = await this.#requireDeletable(uuid, deletestorage, precondition, { hasMoved, alsoDisks });
      const { def } = found;
      await vms.endCrashed(found.domain);
      const domain = await this.#releaseKeptDisks(found.domain, def, { deletestorage, now, wipe }, control);
      const own = deletestorage
        ? allDisks(def).filter((disk) => ownsStorage(disk) && !(wipe && isWipedWithVm(disk)))
        : [];
      const { remove, kept } = await this.#deletable(uuid, own);
      const loss = { vm: uuid, old: def, removed: [...remove.keys()] };
      const retained = deletestorage ? await this.#deletableRetained(uuid, domain.xml, alsoDisks) : [];
      const layers = await this.#marked([
        ...retained,
        ...snapshotFiles(domain.xml, def, [...loss.removed, ...retained]),
      ]);
      const plan: ChangePlan = {
        op: "delete",
        vm: uuid,
        oldXml: domain.xml,
        newXml: undefined,
        provision: [],
        remove: deletestorage
          ? new Map([...remove, ...layers, ...await this.#ownVariables(domain)])
          : new Map(),
        removeNow: now === true,
        untilEmptied,
        pruned,
        // A disk that stays may be encrypted with keys that only the TPM has.
        keepsFirmware: !deletestorage ||
          allDisks(def).some((disk) => staysWritten(disk) && !(wipe && isWipedWithVm(disk))),
      };
      if (!now) await this.#requireTrash(uuid, "delete", [...plan.remove.keys()]);
      let outcome: ChangeOutcome | undefined;
      const deleteIt = async () => {
        await using _leases = await holdEndingLeases(this.#o.storage, loss);
        const losses = await this.#o.associations.deleting({ uuid, def, pruned }, async () => {
          outcome = withWarning(await changes.apply(plan), kept);
          await vms.refresh(uuid);
        });
        // Not in the outcome, whose warning changes the status to say that storage was left.
        for (const loss of losses) control?.warn(loss);
        const until = plan.keepsFirmware ? "forever" : now ? "now" : kept ? "forever" : "trash";
        await this.#retireTpm(domain, until).catch((error) =>
          logFailure(log, "warn", "cannot remove the TPM state of a deleted VM", error, { vm: uuid })
        );
        log.info("VM deleted", { vm: uuid, name: def.name, storage: deletestorage, ms: clock() - started });
      };
      try {
        // The wipe takes the LUNs before the VM loses them, so that no other VM gets them with its data.
        await (wipe
          ? this.#o.wipes.wipe(
            deletionWipes(uuid, { def, xml: domain.xml }, wipe, wiperate),
            control,
            deleteIt,
          )
          : deleteIt());
      } catch (error) {
        throw wipe && outcome ? VirtxError.wrap(error, `VM "${def.name}" is deleted`) : error;
      }
      const left = wipe ? unmanagedDevices(def) : deletestorage ? unwiped(allDisks(def)) : undefined;
      return withWarning(outcome ?? {}, left);
    });
  }

  /** Merges the snapshots of the disks that outlive a VM, unless its deletion would be refused anyway. */
  async #releaseKeptDisks(
    domain: DefinedDomain,
    def: Vmdef,
    { deletestorage, now, wipe }: VmDeleteOptions,
    control?: OperationControl,
  ): Promise<DefinedDomain> {
    const { uuid, xml } = domain;
    const { paths, warning } = keptDisksInSnapshots(xml, def);
    if (paths.length === 0) return domain;
    const own = deletestorage ? removable(allDisks(def)) : [];
    const others = await this.#o.owners.users(own, uuid, "any");
    const retained = deletestorage ? await this.#deletableRetained(uuid, xml, undefined) : [];
    snapshotFiles(xml, def, [...paths, ...retained, ...own.filter((path) => !others.has(path))]);
    if (!now) await this.#requireTrash(uuid, "delete", own);
    if (wipe) await this.#o.wipes.check(deletionWipes(uuid, { def, xml }, wipe));
    await (await this.#o.snapshots()).releaseDisks(uuid, paths, control);
    if (warning) control?.warn(warning);
    await this.#o.vms.refresh(uuid);
    return await this.#o.vms.require(uuid, "delete", OFF);
  }

  /** See TpmStates.retire. A TPM that an update has removed has left its state too. */
  async #retireTpm({ uuid, xml }: DefinedDomain, until: "forever" | "trash" | "now"): Promise<void> {
    const { storage } = this.#o;
    const removed = { vm: uuid, version: "2.0" } as const;
    const tpm = tpmOf(uuid, xml) ?? (await storage.tpm.read(removed) && removed);
    await storage.tpm.retire(tpm, until);
    if (tpm && until === "now") await new Generations(storage).reinstate(uuid);
  }

  /** The dry run of {@link delete}. Warns of disks that would be kept for another VM, and of losses. */
  async checkDelete(
    uuid: string,
    { deletestorage, now, wipe, wiperate, pruned, alsoDisks }: VmDeleteOptions,
    precondition?: Precondition,
    mode: Mode = DRY_RUN,
  ): Promise<string | undefined> {
    const { work, owners, wipes } = this.#o;
    return await work.onStorage(uuid, "delete", async () => {
      const { domain: { xml, runstate }, def } = await this.#requireDeletable(
        uuid,
        deletestorage,
        precondition,
        { ...mode, alsoDisks },
      );
      if (deletestorage && !now) await this.#requireTrash(uuid, "delete", removable(allDisks(def)), DRY_RUN);
      // A guest has its LUNs open, and holds their leases.
      if (wipe && OFF.includes(runstate)) {
        await wipes.check(deletionWipes(uuid, { def, xml }, wipe, wiperate));
      }
      const own = deletestorage ? allDisks(def).filter(ownsStorage).map(({ path }) => path) : [];
      const kept = [...await owners.users(own, uuid, "any")];
      const retained = deletestorage ? await this.#deletableRetained(uuid, xml, alsoDisks) : [];
      const released = keptDisksInSnapshots(xml, def);
      snapshotFiles(xml, def, [
        ...retained,
        ...released.paths,
        ...own.filter((path) => kept.every(([other]) => other !== path)),
      ]);
      return [
        ...kept.map(([path, user]) => `disk "${path}" is kept: it belongs to ${user}`),
        ...released.warning ? [released.warning] : [],
        ...await this.#o.associations.checkDelete({ uuid, def, pruned }),
      ].join("; ") ||
        undefined;
    }, DRY_RUN);
  }

  /** Refuses a change whose deleted files could not be restored. */
  async #requireTrash(
    uuid: string,
    verb: "update" | "delete",
    paths: readonly string[],
    mode: Mode = {},
  ): Promise<void> {
    const { storage, vms } = this.#o;
    const otherwise = verb === "delete" ? "delete the disks permanently (--now)" : "keep the old disk";
    await onStorage(
      `Cannot ${vms.what(uuid, verb)}`,
      () => storage.trash.requireTakes(paths, otherwise, mode),
    );
  }

  async #requireDeletable(
    uuid: string,
    withStorage: boolean,
    precondition: Precondition,
    mode: Mode & Pick<VmDeleteOptions, "hasMoved" | "alsoDisks"> = {},
  ) {
    const { vms, holders } = this.#o;
    // Before its state, so that nobody stops a guest only to be refused then.
    const isCached = vms.find(uuid, "delete").xml !== undefined;
    const xml = await (isCached ? this.#o.hypervisor.definition(uuid) : vms.askDefinition(uuid, "delete"));
    if (!mode.hasMoved) requireUnprotected(xml, vms.what(uuid, "delete"));
    const domain = await vms.require(uuid, "delete", offOrAhead(mode));
    await holders.requireIdle(uuid, "delete", mode);
    if (withStorage) await holders.requireSole(uuid);
    await this.#requireTag(uuid, precondition, "delete");
    const def = asDeleted(readable(domain, "delete").def, mode.alsoDisks);
    if (allDisks(def).some(outlivesVm)) requireNoStream(domain.xml, vms.what(uuid, "delete"));
    // Saved memory contains data that the guest has not written to its disks yet. So it may only be deleted
    // together with all of these disks.
    const isAllDeleted = withStorage && !allDisks(def).some(staysWritten);
    if (!isAllDeleted) await this.#requireNoSavedMemory(uuid, "delete");
    return { domain, def };
  }

  /**
   * Compares the precondition with the present definition in libvirt.
   * @throws VirtxError stale
   */
  async #requireTag(uuid: string, precondition: Precondition, verb: string): Promise<void> {
    if (precondition === undefined) return;
    requireTag(showDomain(uuid, await this.#o.hypervisor.definition(uuid)).def, precondition, verb);
  }

  /**
   * Refuses an operation on a VM whose memory libvirt has saved (virsh managedsave, or libvirt-guests when
   * the host shuts down). Its next start continues with the disks that it had then, whatever its definition
   * says. Another VM may have got one of them since, and both would write to it.
   * @throws VirtxError conflict
   */
  async #requireNoSavedMemory(uuid: string, verb: string): Promise<void> {
    const { hypervisor, vms } = this.#o;
    if (!(await hypervisor.kept(uuid)).managedSave) return;
    const help = `start it and shut it down first, or drop that (virsh managedsave-remove ${uuid})`;
    throw new VirtxError("conflict", `Cannot ${vms.what(uuid, verb)}: it has a managed save image; ${help}`);
  }

  /**
   * The present definition in libvirt, also if other tools have changed it. If it has passwords, also the
   * version with them, which never leaves this host.
   */
  async #editable(
    uuid: string,
    verb = "update",
  ): Promise<{ readonly xml: string; readonly secretXml: string | undefined }> {
    const full = await this.#o.hypervisor.definitionWithSecrets(uuid);
    const { flaw, summary } = readDefinition(full, uuid);
    const xml = withholdSecrets(full);
    if (flaw !== undefined || xml === undefined) throw unreadable(summary.name, verb, flaw ?? "");
    // Recovery takes no host paths from the shared journal alone.
    const needsOwnCopy = xml !== full || heldDisks(xml, "any").some((path) => isHostFile(path));
    return { xml, secretXml: needsOwnCopy ? full : undefined };
  }

  /**
   * Splits the disks into those that can be deleted and those that another VM uses, each of which is
   * described.
   */
  async #deletable(
    uuid: string,
    disks: readonly Disk[],
    isRestore = false,
  ): Promise<{ readonly remove: Removal; readonly kept: string | undefined }> {
    const { log, storage, owners } = this.#o;
    const paths = disks.filter(({ readonly }) => !readonly).map(({ path }) => path);
    const others = await owners.secure(uuid, paths);
    const remove = new Map<string, FileMark | undefined>();
    // Backups and templates name a read-only disk, and have no copy of it.
    const kept = disks.filter(({ readonly }) => readonly).map(({ path }) =>
      `disk "${path}" is kept: it is read-only`
    );
    for (const path of paths) {
      const user = others.get(path);
      if (user !== undefined) {
        log.warn("keeping a disk that another VM uses", { vm: uuid, path, user });
        kept.push(`disk "${path}" is kept: it belongs to ${user}`);
        continue;
      }
      if (isRestore && supports(path, "destroy")) {
        kept.push(`volume "${path}" is kept, as its pool has no trash; virtx storage delete frees it`);
        continue;
      }
      try {
        remove.set(path, await storage.disks.mark(path));
      } catch (error) {
        // A lost pool must not prevent the restore of its disks.
        const isLost = isRestore && error instanceof VirtxError && error.kind === "storage";
        if (!isInvalid(error) && !isLost) throw error;
        logFailure(log, "warn", "keeping a disk that is not a file", error, { vm: uuid, path });
        kept.push(`disk "${path}" is kept: ${errorMessage(error)}`);
      }
    }
    return { remove, kept: kept.length === 0 ? undefined : kept.join("; ") };
  }

  /** @param alsoDisks set if the VM leaves for a remote, and takes unmanaged disks along */
  async #deletableRetained(
    uuid: string,
    xml: string,
    alsoDisks: VmDeleteOptions["alsoDisks"],
  ): Promise<readonly string[]> {
    const paths = deletedRetained(xml, alsoDisks !== undefined);
    const others = paths.length > 0 ? await this.#o.owners.users(paths, uuid, "any") : undefined;
    return paths.filter((path) => !others?.has(path));
  }

  /** Those of the files that exist. */
  async #marked(paths: readonly string[]): Promise<Removal> {
    const marks = await Promise.all(
      paths.map(async (path) => [path, await this.#o.storage.disks.mark(path)] as const),
    );
    return new Map(marks.filter(([, mark]) => mark !== undefined));
  }

  /** The file with the VM's UEFI variables, if it is on shared storage and belongs to the VM. */
  async #ownVariables({ uuid, xml }: DefinedDomain): Promise<Removal> {
    const path = variablesPath(uuid);
    return new Map(variablesFile(xml) === path ? [[path, await this.#o.storage.disks.mark(path)]] : []);
  }
}

/** The memory that the VM has on this host already. */
function guestMiB({ runstate, stats }: DefinedDomain): number {
  return OFF.includes(runstate) ? 0 : stats.memory_capacity;
}

/** The paths of those disks that virtxd would delete. */
function removable(disks: readonly Disk[]): readonly string[] {
  return disks.filter((disk) => ownsStorage(disk) && !disk.readonly).map(({ path }) => path);
}

/** Whether a deletion with storage keeps this disk, although the guest can write to it. */
function staysWritten(disk: Disk): boolean {
  return isWritten(disk) && !ownsStorage(disk);
}
