// SPDX-License-Identifier: GPL-2.0-or-later
/** Where a new VM comes from: its request alone, another VM or its snapshot, a backup, or another product. */
import { buildDomainXml } from "../../domain_xml/build.ts";
import type { DomainContext } from "../../domain_xml/context.ts";
import { withCloudInstance } from "../../domain_xml/copies/cloud_instance.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { type StoredUserData, userDataIn } from "../../domain_xml/user_data.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import { inheritedInstance } from "../../model/definition/cloud_init_documents.ts";
import { changesFirmware } from "../../model/definition/firmware.ts";
import type { Mode } from "../../model/dry_run.ts";
import { Firmware } from "../../model/enums.ts";
import { type FieldIssue, ignoring } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { type BackedUpDisk, restoredFrom } from "../../model/storage/backup.ts";
import { isFromProxmox } from "../../model/storage/ova.ts";
import {
  allDisks,
  type DefinitionPermissions,
  isWritten,
  type VmCreateOptions,
  type Vmdef,
} from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { NewDisk } from "../../storage/drivers/driver.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type StoredVm, storedVmdef } from "../../storage/stored_vmdef.ts";
import { subjectOf } from "../associations/associations.ts";
import type { Predecessor } from "../associations/succession.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import { type LiveCloning, Original, type OriginalOptions } from "../changes/clones.ts";
import { sourceObstacles } from "../changes/copies.ts";
import type { PlannedDisk } from "../changes/disks.ts";
import { withSourceLayers } from "../changes/layered_disks.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import type { RestorePlan } from "../changes/restoring.ts";
import { requireValidClone } from "../changes/valid_change.ts";
import type { HeldSnapshot, SnapshotMachine, SnapshotUseCases } from "../interfaces/disk_use_cases.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { type PlanMode, warningsAbout } from "./plan.ts";

/** Dependencies of {@link openCreateSource}. */
export interface CreateSourceOptions extends OriginalOptions {
  readonly storage:
    & OriginalOptions["storage"]
    & Pick<Storage, "appliances" | "backups" | "pools" | "states" | "tpm" | "trash">;
  readonly platform: ClusterPlatform;
  readonly hooks: Pick<VmHooks, "planImport">;
  readonly liveClones: () => Promise<LiveCloning>;
  readonly snapshots: () => Promise<Pick<SnapshotUseCases, "openMachine">>;
}

/** Supplies what a new VM gets in addition to its request. */
export interface CreateSource {
  /** The operation for messages, if that is no create. */
  readonly what?: MessageLike;
  /** Whether the machine has run elsewhere, so that it may keep what a new one could not get yet. */
  readonly hasExisted?: boolean;
  /** Set if it brings a whole domain XML. Otherwise the request's is completed, see built_definition.ts. */
  readonly definition?: NewDefinition;
  /** Whether it was made for another host or QEMU, and gets the nearest hardware that this one has. */
  readonly takesSubstitutes?: boolean;
  readonly userData?: StoredUserData | undefined;
  /** The definition of the VM that it is a copy of. */
  original?(): Vmdef | Promise<Vmdef | undefined>;
  /** Tells the disks where their content is, if their `source` alone does not. */
  withContents?(def: Vmdef): Vmdef;
  /** The warnings that hold even if the definition is refused. */
  warnings?(uuid: string, def: Vmdef): readonly FieldIssue[];
  plan(vm: NewVm): Promise<SourcePlan>;
}

/** The definition that is checked, and how. */
export interface NewDefinition {
  readonly vmdef: Vmdef;
  /** What has been found before the check. */
  readonly obstacles?: readonly DefinitionObstacle[];
  readonly warnings?: readonly FieldIssue[];
  /** See DefinitionChecker.check. */
  readonly check: {
    readonly isConfirmed?: boolean;
    readonly isRestored?: boolean;
    readonly mayBeBases?: readonly string[];
  };
  /** The `mayBeBases` of the second check, which the journal makes. See DefinitionChecker.taken. */
  readonly confirmedBases?: readonly string[];
  /** Whether an obstacle of either check does not hold for this VM. */
  excuses?(obstacle: DefinitionObstacle): boolean;
  /** Puts into the domain XML what the `vmdef` only refers to. */
  edit?(xml: string): string;
}

