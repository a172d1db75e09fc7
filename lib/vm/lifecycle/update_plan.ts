// SPDX-License-Identifier: GPL-2.0-or-later
import { withSnapshotFirmware } from "../../domain_xml/copies/snapshot_firmware.ts";
import { editWithEarlierDisks } from "../../domain_xml/edit/earlier_disks.ts";
import { editDomainXml } from "../../domain_xml/edit/edit.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { userDataIn } from "../../domain_xml/user_data.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { changesFirmware } from "../../model/definition/firmware.ts";
import { forArchitecture } from "../../model/definition/for_architecture.ts";
import { withImpliedGenid } from "../../model/definition/generation_id.ts";
import { Runstate } from "../../model/enums.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { jobWarning } from "../../host/exposed_vms.ts";
import { type Message, messageAt, msg, safe } from "../../model/message.ts";
import type { EditStep } from "../../model/live_edit.ts";
import { restoredFrom } from "../../model/storage/backup.ts";
import { withBackupPool } from "../../model/storage/backup_pool.ts";
import { allDisks, namedDisks, type Vmdef } from "../../model/vm.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { sourceObstacles, sourcesOf, withHostFiles } from "../changes/copies.ts";
import type { DefinitionChecker } from "../changes/definition_check.ts";
import { requireProtectedDisksKept } from "../changes/deletion_protection.ts";
import { unwiped } from "../changes/disks.ts";
import { firmwareObstacles, GUEST_FIELDS } from "../changes/firmware_change.ts";
import { type DefinitionChange, GuestEdit, type GuestEditOptions } from "../changes/guest_edit.ts";
import { LiveMove } from "../changes/live_move.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import { OfflineEdit } from "../changes/offline_edit.ts";
import { onlyWhileOff } from "../changes/only_while_off.ts";
import { planSnapshotEdit } from "../changes/snapshot_edit.ts";
import { requireStreamsKept } from "../changes/streamed_disks.ts";
import type { StartCheck } from "../changes/start_check.ts";
import { planUserData } from "../changes/user_data.ts";
import { requireValidChange } from "../changes/valid_change.ts";
import type { UpdateSource } from "../interfaces/update_source.ts";
import type { UpdateRequest } from "../interfaces/use_cases.ts";
import type { holdEndingLeases } from "../leases/ended_leases.ts";
import type { Precondition } from "../local/definition_tag.ts";
import { updateWipes } from "../luns/vm_wipes.ts";
import type { VmAssociations } from "../associations/associations.ts";
import type { DiskClaims } from "../ownership/claims.ts";
import { withNewDevices } from "../ownership/known_devices.ts";
import {
  type DiskRemovalPlanOptions,
  planBaseRemoval,
  planDiskRemoval,
  removalOfExisting,
  requireTrash,
} from "./disk_removal_plan.ts";
import { claimResources, collectInto, type Plan, type PlanMode, refusedPlan, warningsAbout } from "./plan.ts";
import {
  CHANGEABLE,
  editableDefinition,
  type PreconditionOptions,
  requireNoSavedMemory,
  requireOwnership,
  requireUnchanged,
} from "./preconditions.ts";
import { withDiskHistory } from "../../domain_xml/disk_history.ts";
import { unacceptedLosses } from "./update_losses.ts";
import { type DiskIdentityOptions, identifyDisks } from "../changes/disk_identities.ts";
import { withIsolation, withoutIsolation } from "../../domain_xml/isolation.ts";
import type { VmWork } from "../changes/work.ts";
import { withSubstitutes } from "../../domain_xml/copies/substitutes.ts";
import { checkHardware } from "../changes/hardware_check.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";

/** Dependencies of {@link planUpdate}. */
export interface UpdatePlanOptions
  extends DiskIdentityOptions, GuestEditOptions, PreconditionOptions, DiskRemovalPlanOptions {
  readonly storage:
    & GuestEditOptions["storage"]
    & Pick<
      Storage,
      | "appliances"
      | "backups"
      | "contents"
      | "layers"
      | "pools"
      | "reach"
      | "states"
      | "streamFiles"
      | "tpm"
      | "trash"
      | "variables"
    >;
  readonly associations: Pick<VmAssociations, "effectsOf">;
  readonly platform: ClusterPlatform;
  readonly checker: DefinitionChecker;
  readonly startCheck: StartCheck;
  readonly claims: DiskClaims;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  readonly work: Pick<VmWork, "requireFree" | "requireOpen">;
  readonly clock: () => number;
}

/** How the disks and the guest follow the new definition. */
type VmEdit = OfflineEdit | GuestEdit | LiveMove;

