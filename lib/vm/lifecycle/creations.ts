// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Firmware } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import type { OvaChoice, OvaExport, OvaProposal } from "../../model/storage/ova.ts";
import type { ImportVerdict, Vmdef, VmImportOptions } from "../../model/vm.ts";
import { allWarnings, joinedMessages, messageAt, type MessageLike, msg, safe } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import {
  type CreatePlanOptions,
  type CreateRequest,
  type CreateSteps,
  planCreate,
  requireUnusedUuid,
} from "./create_plan.ts";
import { findingsOf, type Plan, type PlanMode, reportPlan, requireSteps, warningText } from "./plan.ts";
import type { Changes } from "../changes/changes.ts";
import type { ImportedDomain } from "../changes/imports.ts";
import { fileImport, undeletedVm } from "./defined_sources.ts";
import type { Undeletion } from "../changes/undeleted_vm.ts";
import { secureBoot } from "../changes/firmware_change.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { headroomOf } from "../../model/cluster/memory_budget.ts";
import type { HostMonitor } from "../../host/monitor.ts";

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
    if (!source.keepsVariables) await this.#prepareSecureBoot(change.vm, def, !source.bringsTpm, control);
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
    const { work, log } = this.#o;
    const verb = importVerb(options);
    this.#requireHere(verb, options.host);
    return await work.onStorage(uuid, verb, async () => {
      using held = new DisposableStack();
      const { domain, plan } = await this.#planImport(uuid, options, { held });
      await requireSteps(plan)(control);
      reportPlan(plan, control);
      log.info("VM imported", {
        vm: uuid,
        name: domain.vmname,
        from: options.xml === "" ? "libvirt" : "a file",
      });
      return uuid;
    });
  }

  async checkImport(options: VmImportOptions, uuid: string): Promise<ImportVerdict> {
    const verb = importVerb(options);
    this.#requireHere(verb, options.host);
    return await this.#o.work.onStorage(uuid, verb, async () => {
      const { domain: { vm, vmname, keeps, changes }, plan } = await this.#planImport(uuid, options, DRY_RUN);
      return { ...this.#o.checker.verdict(findingsOf(plan)), vm, vmname, keeps, changes };
    });
  }

  async #planImport(
    uuid: string,
    options: VmImportOptions,
    mode: PlanMode,
  ): Promise<
    { readonly domain: ImportedDomain; readonly plan: Plan<(control?: OperationControl) => Promise<void>> }
  > {
    const domain = await this.#o.imports.read(uuid, options);
    if (options.xml === "") {
      // libvirt has it, so nothing is defined, and selectors already apply to it.
      const { obstacles, warnings, vmname, xml } = domain;
      const steps = obstacles.length === 0 ? () => this.#adopt(uuid, xml) : undefined;
      return { domain, plan: { what: msg`import VM "${vmname}"`, steps, obstacles, warnings, effects: [] } };
    }
    const { request, source } = fileImport(domain, options);
    const { steps, ...plan } = await planCreate(this.#o, uuid, request, mode, source);
    return { domain, plan: { ...plan, steps: steps && ((control) => this.#apply(steps, control)) } };
  }

  /**
   * Defines a deleted VM again from its old definition. Its disks exist already, except in a dry run. If this
   * host must not or cannot use the definition, the definition is only recorded on the shared storage: an
   * error would leave the disks in the trash, which deletes them after a while.
   * @returns why the VM is not defined, with the command that defines it; undefined if it is defined
   * @throws VirtxError conflict: another VM has one of the disks, another host has the VM, or the definition
   * belongs to another VM; storage
   */
  async redefine(uuid: string, xml: string, undeletion: Undeletion = {}): Promise<MessageLike | undefined> {
    const { hypervisor, registry, work, shared, owners, log } = this.#o;
    const { isDryRun, giveState, warn } = undeletion;
    // Checks only that it is the definition of this VM. Whether it may be used is decided below.
    shared.require(xml, { vm: uuid, from: "trash", known: xml });
    const { request, source, returning, ownDisksInUse } = undeletedVm(xml, undeletion);
    const { name } = request.vmdef;
    const define = async (): Promise<MessageLike | undefined> => {
      if (await hypervisor.definition(uuid).catch(ignoreNotFound) !== undefined) {
        return msg`VM "${name}" already exists, so it is not defined again`;
      }
      using held = new DisposableStack();
      const plan = await planCreate(this.#o, uuid, request, isDryRun ? DRY_RUN : { held }, source);
      const reason = await this.#refusal(uuid, xml, plan.obstacles);
      if (reason === undefined) {
        for (const warning of plan.warnings) warn?.(messageAt(warning, "message"));
        if (isDryRun) return undefined;
        await owners.reclaim(uuid, returning);
        await this.#apply(requireSteps(plan));
        log.info("VM defined again", { vm: uuid, name });
        return undefined;
      }
      // The VM is not defined here, so nothing would keep another VM from starting with one of its disks.
      requireNone(ownDisksInUse, plan.what);
      if (!isDryRun) {
        await giveState?.();
        await registry.write(uuid, xml, { isTrusted: shared.reachesOut(xml).length === 0 });
        log.warn("a deleted VM is recorded, but not defined", { vm: uuid, name, reason: String(reason) });
      }
      return msg`VM "${name}" is not defined again: ${reason}`;
    };
    return await work.exclusively(
      uuid,
      `define VM "${name}" again`,
      isDryRun ? define : work.editing(uuid, define),
    );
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
  async #adopt(uuid: string, xml: string): Promise<void> {
    const { holders, owners, registry, imports, vms } = this.#o;
    await holders.require(uuid, "import");
    await owners.take(uuid, disksOf(xml) ?? []);
    await registry.write(uuid, xml);
    await imports.adoptDisks(uuid);
    await vms.refresh(uuid);
  }

  #requireHere(verb: string, host: string): void {
    if (host === "" || host === this.#o.monitor.uuid) return;
    throw new VirtxError(
      "host_unavailable",
      msg`Cannot ${safe(verb)}: host ${host} is not known or not active`,
    );
  }
}

function importVerb({ xml }: VmImportOptions): string {
  return xml === "" ? "import" : "import a VM";
}
