// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Firmware } from "../../model/enums.ts";
import { plainIssue, VirtxError } from "../../model/error.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import type { OvaChoice, OvaExport, OvaProposal } from "../../model/storage/ova.ts";
import {
  allDisks,
  type ImportVerdict,
  namedDisks,
  ownsStorage,
  type Vmdef,
  type VmImportOptions,
} from "../../model/vm.ts";
import { allWarnings, joinedMessages, type MessageLike, msg, safe } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import type { Effect } from "../../model/effect.ts";
import { reportEffects } from "../operations/effect_reports.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { withNewDevices } from "../ownership/known_devices.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import {
  type CreatePlanOptions,
  type CreateRequest,
  type CreateSteps,
  planCreate,
  requireUnusedUuid,
} from "./create_plan.ts";
import { type Plan, reportPlan, requireSteps, warningText } from "./plan.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import type { Changes } from "../changes/changes.ts";
import type { CheckedDefinition } from "../changes/definition_check.ts";
import { secureBoot } from "../changes/firmware_change.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import { type Equipment } from "../../host/equipment.ts";
import { type Inventory } from "../../cluster/inventory/inventory.ts";
import { headroomOf } from "../../model/cluster/memory_budget.ts";
import { type HostMonitor } from "../../host/monitor.ts";

/** Dependencies of {@link Creations}. */
export interface CreationsOptions extends CreatePlanOptions {
  readonly changes: Changes;
  readonly owners: DiskOwners;
  readonly wipes: Pick<LunWipes, "wipe">;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly inventory: Pick<Inventory, "host">;
  readonly monitor: CreatePlanOptions["monitor"] & Pick<HostMonitor, "mhz">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Adds VMs to this host: new ones, VMs of other tools, and deleted ones that are restored. */
export class Creations {
  readonly #o: CreationsOptions;

  constructor(options: CreationsOptions) {
    this.#o = options;
  }

  /** The dry run of {@link create}. */
  async plan(request: CreateRequest): Promise<Plan> {
    const verb = `create VM "${request.vmdef.name}"`;
    this.#requireHere(verb, request.host);
    // The lock is that of no VM, so that a dry run does not wait for a restore of the same one.
    const unused = crypto.randomUUID();
    const uuid = request.uuid ?? unused;
    return await this.#o.work.onStorage(unused, verb, () => planCreate(this.#o, uuid, request, DRY_RUN));
  }

  /** See VmUseCases.create. */
  async create(request: CreateRequest, uuid: string, control?: OperationControl): Promise<string> {
    const { hypervisor, work, log, clock } = this.#o;
    const verb = `create VM "${request.vmdef.name}"`;
    this.#requireHere(verb, request.host);
    const { succession } = await work.onStorage(uuid, verb, async () => {
      const started = clock();
      using held = new DisposableStack();
      const plan = await planCreate(this.#o, uuid, request, { held });
      const steps = requireSteps(plan);
      await this.#apply(steps, control);
      reportPlan(plan, control);
      log.info("VM created", {
        vm: uuid,
        name: request.vmdef.name,
        cloneOf: request.clone_of,
        libvirt: hypervisor.connected,
        warnings: warningText(plan)?.text,
        ms: clock() - started,
      });
      return steps;
    });
    for (const loss of await succession?.after() ?? []) control?.warn(loss);
    return uuid;
  }

  async #apply(
    { def, stage, wipes, succession, source }: CreateSteps,
    control?: OperationControl,
  ): Promise<void> {
    const { storage, vms, changes, liveClones } = this.#o;
    await using staging = new AsyncDisposableStack();
    const change = await stage(staging, control);
    if (wipes) await this.#o.wipes.wipe(wipes, control);
    if (def.firmware === Firmware.uefi) await storage.variables.prepare();
    await succession?.before();
    if (source.runningOriginal) await (await liveClones()).apply(source.runningOriginal, change, control);
    else await changes.apply(change, control);
    await vms.refresh(change.vm);
    await this.#prepareSecureBoot(change.vm, def, !source.bringsTpm, control);
  }

  /** @param isUnsealed see prepareVariables */
  async #prepareSecureBoot(
    uuid: string,
    def: Vmdef,
    isUnsealed: boolean,
    control?: OperationControl,
  ): Promise<void> {
    if (!def.secure_boot) return;
    const warning = await (await secureBoot()).prepareVariables(this.#o, uuid, { isUnsealed });
    if (warning) control?.warn(warning);
  }

  /** See VmUseCases.readOva. */
  async readOva(path: string, choice: OvaChoice = {}): Promise<OvaProposal> {
    const isUnused = (uuid: string) =>
      requireUnusedUuid(this.#o, { uuid, ova: path }, msg`import`).then(() => true, (error) => {
        if (error instanceof VirtxError && error.kind === "conflict") return false;
        throw error;
      });
    const { equipment, inventory, monitor, platform } = this.#o;
    const context = await platform.context(Firmware.bios);
    const host = inventory.host(monitor.uuid);
    return await (await import("../foreign/proposal.ts")).propose(
      this.#o.storage,
      path,
      choice,
      isUnused,
      {
        ...context,
        equipment,
        cpuModels: context.capabilities?.cpuModels ?? new Set(),
        mhz: monitor.mhz,
        hugepagesMiB: host ? headroomOf(host.resources, true) : 0,
      },
    );
  }