/** A VM whose definition has passed the checks. */
interface NewVm {
  readonly uuid: string;
  /** With the actual sizes of existing disks. */
  readonly def: Vmdef;
  readonly requested: Vmdef;
  readonly provision: readonly PlannedDisk[];
  readonly context: DomainContext;
}

/** The part of the journalled change that a source decides. */
type Draft =
  & {
    readonly newXml: string;
    /** The same with its passwords, if it has any. */
    readonly secretXml?: string | undefined;
  }
  & Partial<Pick<ChangePlan, "arrivesFrom" | "provision" | "streams" | "copies" | "complete" | "onSnapshot">>;

/** A source's share of the plan. */
export interface SourcePlan {
  readonly obstacles?: readonly DefinitionObstacle[] | undefined;
  readonly warnings: readonly FieldIssue[];
  /** The domain XML, as far as it is known before the source is unpacked. */
  readonly xml: string;
  readonly predecessor?: Predecessor | undefined;
  /** The UUID of a running VM whose disks are copied. */
  readonly runningOriginal?: string | undefined;
  readonly bringsVariables?: boolean;
  /** Whether its disks exist with their data, so that none may be wiped. */
  readonly bringsDisks?: boolean;
  /** Whether it is defined even if this host lacks its hardware, since only a VM can be changed or moved. */
  readonly mustReturn?: boolean;
  /** Whether the VM's effects are reported by whoever has supplied it. */
  readonly hasOwnEffects?: boolean;
  /** Whether the VM may get a TPM whose keys are sealed to its present UEFI variables. */
  readonly bringsTpm?: boolean;
  /** Whether its UEFI variables must stay as they are, even if their keys are outdated. */
  readonly keepsVariables?: boolean;
  /** See CreateSteps.stage. */
  stage(staging: AsyncDisposableStack, control?: OperationControl): Promise<Draft>;
}

/** @throws VirtxError invalid: a disk names a source that the request does not have; see Original.read */
export async function openCreateSource(
  o: CreateSourceOptions,
  request: VmCreateOptions,
  mode: PlanMode,
): Promise<CreateSource> {
  const { vmdef, clone_of, snapshot, ova } = request;
  const requireSources = (xml?: string): void =>
    requireNone(sourceObstacles(vmdef, { xml, ova }), msg`create VM "${vmdef.name}"`);
  if (clone_of !== undefined && snapshot !== undefined) {
    const machine = await (await o.snapshots()).openMachine(clone_of, snapshot, mode);
    // A dry run reads no disk, so it holds nothing.
    if (mode.held) mode.held.use(machine);
    else machine[Symbol.dispose]();
    requireValidClone(vmdef, parseDomainXml(machine.xml).def);
    requireSources(machine.xml);
    return snapshotSource(o, clone_of, machine);
  }
  if (clone_of !== undefined) {
    const original = await Original.read(o, clone_of, "clone", mode.isDryRun, true);
    requireValidClone(vmdef, parseDomainXml(original.xml).def);
    requireSources(original.xml);
    return cloneSource(o, clone_of, original, mode);
  }
  requireSources();
  const backup = restoredMachine(vmdef);
  const restored = backup && backupSource(o, backup);
  if (ova !== undefined) return importSource(o, { ...request, ova }, restored);
  return restored ?? requestSource(o);
}

/** A replica's request describes the VM as its source has it. */
export function takesSubstitutes(
  source: CreateSource,
  { arrivesFrom }: Pick<DefinitionPermissions, "arrivesFrom">,
): boolean {
  return source.takesSubstitutes === true || arrivesFrom !== undefined;
}

/** The backup that a VM is restored from. One that only gets a data disk from it is not that machine. */
function restoredMachine(def: Vmdef): BackedUpDisk | undefined {
  return isWritten(def.osdisk) && !def.osdisk.backup ? undefined : restoredFrom(def);
}

