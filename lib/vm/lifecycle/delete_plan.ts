// SPDX-License-Identifier: GPL-2.0-or-later
import { requireNoStream } from "../../domain_xml/copies/streams.ts";
import { VirtxError } from "../../model/error.ts";
import { joined, type Message, messageAt, msg, safe } from "../../model/message.ts";
import { supports } from "../../model/storage/disk_ref.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { variablesPath } from "../../model/paths.ts";
import {
  allDisks,
  type Disk,
  isWritten,
  outlivesVm,
  ownsStorage,
  type Vmdef,
  type VmDeleteOptions,
} from "../../model/vm.ts";
import { isWipedWithVm } from "../../model/wipe.ts";
import type { VmAssociations } from "../associations/associations.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import { requireUnprotected } from "../changes/deletion_protection.ts";
import { unwiped } from "../changes/disks.ts";
import { asDeleted, keptDisksInSnapshots } from "../changes/kept_disks.ts";
import { deletedRetained, snapshotFiles } from "../changes/layered_disks.ts";
import type { holdEndingLeases } from "../leases/ended_leases.ts";
import type { Precondition } from "../local/definition_tag.ts";
import { offOrAhead } from "../local/local_vms.ts";
import { readable } from "../local/readable.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import { deletionWipes, unmanagedDevices } from "../luns/vm_wipes.ts";
import {
  type DiskRemovalPlanOptions,
  planBaseRemoval,
  planDiskRemoval,
  type Removal,
  removalOfExisting,
  requireTrash,
} from "./disk_removal_plan.ts";
import { type Plan, warningsAbout } from "./plan.ts";
import { type PreconditionOptions, requireNoSavedMemory, requireUnchanged } from "./preconditions.ts";

/** Dependencies of {@link planDelete}. */
export interface DeletePlanOptions extends PreconditionOptions, DiskRemovalPlanOptions {
  readonly associations: Pick<VmAssociations, "checkDelete" | "effectsOf">;
  readonly wipes: Pick<LunWipes, "check">;
}

/** The steps that delete a VM, in the order in which they are applied. */
export interface DeleteSteps {
  readonly domain: DefinedDomain;
  /** See asDeleted. */
  readonly def: Vmdef;
  /** Whether a QEMU process must end first. It may still write to the disks, so the rest is planned again. */
  readonly hasQemu: boolean;
  /** The disks that outlive the VM, and need their snapshots merged first. The rest is then planned again. */
  readonly mergedDisks: readonly string[];
  /** The files below other tools' overlays that go with them. */
  readonly bases: readonly string[];
  readonly wipes: ReturnType<typeof deletionWipes> | undefined;
  readonly endingLeases: Parameters<typeof holdEndingLeases>[1];
  readonly change: ChangePlan;
  /** How long the state of its TPM stays. */
  readonly keepsTpm: "forever" | "trash" | "now";
  /** Those of the plan's warnings that say which storage is left. */
  readonly deviations: readonly Message[];
}

/**
 * Plans a deletion. Needs the VM's lock.
 * @param mode isMerged: the step for {@link DeleteSteps.mergedDisks} has been taken
 * @throws VirtxError why the VM cannot be deleted
 */