  /** See VmUseCases.exportOva. Few hosts ever need the code, so it is loaded late. */
  async exportOva(uuid: string, to: OvaExport, control?: OperationControl, mode?: Mode): Promise<void> {
    await (await import("../changes/ova.ts")).exportOva(this.#o, uuid, to, control, mode);
  }

  async import(options: VmImportOptions, uuid: string, control?: OperationControl): Promise<string> {
    const { vms, work, imports, claims, log } = this.#o;
    const verb = importVerb(options);
    this.#requireHere(verb, options.host);
    return await work.onStorage(uuid, verb, async () => {
      const { xml, secretXml, checked, obstacles, vmname } = await imports.plan(uuid, options);
      const named = msg`import VM "${vmname}"`;
      requireNone(obstacles, named);
      const effects = await this.#importEffects(uuid, options, checked?.def);
      if (checked === undefined) {
        await this.#adopt(uuid, xml, verb);
        await imports.adoptDisks(uuid);
      } else {
        using claim = claims.take(uuid, checked.def);
        requireNone(claim.issues.map((issue) => ({ ...issue, code: "disk_in_use" })), named);
        const { duplicateName, arrivesFrom } = options;
        await this.#define(
          uuid,
          { xml, secretXml, duplicateName, arrivesFrom, ...checked },
          String(named),
          control,
        );
        if (!arrivesFrom) await this.#prepareSecureBoot(uuid, checked.def, false, control);
      }
      await vms.refresh(uuid);
      reportEffects(effects);
      log.info("VM imported", { vm: uuid, name: vmname, from: checked === undefined ? "libvirt" : "a file" });
      return uuid;
    });
  }