function requestSource({ storage }: CreateSourceOptions): CreateSource {
  return {
    async plan(vm) {
      const template = await storage.contents.storedVm(vm.requested.osdisk);
      const draft = withTemplateState(storage, vm, buildDomainXml(vm.uuid, vm.def, vm.context), template);
      return { warnings: [], xml: draft.newXml, stage: () => Promise.resolve(draft) };
    },
  };
}

function cloneSource(o: CreateSourceOptions, uuid: string, original: Original, mode: Mode): CreateSource {
  return {
    hasExisted: true,
    userData: userDataIn(original.xml),
    original: () => parseDomainXml(original.xml).def,
    warnings: (clone, def) => original.warnings(clone, def),
    async plan({ uuid: clone, def, provision, context }) {
      const draft = {
        ...original.plan(clone, def, context),
        provision: withSourceLayers(provision, original.xml),
      };
      // A real run makes this check when it takes the snapshot, for which it waits its turn.
      const warning = original.running && mode.isDryRun
        ? await (await o.liveClones()).check(uuid, provision.flatMap(({ disk }) => disk.source ?? []))
        : undefined;
      return {
        warnings: warningsAbout("clone_of", [warning]),
        xml: draft.newXml,
        predecessor: subjectOf(uuid, original.xml),
        runningOriginal: original.running,
        bringsVariables: true,
        stage: () => Promise.resolve(draft),
      };
    },
  };
}

/** @param uuid that of the VM which has the snapshot */
function snapshotSource(
  o: CreateSourceOptions,
  uuid: string,
  machine: HeldSnapshot & SnapshotMachine,
): CreateSource {
  const original = Original.ofDefinition(o, machine.xml);
  const withContent = (disk: NewDisk): NewDisk => {
    const { content, layers } = machine.disks.get(disk.source ?? "") ?? {};
    if (layers) return { ...disk, layers };
    return content ? { ...disk, staged: content } : disk;
  };
  return {
    hasExisted: true,
    takesSubstitutes: true,
    userData: machine.userData,
    original: () => machine.def,
    withContents(def) {
      const [osdisk = def.osdisk, ...disks] = allDisks(def).map(withContent);
      return { ...def, osdisk, disks };
    },
    warnings: (
      clone,
      def,
    ) => [...original.warnings(clone, def), ...warningsAbout("snapshot", machine.warnings)],
    plan({ uuid: clone, def, context }) {
      const { newXml, complete: copyPresentVariables } = original.plan(clone, def, context);
      const variables = changesFirmware(def, machine.def) ? undefined : machine.variables;
      const complete = async (): Promise<undefined> => {
        // The present ones are better than none: many systems only boot by an entry in them.
        await (variables ? o.storage.variables.installFirst(clone, variables) : copyPresentVariables?.());
        return await onStorage(msg`Cannot create VM "${def.name}"`, machine.requireUnchanged);
      };
      return Promise.resolve({
        warnings: [],
        xml: newXml,
        predecessor: subjectOf(uuid, machine.xml),
        bringsVariables: true,
        stage: () => Promise.resolve({ newXml, copies: "files", complete }),
      });
    },
  };
}

function backupSource(o: CreateSourceOptions, from: BackedUpDisk): CreateSource {
  return {
    takesSubstitutes: true,
    original: () =>
      onStorage(msg`Cannot restore backup ${from.name}`, async () => {
        // The plan for the disks reports a backup that is missing.
        const backup = await (await o.storage.backups()).find(from.vm, from.name).catch(
          ignoring("not_found"),
        );
        return backup && storedVmdef(backup.manifest.vmdef);
      }),
    async plan({ uuid, def, context }) {
      const { fittedToLibvirt, planRestore } = await import("../changes/restoring.ts");
      let operation: OperationControl | undefined;
      const planned = await planRestore(o, from, { uuid, def, context }, (text) => operation?.warn(text));
      const { warnings, predecessor, ...draft } = await fittedToLibvirt(o.hypervisor, planned, def);
      return {
        warnings: warningsAbout("vmdef", warnings.map(safe)),
        xml: draft.newXml,
        predecessor,
        bringsVariables: true,
        bringsTpm: true,
        stage(_staging, control) {
          operation = control;
          return Promise.resolve(draft);
        },
      };
    },
  };
}