/** The steps that update a VM, in the order in which they are applied. */
export interface UpdateSteps {
  readonly wipes: ReturnType<typeof updateWipes> | undefined;
  /** Whether the VM gets other firmware, and so new UEFI variables. */
  readonly replacesFirmware: boolean;
  readonly endingLeases: Parameters<typeof holdEndingLeases>[1];
  readonly edit: VmEdit;
  readonly change: DefinitionChange["plan"];
  /** The files below other tools' overlays that go with them. */
  readonly bases: readonly string[];
  /** The work on the VM's snapshots that follows the change. */
  readonly snapshotWork: "merge" | "tidy" | undefined;
  /** Those of the plan's warnings that say how the result differs from the request. */
  readonly deviations: readonly Message[];
}

export interface UpdatePlan extends Plan<UpdateSteps> {
  /** If the VM has a guest: when each change would reach it. It is also set if there are obstacles. */
  readonly guestSteps?: readonly EditStep[] | undefined;
  /** Those that the request does not accept. A dry run names them, and a real run is refused. */
  readonly losses?: readonly Message[];
}

/**
 * Plans an update. Needs the VM's lock.
 * @throws VirtxError why the VM cannot be changed now, or the request is invalid
 */
export async function planUpdate(
  o: UpdatePlanOptions,
  uuid: string,
  request: UpdateRequest,
  precondition: Precondition,
  mode: PlanMode,
): Promise<UpdatePlan> {
  const { storage, platform, checker } = o;
  const { deletestorage, duplicateName } = request;
  const source = request.source ?? (restoredFrom(request.vmdef) ? backupSource(storage) : {});
  const { goesBack, foreignDisks } = source;
  const warnings: FieldIssue[] = [];

  // The VM as it is.
  const found = await o.vms.require(uuid, "update", request.apply || mode.isAhead ? CHANGEABLE : OFF);
  const domain = mode.isAhead ? { ...found, runstate: Runstate.poweroff } : found;
  await requireOwnership(o, domain, "update", mode);
  await requireUnchanged(o, uuid, precondition, "update");
  await requireNoSavedMemory(o, uuid, "update");
  if (!mode.isDryRun) await source.prepare?.();
  const { xml, secretXml } = await editableDefinition(o, uuid, "update");
  const { def: old } = parseDomainXml(xml);
  const what = msg`change VM "${old.name}"`;

  // The requested definition.
  const implied = withImpliedGenid(request.vmdef, old);
  const requested = goesBack || source.replacesDisks
    ? implied
    : await withBackupPool(implied, old, storage.pools);
  requireValidChange(requested, old, foreignDisks);
  if (!goesBack) requireNone(firmwareObstacles(requested, old, request.dropsecureboot), what);
  const userData = await planUserData(storage.tpm, requested, source.userData ?? userDataIn(xml), {
    isDryRun: mode.isDryRun,
    control: collectInto(warnings, "vmdef.user_data"),
  });
  const identified = await identifyDisks(o, {
    vm: uuid,
    def: userData.def,
    present: { def: old, xml },
    goesBack: goesBack !== undefined,
    deletesStorage: deletestorage,
  });
  warnings.push(...identified.warnings);
  const adapted = forArchitecture(identified.def, o.monitor.context(old.firmware).arch, old);
  warnings.push(...adapted.warnings);
  const vmdef = await platform.resolve(adapted.def, old, collectInto(warnings, "vmdef.cpudef.model"));
  const taken = claimResources(o.claims, mode, uuid, vmdef, old);
  const edit = await chooseEdit(o, { ...domain, xml }, old, { ...request, vmdef }, mode);
  const hasGuest = !(edit instanceof OfflineEdit);
  const now = o.clock();
  const tag = `${uuid}.${now}`;
  const checked = await checker.check({
    vm: uuid,
    def: await withHostFiles(o, xml, edit.def),
    old,
    tag,
    taken,
    duplicateName,
    guestMiB: OFF.includes(found.runstate) ? 0 : found.stats.memory_capacity,
    isConfirmed: !mode.isDryRun,
    foreignDisks,
    goesBack: goesBack !== undefined,
  });
  const { def } = checked.plan;
  warnings.push(...checked.warnings.filter(({ field }) => !goesBack || !GUEST_FIELDS.includes(field)));
  const context = await platform.context(def.firmware);
  const editXml = goesBack ? editWithEarlierDisks : editDomainXml;
  const obstacles = [
    ...identified.obstacles,
    ...withoutReturningDisks(checked.obstacles, def, source),
    ...hasGuest ? onlyWhileOff(old, vmdef) : [],
  ];
  if (obstacles.length > 0) {
    // Only a dry run shows the steps of a refused update.
    const guest = hasGuest && mode.isDryRun ? await edit.preview(xml, editXml(xml, def, context)) : undefined;
    return {
      ...refusedPlan(what, [...obstacles, ...guest?.obstacles ?? []], warnings),
      guestSteps: guest?.steps,
    };
  }

  // The disks that it loses, and its snapshots.
  const dropped = deletestorage
    ? checked.plan.dropped.filter(({ path }) => !identified.kept.includes(path))
    : [];
  if (dropped.length > 0) await o.holders.requireSole(uuid);
  const { remove, kept } = await planDiskRemoval(o, uuid, dropped, {
    ...mode,
    isReplaced: source.replacesDisks,
  });
  await requireTrash(o, uuid, "update", remove, mode);
  const snapshots = await planSnapshotEdit(o, {
    xml,
    old,
    plan: checked.plan,
    tag,
    hasGuest,
    goesBack,
    deleted: [...remove.keys()],
    mayDrop: request.dropsnapshots ?? false,
  });
  const paths = new Set(allDisks(vmdef).map(({ path }) => path));
  const leaving = new Map([...remove].filter(([path]) => !snapshots.retained.includes(path)));
  const bases = await planBaseRemoval(o, { uuid, xml, def: old }, leaving, {
    ...mode,
    isReplaced: source.replacesDisks,
    isNeeded: (path) =>
      paths.has(path) || foreignDisks?.includes(path) || isSnapshotFile(path) || path in readTree(xml).disks,
  });
  await requireTrash(o, uuid, "update", bases.remove, mode);
  const unwipedLuns = deletestorage
    ? unwiped(allDisks(old).filter(({ path }) => !paths.has(path)))
    : undefined;
  const strandsSnapshots = source.replacesDisks && !foreignDisks?.length &&
    (await o.hypervisor.kept(uuid)).snapshots;
  const diskWarnings = warningsAbout("vmdef.disks", [
    ...strandsSnapshots
      ? [
        msg`libvirt's own snapshots stay with the replaced files; unless you undo this, forget them with
          virsh snapshot-delete --metadata`,
      ]
      : [],
    ...snapshots.notes.map(safe),
    ...kept,
    ...bases.kept,
    unwipedLuns && safe(unwipedLuns),
  ]);
  warnings.push(...diskWarnings);

  // The new domain XML, and how the guest follows it.
  const replacesFirmware = changesFirmware(vmdef, old);
  // An earlier definition may be from before an upgrade of QEMU.
  const fit = (xml: string) =>
    withSubstitutes(xml, !hasGuest && (goesBack || source.replacesDisks) ? context : {});
  const requestedXml = (before: string): string => {
    const changed = editXml(replacesFirmware ? withSnapshotFirmware(before, old) : before, def, context);
    const linked = request.isolated === undefined
      ? changed
      : request.isolated
      ? withIsolation(changed, now)
      : withoutIsolation(changed);
    const layered = snapshots.edit(withDiskHistory(linked, before));
    return withNewDevices(storage, userData.edit(source.edit?.(layered) ?? layered), before);
  };
  const { xml: newXml, warnings: substituted } = fit(requestedXml(xml));
  const hardware = await checkHardware(o.hypervisor, newXml, xml);
  warnings.push(...warningsAbout("vmdef", substituted.map(safe)), ...hardware.warnings);
  if (hardware.obstacles.length > 0) return refusedPlan(what, hardware.obstacles, warnings);
  const guest = hasGuest ? await edit.preview(xml, newXml) : undefined;
  if (guest?.obstacles.length) {
    return { ...refusedPlan(what, guest.obstacles, warnings), guestSteps: guest.steps };
  }
  if (guest?.steps.some(({ field, when }) => when === "now" && field === "disks")) {
    warnings.push(...warningsAbout("vmdef.disks", [await jobWarning(o.hypervisor, { uuid, xml }, "drain")]));
  }
  if (edit instanceof GuestEdit) await edit.checkHotplug(xml, newXml);
  const replaces = hasGuest ? undefined : await source.machineState?.(uuid, vmdef, newXml);

  const steps: UpdateSteps = {
    wipes: o.wipesLuns ? updateWipes(uuid, vmdef, { def: old, xml }, storage) : undefined,
    replacesFirmware,
    endingLeases: { vm: uuid, old, def, removed: [...remove.keys()], hasGuest },
    edit,
    change: {
      op: "update",
      vm: uuid,
      oldXml: xml,
      newXml,
      ...secretXml !== undefined &&
        { secret: { oldXml: secretXml, newXml: fit(requestedXml(secretXml)).xml } },
      provision: snapshots.provision,
      remove: new Map([
        ...leaving,
        ...bases.remove,
        ...await removalOfExisting(storage, snapshots.obsolete),
      ]),
      hasGuest,
      ...replaces && { replaces },
      streams: request.streams,
      ifAltered: goesBack || source.replacesDisks ? "warn" : "refuse",
      duplicateName,
      confirm: async (recorded) =>
        requireNone(await checker.taken(uuid, vmdef, old, checked.plan, [], { recorded }), what),
    },
    bases: [...bases.remove.keys()],
    snapshotWork: snapshots.needsMerge ? "merge" : goesBack === "revert" ? "tidy" : undefined,
    deviations: [...checked.misnamed, ...diskWarnings].map((warning) => messageAt(warning, "message")),
  };
  const hasBackups = async (): Promise<boolean> => (await (await storage.backups()).list(uuid)).length > 0;
  const effects = await o.associations.effectsOf({
    uuid,
    before: old,
    after: def,
    history: { xml, hasBackups },
  });
  // A guest is only restarted for what it cannot take at once.
  const starts = request.starts && (guest?.steps.some(({ when }) => when === "next") ?? true);
  const startFailures = starts ? await startFailuresOf(o, found, newXml) : [];
  const losses = unacceptedLosses(request, { old, def: vmdef, deleted: [...remove.keys()], effects });
  return { what, steps, obstacles: [], warnings, effects, losses, startFailures, guestSteps: guest?.steps };
}