export async function planDelete(
  o: DeletePlanOptions,
  uuid: string,
  options: VmDeleteOptions,
  precondition: Precondition,
  mode: Mode & { readonly isMerged?: boolean },
): Promise<Plan<DeleteSteps>> {
  const { deletestorage, now, wipe, wiperate, pruned, alsoDisks, untilEmptied } = options;
  const { domain, def } = await requireDeletable(o, uuid, options, precondition, mode);
  const { xml, runstate } = domain;
  const hasQemu = runstate === Runstate.crashed
    ? await o.hypervisor.isActive(uuid)
    : runstate !== Runstate.poweroff;

  // The files that go with it.
  const disks = allDisks(def).filter((disk) => !(wipe && isWipedWithVm(disk)));
  const { remove, kept } = await planDiskRemoval(
    o,
    uuid,
    deletestorage ? disks.filter(ownsStorage) : [],
    mode,
  );
  const bases = await planBaseRemoval(o, { uuid, xml, def }, remove, mode);
  const retained = deletestorage ? await removableRetained(o, domain, alsoDisks !== undefined) : [];
  const merged: ReturnType<typeof keptDisksInSnapshots> = mode.isMerged
    ? { paths: [] }
    : keptDisksInSnapshots(xml, def);
  const layers = snapshotFiles(xml, def, [...remove.keys(), ...retained, ...merged.paths]);
  const isFinal = now || deletestorage && o.storage.trash.graceMs === 0;
  // apply has shown this loss in its plan.
  if (merged.snapshots !== undefined && !isFinal && !pruned) {
    const alternative = deletestorage ? msg`, or delete it permanently (--now)` : "";
    throw new VirtxError(
      "conflict",
      msg`Cannot ${o.vms.what(uuid, "delete")}: the trash cannot take the snapshots of its kept disks
        (${safe(merged.snapshots)}); delete them first (see [virtx snapshot list])${alternative}`,
    );
  }
  const lostSnapshots = merged.snapshots &&
    msg`the snapshots of its kept disks are deleted permanently: ${safe(merged.snapshots)}`;
  // Until the merge, some of these files have the latest data of a disk that stays.
  const ownLayers = merged.paths.length === 0 ? layers : [];
  const removal: Removal = deletestorage
    ? new Map([
      ...remove,
      ...bases.remove,
      ...await removalOfExisting(o.storage, [...retained, ...ownLayers]),
      ...await ownVariables(o, domain),
    ])
    : new Map();
  if (!now) await requireTrash(o, uuid, "delete", removal, mode);
  const destroyed = now || o.storage.trash.graceMs === 0 ? [] : destroyedAtOnce([...remove.keys()]);
  // apply has shown these losses in its plan, and a VM that leaves for a remote has a copy there.
  if (destroyed.length > 0 && !pruned && alsoDisks === undefined) {
    throw new VirtxError(
      "conflict",
      msg`Cannot ${o.vms.what(uuid, "delete")}: ${joined(destroyed, ", ")}; keep the disks, or delete them
        permanently (--now)`,
    );
  }

  const wipes = wipe && deletionWipes(uuid, { def, xml }, wipe, wiperate);
  // A guest has its LUNs open, and holds their leases.
  if (wipes && !hasQemu) await o.wipes.check(wipes);
  const unwipedLuns = wipe ? unmanagedDevices(def) : deletestorage ? unwiped(allDisks(def)) : undefined;
  const deviations = warningsAbout("deletestorage", [
    ...kept,
    ...bases.kept,
    unwipedLuns && safe(unwipedLuns),
  ]);
  // A real run reports these when it saves the associations.
  const losses = mode.isDryRun ? await o.associations.checkDelete({ uuid, def, pruned }) : [];

  // A disk that stays may be encrypted with keys that only the TPM has.
  const keepsFirmware = !deletestorage || disks.some(staysWritten);
  const steps: DeleteSteps = {
    domain,
    def,
    hasQemu,
    mergedDisks: merged.paths,
    bases: [...bases.remove.keys()],
    wipes,
    endingLeases: { vm: uuid, old: def, removed: [...remove.keys()] },
    change: {
      op: "delete",
      vm: uuid,
      oldXml: xml,
      newXml: undefined,
      provision: [],
      remove: removal,
      removeNow: now === true,
      untilEmptied,
      pruned,
      keepsFirmware,
    },
    keepsTpm: keepsFirmware ? "forever" : now ? "now" : kept.length > 0 ? "forever" : "trash",
    deviations: deviations.map((deviation) => messageAt(deviation, "message")),
  };
  const warnings = [
    ...deviations,
    ...warningsAbout("vm", [lostSnapshots, ...destroyed, ...losses]),
  ];
  // A switchover names its losses by a comparison with the remote.
  const effects = options.hasMoved
    ? []
    : await o.associations.effectsOf({ uuid, before: def, after: undefined });
  return { what: o.vms.what(uuid, "delete"), steps, obstacles: [], warnings, effects };
}

async function requireDeletable(
  o: DeletePlanOptions,
  uuid: string,
  { deletestorage, hasMoved, alsoDisks }: VmDeleteOptions,
  precondition: Precondition,
  mode: Mode,
): Promise<Pick<DeleteSteps, "domain" | "def">> {
  const { hypervisor, vms, holders } = o;
  const what = vms.what(uuid, "delete");
  // The protection comes before the state, so that nobody stops a guest only to be refused then.
  const isCached = vms.find(uuid, "delete").xml !== undefined;
  const xml = await (isCached ? hypervisor.definition(uuid) : vms.askDefinition(uuid, "delete"));
  if (!hasMoved) requireUnprotected(xml, what);
  const domain = await vms.require(uuid, "delete", offOrAhead(mode));
  await holders.requireIdle(uuid, "delete", mode);
  if (deletestorage) await holders.requireSole(uuid);
  await requireUnchanged(o, uuid, precondition, "delete");
  const def = asDeleted(readable(domain, "delete").def, alsoDisks);
  if (allDisks(def).some(outlivesVm)) requireNoStream(domain.xml, what);
  // Saved memory contains data that the guest has not written to its disks yet. So it may only be deleted
  // together with all of these disks.
  if (!deletestorage || allDisks(def).some(staysWritten)) await requireNoSavedMemory(o, uuid, "delete");
  return { domain, def };
}

/**
 * The disks that only the VM's snapshots have, unless another VM uses them.
 * @param isAll also those that are not managed, because the VM takes them along to a remote
 */
async function removableRetained(
  { owners }: DeletePlanOptions,
  { uuid, xml }: DefinedDomain,
  isAll: boolean,
): Promise<readonly string[]> {
  const paths = deletedRetained(xml, isAll);
  const users = paths.length > 0 ? await owners.users(paths, uuid, "any") : undefined;
  return paths.filter((path) => !users?.has(path));
}

function destroyedAtOnce(paths: readonly string[]): readonly Message[] {
  return paths.filter((path) => supports(path, "destroy"))
    .map((path) => msg`volume "${path}" cannot be restored, as its pool has no trash`);
}

/** The file with the VM's UEFI variables, if it is on shared storage and belongs to the VM. */
async function ownVariables({ storage }: DeletePlanOptions, { uuid, xml }: DefinedDomain): Promise<Removal> {
  const path = variablesPath(uuid);
  return new Map(variablesFile(xml) === path ? [[path, await storage.disks.mark(path)]] : []);
}

/** Whether a deletion with storage keeps this disk, although the guest can write to it. */
function staysWritten(disk: Disk): boolean {
  return isWritten(disk) && !ownsStorage(disk);
}
