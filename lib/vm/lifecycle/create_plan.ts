// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import { isOtherArchitecture } from "../../model/architecture.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import {
  type DefinitionPermissions,
  isProvisioned,
  namedDisks,
  type VmCreateOptions,
  type Vmdef,
} from "../../model/vm.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VmAssociations } from "../associations/associations.ts";
import { type Succession, succession } from "../associations/succession.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import type { DefinitionChecker } from "../changes/definition_check.ts";
import { secureBoot } from "../changes/firmware_change.ts";
import type { Imports } from "../changes/imports.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import type { StartCheck } from "../changes/start_check.ts";
import { provisioningWipes } from "../luns/vm_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskClaims } from "../ownership/claims.ts";
import { withNewDevices } from "../ownership/known_devices.ts";
import { builtDefinition } from "./built_definition.ts";
import {
  type CreateSource,
  type CreateSourceOptions,
  openCreateSource,
  type SourcePlan,
  takesSubstitutes,
} from "./create_sources.ts";
import { claimResources, type Plan, type PlanMode, refusedPlan, warningsAbout } from "./plan.ts";
import type { DiskIdentityOptions } from "../changes/disk_identities.ts";
import { withIsolation } from "../../domain_xml/isolation.ts";
import { isInNamesakePool } from "../../model/definition/free_paths.ts";
import { withSubstitutes } from "../../domain_xml/copies/substitutes.ts";
import { checkHardware } from "../changes/hardware_check.ts";

/** Dependencies of {@link planCreate}. */
export interface CreatePlanOptions extends CreateSourceOptions, DiskIdentityOptions {
  readonly storage:
    & DiskIdentityOptions["storage"]
    & CreateSourceOptions["storage"]
    & Pick<Storage, "disks" | "paths" | "pools">;
  readonly registry: Registry;
  readonly associations: VmAssociations;
  readonly checker: DefinitionChecker;
  readonly startCheck: StartCheck;
  readonly claims: DiskClaims;
  readonly imports: Imports;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
}

export type CreateRequest = VmCreateOptions & DefinitionPermissions;

/** The steps that create a VM, in the order in which they are applied. */
export interface CreateSteps {
  /** With the actual sizes of existing disks. */
  readonly def: Vmdef;
  /**
   * Unpacks the source if it needs that, and returns the change for the journal.
   * @param staging takes the temporary files, which must stay until the change is applied
   */
  readonly stage: (staging: AsyncDisposableStack, control?: OperationControl) => Promise<ChangePlan>;
  readonly wipes: ReturnType<typeof provisioningWipes> | undefined;
  /** Undefined unless the VM is a clone, or is restored from a backup. */
  readonly succession: Succession | undefined;
  readonly source: Pick<SourcePlan, "runningOriginal" | "bringsTpm" | "keepsVariables">;
}

/**
 * Plans a new VM. Needs its lock.
 * @param given a source that the request cannot name; see defined_sources.ts
 * @throws VirtxError why the request's source or UUID cannot be used
 */
export async function planCreate(
  o: CreatePlanOptions,
  uuid: string,
  request: CreateRequest,
  mode: PlanMode,
  given?: CreateSource,
): Promise<Plan<CreateSteps>> {
  const { storage, platform, checker } = o;
  const { duplicateName, arrivesFrom, replaces } = request;
  const what = given?.what ?? msg`create VM "${request.vmdef.name}"`;

  await requireUnusedUuid(o, request, what);
  const source = given ?? await openCreateSource(o, request, mode);
  const definition = source.definition ?? await builtDefinition(o, uuid, request, source, mode);
  const { vmdef } = definition;
  const warnings = [...definition.warnings ?? []];
  const holding = (obstacles: readonly DefinitionObstacle[]): readonly DefinitionObstacle[] =>
    obstacles.filter((obstacle) => !definition.excuses?.(obstacle));

  // What a VM that is deleted first has is free for its successor, so that is checked under its UUID.
  const successor = replaces === undefined || !mode.isDryRun
    ? undefined
    : await (await import("../changes/replacement.ts")).asSuccessor(o, replaces, vmdef, what);
  const owner = successor && replaces || uuid;
  const checked = await checker.check({
    vm: owner,
    def: source.withContents?.(successor ?? vmdef) ?? successor ?? vmdef,
    old: undefined,
    tag: uuid,
    taken: claimResources(o.claims, mode, owner, vmdef),
    duplicateName,
    arrivesFrom,
    ...definition.check,
  });
  warnings.push(...checked.warnings, ...source.warnings?.(uuid, vmdef) ?? []);
  const obstacles = [
    ...definition.obstacles ?? [],
    ...holding(checked.obstacles),
    ...misplacedDisks(request, checked.warnings),
  ];
  const { arch } = o.monitor.context(vmdef.firmware);
  if (obstacles.length === 0) obstacles.push(...await architectureObstacles(storage, vmdef, arch));
  if (obstacles.length > 0) return refusedPlan(what, obstacles, warnings);

  const { def, provision } = checked.plan;
  const context = await platform.context(def.firmware);
  const sourced = await source.plan({ uuid, def, requested: vmdef, provision, context });
  warnings.push(...sourced.warnings);
  const fit = (xml: string) => withSubstitutes(xml, takesSubstitutes(source, request) ? context : {});
  const fitted = fit(sourced.xml);
  const hardware = await checkHardware(o.hypervisor, fitted.xml, sourced.mustReturn ? fitted.xml : undefined);
  warnings.push(...warningsAbout("vmdef", fitted.warnings.map(safe)), ...hardware.warnings);
  obstacles.push(...sourced.obstacles ?? [], ...hardware.obstacles);
  if (obstacles.length > 0) return refusedPlan(what, obstacles, warnings);

  const steps: CreateSteps = {
    def,
    async stage(staging, control) {
      const { newXml: staged, secretXml, ...draft } = await sourced.stage(staging, control);
      const newXml = fit(staged).xml;
      if (request.ova !== undefined) await requireUnusedUuid(o, request, what); // staging can take hours
      const isolated = request.isolated ? withIsolation(newXml, Date.now()) : newXml;
      return {
        op: "create",
        vm: uuid,
        oldXml: undefined,
        newXml: withNewDevices(storage, definition.edit?.(isolated) ?? isolated),
        ...secretXml !== undefined && { secret: { newXml: withNewDevices(storage, fit(secretXml).xml) } },
        provision,
        remove: new Map(),
        streams: request.streams,
        ifAltered: source.hasExisted || sourced.bringsVariables || arrivesFrom ? "warn" : "refuse",
        duplicateName,
        async confirm(recorded) {
          const { confirmedBases } = definition;
          const taken = await checker.taken(uuid, vmdef, undefined, checked.plan, confirmedBases, {
            recorded,
          });
          requireNone(holding(taken), what);
        },
        ...draft,
      };
    },
    wipes: o.wipesLuns && !sourced.bringsDisks ? provisioningWipes(uuid, vmdef) : undefined,
    succession: sourced.predecessor &&
      succession(o.associations, sourced.predecessor, { uuid, def, xml: sourced.xml }),
    source: sourced,
  };
  if (mode.isDryRun) {
    const hasNewVariables = !sourced.bringsVariables && !arrivesFrom;
    warnings.push(...await forecast(o.monitor, steps, hasNewVariables));
  }
  const effects = sourced.hasOwnEffects
    ? []
    : await o.associations.effectsOf({ uuid, before: undefined, after: def });
  const startFailures = request.starts ? await o.startCheck.afterChange(uuid, fitted.xml) : [];
  return { what, steps, obstacles: [], warnings, effects, startFailures };
}