/** @param restored set if the system disk comes from a backup, which then supplies the machine */
function importSource(
  o: CreateSourceOptions,
  request: VmCreateOptions & { readonly ova: string },
  restored: CreateSource | undefined,
): CreateSource {
  const { storage } = o;
  return {
    hasExisted: true,
    takesSubstitutes: true,
    async plan(vm) {
      const { uuid, def, context } = vm;
      const guest = await o.hooks.planImport?.({ options: request, def, context });
      const backup = await restored?.plan(vm);
      const isProxmox = isFromProxmox(request.ova);
      const exported = request.restore_domain && !isProxmox
        ? await planExportedDomain(o, request.ova, vm)
        : undefined;
      const xml = backup?.xml ?? exported?.newXml ?? buildDomainXml(uuid, def, context);
      return {
        obstacles: guest?.obstacles,
        warnings: [
          ...backup?.warnings ?? warningsAbout("vmdef", exported?.warnings.map(safe) ?? []),
          ...guest?.warnings ?? [],
        ],
        xml,
        predecessor: backup?.predecessor,
        bringsVariables: Boolean(backup ?? exported),
        bringsTpm: Boolean(backup ?? ((exported ?? isProxmox) && def.tpm)),
        async stage(staging, control) {
          const { stageImport } = await import("../changes/staged_import.ts");
          const staged = staging.use(await stageImport(storage.appliances, request, vm, control));
          const firmware = backup ? undefined : staged.firmware;
          const template = await storage.contents.storedVm(vm.requested.osdisk) ?? staged.stored;
          const draft = await backup?.stage(staging, control) ??
            withTemplateState(storage, vm, xml, template);
          const newXml = guest?.edit(draft.newXml) ?? draft.newXml;
          return {
            ...draft,
            ...firmware && { copies: "files" },
            ...guest && { streams: guest.streams },
            newXml,
            provision: staged.provision,
            async complete() {
              await staged.requireUnchanged();
              for (const warning of await guest?.complete(newXml, control?.signal) ?? []) {
                control?.warn(warning);
              }
              await exported?.complete?.();
              for (const warning of firmware?.warnings ?? []) control?.warn(warning);
              await firmware?.install(storage, uuid, newXml);
              return await draft.complete?.();
            },
          };
        },
      };
    },
  };
}

/** Plans the domain XML and TPM state that an export of virtxd has. */
async function planExportedDomain(
  { storage, hypervisor, shared: { reach } }: CreateSourceOptions,
  ova: string,
  { uuid, def, context }: NewVm,
): Promise<RestorePlan> {
  const { planDomain } = await import("../changes/staged_import.ts");
  const { fittedToLibvirt } = await import("../changes/restoring.ts");
  return await fittedToLibvirt(
    hypervisor,
    await planDomain(storage, ova, { uuid, def, context, reach }),
    def,
  );
}

/**
 * Gives a VM the cloud-init instance and the UEFI variables of its template. Many systems only boot by those
 * variables.
 */
function withTemplateState(
  storage: Pick<Storage, "variables">,
  { uuid, requested: def }: NewVm,
  xml: string,
  template: StoredVm | undefined,
): Draft {
  if (template === undefined) return { newXml: xml };
  const newXml = template.instance
    ? withCloudInstance(xml, inheritedInstance(uuid, def, template.def, template.instance))
    : xml;
  // They have the keys of Secure Boot, and each firmware has its own kind.
  const hasSameFirmware = def.firmware === Firmware.uefi &&
    Boolean(template.def.secure_boot) === Boolean(def.secure_boot);
  if (template.variables === "" || !hasSameFirmware) return { newXml };
  return {
    newXml,
    copies: "files",
    complete: async () => void await storage.variables.restore(uuid, template.variables),
  };
}