  async checkImport(options: VmImportOptions, uuid: string): Promise<ImportVerdict> {
    const verb = importVerb(options);
    this.#requireHere(verb, options.host);
    return await this.#o.work.onStorage(uuid, verb, async () => {
      const plan = await this.#o.imports.plan(uuid, options);
      const { host, name, vm, vmname, fits, keeps, changes, warnings } = plan;
      const obstacles = plan.obstacles.map(plainIssue);
      const effects = fits ? await this.#importEffects(uuid, options, plan.checked?.def) : [];
      return { host, name, vm, vmname, fits, keeps, changes, obstacles, warnings, effects };
    });
  }

  /**
   * Only for a definition from a file. Selectors already apply to a domain that libvirt has, and a VM from a
   * remote is compared with what it had there.
   */
  async #importEffects(
    uuid: string,
    { arrivesFrom }: VmImportOptions,
    def: Vmdef | undefined,
  ): Promise<readonly Effect[]> {
    if (def === undefined || arrivesFrom) return [];
    return await this.#o.associations.effectsOf({ uuid, before: undefined, after: def });
  }

  /**
   * Defines a deleted VM again from its old definition. Its disks exist already. If this host must not or
   * cannot use the definition, the definition is only recorded on the shared storage: an error would leave
   * the disks in the trash, which deletes them after a while.
   * @param secretXml the definition with its passwords, if they are known
   * @param free the paths that had no file before the disks were restored. If the definition of another VM
   * has such a path, that VM never had the disk, and can no longer start with it.
   * @param giveState gives the VM its UEFI variables and TPM state, once no other host can define it
   * @returns why the VM is not defined, with the command that defines it; undefined if it is defined
   * @throws VirtxError conflict: another VM has one of the disks, another host has the VM, or the definition
   * belongs to another VM; storage
   */
  async redefine(
    uuid: string,
    xml: string,
    secretXml = xml,
    free: readonly string[] = [],
    giveState?: () => Promise<undefined>,
  ): Promise<MessageLike | undefined> {
    const { hypervisor, registry, vms, work, shared, claims, owners, log } = this.#o;
    // Checks only that it is the definition of this VM. Whether it may be used is decided below.
    shared.require(xml, { vm: uuid, from: "trash", known: xml });
    const { def } = parseDomainXml(xml);
    const verb = `define VM "${def.name}" again`;
    const define = work.editing(uuid, async () => {
      if (await hypervisor.definition(uuid).catch(ignoreNotFound) !== undefined) {
        return msg`VM "${def.name}" already exists, so it is not defined again`;
      }
      using claim = claims.take(uuid, def);
      const mayBeBases = allDisks(def).map(({ path }) => path); // the VM had them when it was deleted
      const definition = await this.#o.checker.check({
        vm: uuid,
        def,
        old: undefined,
        tag: uuid,
        taken: claim.issues,
        duplicateName: true,
        mayBeBases,
        isRestored: true,
      });
      const back = namedDisks(def).filter(([, { path }]) => free.includes(path));
      const named = back.map(([name]) => `${name}.path`);
      const refusal = await this.#refusal(uuid, xml, unlessIn(named, definition.obstacles));
      if (refusal !== undefined) {
        // The VM is not defined here, so nothing would keep another VM from starting with one of its disks.
        requireNone(ownDisksInUse(def, definition), verb);
        await giveState?.();
        await registry.write(uuid, xml, { isTrusted: shared.reachesOut(xml).length === 0 });
        log.warn("a deleted VM is recorded, but not defined", {
          vm: uuid,
          name: def.name,
          reason: String(refusal),
        });
        return msg`VM "${def.name}" is not defined again: ${refusal}`;
      }
      await owners.reclaim(uuid, back.map(([, { path }]) => path));
      const planned = { xml, secretXml, def, definition, named, duplicateName: true };
      await this.#define(uuid, { ...planned, complete: giveState }, verb);
      await vms.refresh(uuid);
      log.info("VM defined again", { vm: uuid, name: def.name });
      return undefined;
    });
    return await work.exclusively(uuid, verb, define);
  }

  /** Why virtxd does not define a deleted VM again, and how to do it. Undefined if there is no obstacle. */
  async #refusal(
    uuid: string,
    xml: string,
    obstacles: readonly DefinitionObstacle[],
  ): Promise<MessageLike | undefined> {
    const reaching = this.#o.shared.reachesOut(xml);
    if (reaching.length > 0) {
      const file = `${SHARED_ROOT}/xml/${this.#o.monitor.uuid}/${uuid}.xml`;
      return msg`it uses host resources that guests may not access: ${
        reaching.join("; ")
      }. If you trust it, use
        virsh define ${file}`;
    }
    const { refusal, warning } = await this.#o.hypervisor.schema.fit(xml);
    if (refusal) {
      return msg`${refusal}. [virtx vm register ${uuid}] can define it on a host with a newer libvirt`;
    }
    const reasons = allWarnings([joinedMessages(obstacles), warning]);
    if (reasons === undefined) return undefined;
    return msg`${reasons}. [virtx vm register ${uuid}] can still define it`;
  }

  /** Records that this host has a VM that its libvirt has already, and that the VM's disks belong to it. */
  async #adopt(uuid: string, xml: string, verb: string): Promise<void> {
    const { holders, owners, registry } = this.#o;
    await holders.require(uuid, verb);
    await owners.take(uuid, disksOf(xml) ?? []);
    await registry.write(uuid, xml);
  }

  /** Defines a VM from a definition that virtxd did not make. Its disks exist already. */
  async #define(
    uuid: string,
    { xml, secretXml, def, definition, duplicateName, arrivesFrom, named = [], complete }: {
      readonly xml: string;
      readonly secretXml: string;
      readonly def: Vmdef;
      readonly definition: CheckedDefinition;
      readonly duplicateName: boolean | undefined;
      readonly arrivesFrom?: string | undefined;
      /** Fields of disks whose paths may also be in definitions of other VMs. */
      readonly named?: readonly string[];
      readonly complete?: ChangePlan["complete"] | undefined;
    },
    verb: string,
    control?: OperationControl,
  ): Promise<void> {
    await this.#o.changes.apply({
      op: "create",
      vm: uuid,
      oldXml: undefined,
      newXml: withNewDevices(this.#o.storage, xml),
      ...(xml !== secretXml && { secret: { newXml: withNewDevices(this.#o.storage, secretXml) } }),
      provision: [],
      duplicateName,
      arrivesFrom,
      ...complete && { complete },
      remove: new Map(),
      confirm: async () =>
        requireNone(
          unlessIn(named, await this.#o.checker.taken(uuid, def, undefined, definition.plan)),
          safe(verb),
        ),
    }, control);
  }

  #requireHere(verb: string, host: string): void {
    if (host === "" || host === this.#o.monitor.uuid) return;
    throw new VirtxError(
      "host_unavailable",
      msg`Cannot ${safe(verb)}: host ${host} is not known or not active`,
    );
  }
}

/** Removes the obstacles which say that another VM has the disk in one of these fields. */
function unlessIn(
  fields: readonly string[],
  obstacles: readonly DefinitionObstacle[],
): readonly DefinitionObstacle[] {
  return obstacles.filter(({ code, field }) => code !== "disk_in_use" || !fields.includes(field));
}

/** The obstacles which say that another VM has the path of a managed disk that was restored with this VM. */
function ownDisksInUse(def: Vmdef, { obstacles }: CheckedDefinition): readonly DefinitionObstacle[] {
  const own = namedDisks(def).filter(([, disk]) => ownsStorage(disk)).map(([field]) => `${field}.path`);
  return obstacles.filter(({ code, field }) => code === "disk_in_use" && own.includes(field));
}

function importVerb({ xml }: VmImportOptions): string {
  return xml === "" ? "import" : "import a VM";
}