async function startFailuresOf(
  { hypervisor, startCheck }: UpdatePlanOptions,
  { uuid, runstate }: DefinedDomain,
  newXml: string,
): Promise<readonly FieldIssue[]> {
  const guest = OFF.includes(runstate) ? undefined : showDomain(uuid, await hypervisor.liveXml(uuid)).def;
  return await startCheck.afterChange(uuid, newXml, guest);
}

/** The source of a restore in place. The request's disks name the backup. */
function backupSource(storage: Pick<Storage, "backups">): UpdateSource {
  return {
    replacesDisks: true,
    async machineState(uuid, def, xml) {
      const { stateInPlace } = await import("../changes/restoring.ts");
      return { by: "restore", state: await stateInPlace(storage, uuid, def, xml) };
    },
  };
}

/** A disk that is still in the trash cannot be inspected. Another VM may still have its path. */
function withoutReturningDisks(
  obstacles: readonly DefinitionObstacle[],
  def: Vmdef,
  { returningDisks = [] }: UpdateSource,
): readonly DefinitionObstacle[] {
  const fields = namedDisks(def).filter(([, { path }]) => returningDisks.includes(path))
    .map(([name]) => `${name}.path`);
  return obstacles.filter(({ code, field }) => code === "disk_in_use" || !fields.includes(field));
}