/** The generated paths that lead into a pool with the VM's name. `createRenumbering` then replaces them. */
function misplacedDisks(
  { vmdef, renumber = [] }: CreateRequest,
  warnings: readonly FieldIssue[],
): readonly DefinitionObstacle[] {
  const generated = namedDisks(vmdef).filter(([, disk]) =>
    isProvisioned(disk) && renumber.includes(disk.path)
  )
    .map(([name]) => `${name}.path`);
  return warnings.filter((warning) => generated.includes(warning.field) && isInNamesakePool(warning))
    .map((warning) => ({ ...warning, code: "conflict" }));
}

/** A system for another architecture would be defined and started without an error, and never boot. */
async function architectureObstacles(
  { contents }: Pick<Storage, "contents">,
  def: Vmdef,
  hostArch: string,
): Promise<readonly DefinitionObstacle[]> {
  const arch = await contents.architecture(def);
  if (!isOtherArchitecture(arch, hostArch)) return [];
  const origin = def.osdisk.backup === undefined ? "its image" : "its backup";
  const message = `${origin} is for ${arch}, and this host is ${hostArch}; choose another host`;
  return [{ code: "conflict", field: "vmdef.osdisk", message }];
}

/** What the steps after the definition are expected to warn of. A real run reports their outcome instead. */
async function forecast(
  monitor: Pick<HostMonitor, "context">,
  { def, succession }: CreateSteps,
  hasNewVariables: boolean,
): Promise<readonly FieldIssue[]> {
  const { arch, capabilities } = monitor.context(def.firmware);
  const outdated = def.secure_boot && capabilities && hasNewVariables
    ? await (await secureBoot()).newVariablesWarning(arch)
    : undefined;
  return [
    ...warningsAbout("vmdef.secure_boot", [outdated]),
    ...warningsAbout("vmdef", await succession?.check() ?? []),
  ];
}

/**
 * Checks the UUID that a restored or imported VM keeps. Unlike a restored VM, an imported one must not
 * inherit what a deleted VM has left under that UUID.
 * @throws VirtxError conflict
 */
export async function requireUnusedUuid(
  { imports, storage }: Pick<CreatePlanOptions, "imports" | "storage">,
  { uuid, ova }: Pick<CreateRequest, "uuid" | "ova">,
  what: MessageLike,
): Promise<void> {
  if (uuid === undefined) return;
  if (ova === undefined) {
    const remedy = msg`[virtx vm register] takes it from a dead host, and --name`;
    return requireNone(await imports.clashes(uuid, undefined, remedy), what);
  }
  requireNone(await imports.clashes(uuid), what);
  await onStorage(msg`Cannot ${what}`, async () => {
    const hasRemains = (await storage.trash.list()).some(({ info }) => info?.vm === uuid) ||
      await storage.variables.exist(uuid) || (await (await storage.backups()).list(uuid)).length > 0;
    if (!hasRemains) return;
    const why = msg`a deleted VM with the UUID ${uuid} is in the trash, or has backups or UEFI variables`;
    throw new VirtxError("conflict", msg`${why}; --new-ids gives it another`);
  });
}