/** @throws VirtxError why the disks or the guest cannot follow the change */
async function chooseEdit(
  o: UpdatePlanOptions,
  domain: DefinedDomain,
  old: Vmdef,
  { vmdef: def, apply, forceeject = false }: UpdateRequest,
  { isDryRun }: PlanMode,
): Promise<VmEdit> {
  const { hypervisor } = o;
  const what = msg`change VM "${old.name}"`;
  const hasCopies = sourcesOf(def).length > 0;
  const hasGuest = !OFF.includes(domain.runstate);
  requireProtectedDisksKept(old, def);
  requireNone(sourceObstacles(def, domain), what);
  const paths = (def: Vmdef): string => allDisks(def).map(({ path }) => path).join();
  if (paths(def) !== paths(old) || changesFirmware(def, old)) {
    o.work.requireFree(domain.uuid, "disk-change", what);
  }
  if (hasGuest && allDisks(def).some(({ backup, source }) => backup && source)) {
    const why = msg`a backup is only restored while it is off; stop it first, or use --restart`;
    throw new VirtxError("wrong_state", msg`Cannot ${what}: ${why}`);
  }
  await requireStreamsKept(o.storage, { xml: domain.xml, def, hasGuest }, what);
  // A restore copies nothing of the present disks, and must work whatever other tools have done to them.
  const copiesDisks = allDisks(def).some(({ source, backup }) => source && !backup);
  const kept = copiesDisks ? await hypervisor.kept(domain.uuid) : undefined;
  if (kept?.snapshots || kept?.checkpoints) {
    const why =
      msg`libvirt has snapshots or checkpoints of it, which a copy would lack; delete them first (virsh)`;
    throw new VirtxError("conflict", msg`Cannot ${what}: ${why}`);
  }
  // QEMU does not resize a disk that it is copying.
  const unlessBusy = (edit: VmEdit): VmEdit => {
    const grows = allDisks(edit.def).some(({ size }, at) => size !== allDisks(def)[at]?.size);
    if (grows) o.work.requireFree(domain.uuid, "disk-change", what);
    return edit;
  };
  if (apply === undefined || !hasGuest) return unlessBusy(await OfflineEdit.begin(o, domain, def, isDryRun));
  if (!await hypervisor.isPersistent(domain.uuid)) {
    throw new VirtxError("conflict", msg`Cannot ${what}: it is a transient domain`);
  }
  if (hasCopies) return await LiveMove.begin(o, domain, { old, def, mode: apply });
  return unlessBusy(await GuestEdit.begin({ ...o, forcesEject: forceeject }, domain, def, apply));
}
