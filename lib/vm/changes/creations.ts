// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { buildDomainXml } from "../../domain_xml/build.ts";
import { withCloudInstance } from "../../domain_xml/copies/cloud_instance.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { restoredFrom } from "../../model/storage/backup.ts";
import { inheritedInstance } from "../../model/definition/cloud_init_documents.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Firmware } from "../../model/enums.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import type { OvaChoice, OvaExport, OvaProposal } from "../../model/storage/ova.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import {
  allDisks,
  type DefinitionPermissions,
  type DefinitionVerdict,
  type ImportVerdict,
  isWritten,
  namedDisks,
  ownsStorage,
  type VmCreateOptions,
  type Vmdef,
  type VmImportOptions,
} from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Clock } from "../../std/clock.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { RestorePlan } from "./restoring.ts";
import type { StoredVm } from "../../storage/stored_vmdef.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { LunWipes } from "../luns/lun_wipes.ts";
import { provisioningWipes } from "../luns/vm_wipes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskClaims } from "../ownership/claims.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { withNewDevices } from "../ownership/known_devices.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import type { VmWork } from "./work.ts";
import type { ChangePlan } from "./change_plan.ts";
import type { Changes } from "./changes.ts";
import { withSourceLayers } from "./layered_disks.ts";
import { type LiveCloning, Original } from "./clones.ts";
import { sourceObstacles } from "./copies.ts";
import type { CheckedDefinition, DefinitionChecker } from "./definition_check.ts";
import type { Imports } from "./imports.ts";
import { type DefinitionObstacle, requireNone } from "./obstacles.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import { subjectOf, type VmAssociations } from "../associations/associations.ts";
import { type Succession, succession } from "../associations/succession.ts";
import type { GuestImport, VmHooks, VmSubject } from "../interfaces/hooks.ts";
import { secureBoot } from "./firmware_change.ts";
import { planUserData } from "./user_data.ts";
import { userDataIn } from "../../domain_xml/user_data.ts";
import { withoutHiddenUserData } from "../../model/definition/user_data.ts";
import { requireValidClone } from "./valid_change.ts";

/** Dependencies of {@link Creations}. */
export interface CreationsOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly platform: ClusterPlatform;
  readonly storage: Pick<
    Storage,
    | "appliances"
    | "backups"
    | "contents"
    | "disks"
    | "layers"
    | "paths"
    | "states"
    | "tpm"
    | "trash"
    | "variables"
  >;
  readonly hooks: Pick<VmHooks, "planImport">;
  readonly registry: Registry;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly associations: VmAssociations;
  readonly changes: Changes;
  readonly checker: DefinitionChecker;
  readonly claims: DiskClaims;
  readonly imports: Imports;
  readonly liveClones: () => Promise<LiveCloning>;
  readonly shared: SharedDefinitions;
  readonly owners: DiskOwners;
  readonly holders: VmHolders;
  readonly wipes: Pick<LunWipes, "wipe">;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Adds VMs to this host: new ones, VMs of other tools, and deleted ones that are restored. */
export class Creations {
  readonly #o: CreationsOptions;

  constructor(options: CreationsOptions) {
    this.#o = options;
  }

  async create(
    { vmdef, host, clone_of, ova, uuid: kept, duplicateName, ...more }:
      & VmCreateOptions
      & DefinitionPermissions,
    uuid: string,
    control?: OperationControl,
  ): Promise<string> {
    const { hypervisor, platform, storage, vms, work, changes, claims, log, clock } = this.#o;
    const verb = `create VM "${vmdef.name}"`;
    this.#requireHere(verb, host);
    const steps = await work.onStorage(uuid, verb, async () => {
      const started = clock();
      await this.#requireUnused(kept, verb, ova);
      const original = await this.#original({ vmdef, clone_of, ova }, verb);
      const userData = await planUserData(storage.tpm, vmdef, userDataIn(original?.xml), { control });
      vmdef = await platform.resolve(userData.def, undefined, control);
      using claim = claims.take(uuid, vmdef);
      const checked = await this.#check(uuid, vmdef, claim, {
        duplicateName,
        isConfirmed: true,
        hasExisted: Boolean(clone_of ?? ova),
      });
      requireNone(checked.obstacles, verb);
      const { plan } = checked;
      const guest = await this.#guestImport(plan.def, { ...more, ova });
      requireNone(guest?.obstacles ?? [], verb);
      await using staged = ova === undefined ? undefined : await (await import("./staged_import.ts"))
        .stageImport(storage.appliances, { ...more, ova }, plan.provision, control);
      await this.#requireUnused(kept, verb, ova); // staging can take hours
      const context = await platform.context(plan.def.firmware);
      const restore = await this.#restore(uuid, plan.def, control);
      const own = await this.#exported(uuid, plan.def, { ...more, ova });
      const made = original?.plan(uuid, plan.def, context) ?? restore ??
        await this.#inheriting(
          uuid,
          vmdef,
          own?.newXml ?? buildDomainXml(uuid, plan.def, context),
          staged?.stored,
        );
      for (const warning of (restore ?? own)?.warnings ?? []) control?.warn(warning);
      if (this.#o.wipesLuns) await this.#o.wipes.wipe(provisioningWipes(uuid, vmdef), control);
      if (plan.def.firmware === Firmware.uefi) await storage.variables.prepare();
      const newXml = withNewDevices(storage, userData.edit(guest?.edit(made.newXml) ?? made.newXml));
      const change: ChangePlan = {
        op: "create",
        vm: uuid,
        oldXml: undefined,
        duplicateName,
        streams: guest?.streams ?? more.streams,
        ...made,
        newXml,
        provision: original ? withSourceLayers(plan.provision, original.xml) : plan.provision,
        ...staged && {
          provision: staged.provision,
          complete: async () => {
            await staged.requireUnchanged();
            for (const warning of await guest?.complete(newXml, control?.signal) ?? []) {
              control?.warn(warning);
            }
            await own?.complete?.();
            return await made.complete?.();
          },
        },
        remove: new Map(),
        confirm: async (recorded) =>
          requireNone(await this.#o.checker.taken(uuid, vmdef, undefined, plan, [], { recorded }), verb),
      };
      const steps = this.#succession({ uuid, def: plan.def, xml: made.newXml }, clone_of, original, restore);
      await steps?.before();
      if (original?.running) await (await this.#o.liveClones()).apply(original.running, change, control);
      else await changes.apply(change, control);
      await vms.refresh(uuid);
      await this.#prepareSecureBoot(uuid, plan.def, !restore && !(own && plan.def.tpm), control);
      for (
        const { message } of [
          ...checked.warnings,
          ...original?.warnings(uuid, vmdef) ?? guest?.warnings ?? [],
        ]
      ) {
        control?.warn(message);
      }
      log.info("VM created", {
        vm: uuid,
        name: vmdef.name,
        cloneOf: clone_of,
        libvirt: hypervisor.connected,
        warnings: checked.warnings.map(({ message }) => message).join("; ") || undefined,
        ms: clock() - started,
      });
      return steps;
    });
    for (const loss of await steps?.after() ?? []) control?.warn(loss);
    return uuid;
  }

  async checkCreate(
    { vmdef, host, clone_of, ova, uuid: kept, duplicateName, ...more }:
      & VmCreateOptions
      & DefinitionPermissions,
  ): Promise<DefinitionVerdict> {
    const verb = `create VM "${vmdef.name}"`;
    this.#requireHere(verb, host);
    const uuid = crypto.randomUUID();
    return await this.#o.work.onStorage(uuid, verb, async () => {
      await this.#requireUnused(kept, verb, ova);
      const original = await this.#original({ vmdef, clone_of, ova }, verb, true);
      // A replica brings the document in its XML.
      if (more.arrivesFrom) vmdef = withoutHiddenUserData(vmdef);
      const userData = await planUserData(this.#o.storage.tpm, vmdef, userDataIn(original?.xml), DRY_RUN);
      vmdef = await this.#o.platform.resolve(userData.def);
      const { replaces } = more;
      const successor = replaces === undefined
        ? undefined
        : await (await import("./replacement.ts")).asSuccessor(this.#o, replaces, vmdef, verb);
      // What the predecessor has is free for it, so it is checked under that UUID.
      const claim = { issues: this.#o.claims.issues(replaces ?? uuid, vmdef) };
      const checked = await this.#check(uuid, successor?.def ?? vmdef, claim, {
        vm: replaces ?? kept ?? uuid,
        trashedMiB: successor?.trashedMiB,
        duplicateName,
        arrivesFrom: more.arrivesFrom,
        hasExisted: Boolean(clone_of ?? ova),
      });
      if (checked.obstacles.length === 0) original?.plan(uuid, checked.plan.def);
      if (checked.obstacles.length === 0 && original?.running) {
        const sources = checked.plan.provision.flatMap(({ disk }) => disk.source ?? []);
        await (await this.#o.liveClones()).check(original.running, sources);
      }
      const warnings = [...checked.warnings, ...original?.warnings(uuid, vmdef) ?? []];
      const restore = checked.obstacles.length === 0
        ? await this.#restore(uuid, checked.plan.def) ??
          await this.#exported(uuid, checked.plan.def, { ...more, ova })
        : undefined;
      const { arch, capabilities } = this.#o.monitor.context(vmdef.firmware);
      const outdated = vmdef.secure_boot && capabilities && !original && !restore && !more.arrivesFrom &&
        await (await secureBoot()).newVariablesWarning(arch);
      if (outdated) warnings.push({ field: "vmdef.secure_boot", message: outdated });
      const subject = { uuid: kept ?? uuid, def: checked.plan.def, xml: restore?.newXml ?? "" };
      const losses = await this.#succession(subject, clone_of, original, restore)?.check() ?? [];
      for (const message of [...restore?.warnings ?? [], ...losses]) {
        warnings.push({ field: "vmdef", message });
      }
      const guest = checked.obstacles.length === 0
        ? await this.#guestImport(checked.plan.def, { ...more, ova })
        : undefined;
      warnings.push(...guest?.warnings ?? []);
      return this.#o.checker.verdict({
        ...checked,
        obstacles: guest?.obstacles ?? checked.obstacles,
        warnings,
      });
    });
  }

  async #guestImport(
    def: Vmdef,
    { ova, ...rest }: Partial<VmCreateOptions>,
  ): Promise<GuestImport | undefined> {
    if (ova === undefined) return undefined;
    const context = await this.#o.platform.context(def.firmware);
    return await this.#o.hooks.planImport?.({ options: { ...rest, ova }, def, context });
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

  /** Undefined unless the VM is a clone, or is restored from a backup. */
  #succession(
    vm: VmSubject,
    cloneOf?: string,
    original?: Original,
    restore?: RestorePlan,
  ): Succession | undefined {
    const from = cloneOf && original ? subjectOf(cloneOf, original.xml) : restore?.predecessor;
    return from && succession(this.#o.associations, from, vm);
  }

  /** Undefined unless a disk comes from a backup. */
  async #restore(uuid: string, def: Vmdef, control?: OperationControl): Promise<RestorePlan | undefined> {
    const from = restoredFrom(def);
    // A VM that only gets a data disk from a backup is not that machine.
    if (from === undefined || isWritten(def.osdisk) && !def.osdisk.backup) return undefined;
    const context = await this.#o.platform.context(def.firmware);
    const { fittedToLibvirt, planRestore } = await import("./restoring.ts");
    const plan = await planRestore(
      this.#o,
      from,
      { uuid, def, context },
      (message) => control?.warn(message),
    );
    return await fittedToLibvirt(this.#o.hypervisor, plan, def);
  }

  async #exported(uuid: string, def: Vmdef, o: Partial<VmCreateOptions>): Promise<RestorePlan | undefined> {
    if (!o.ova || !o.restore_domain) return undefined;
    const { storage, platform, shared: { reach } } = this.#o, context = await platform.context(def.firmware);
    const { planDomain } = await import("./staged_import.ts");
    const { fittedToLibvirt } = await import("./restoring.ts");
    return await fittedToLibvirt(
      this.#o.hypervisor,
      await planDomain(storage, o.ova, { uuid, def, context, reach }),
      def,
    );
  }

  /**
   * Gives a VM the cloud-init instance and the UEFI variables of its template. Many systems only
   * boot by those variables.
   */
  async #inheriting(
    uuid: string,
    def: Vmdef,
    xml: string,
    exported?: StoredVm,
  ): Promise<Pick<ChangePlan, "copies" | "complete"> & { readonly newXml: string }> {
    const { storage } = this.#o;
    const stored = await storage.contents.storedVm(def.osdisk) ?? exported;
    if (stored === undefined) return { newXml: xml };
    const newXml = stored.instance
      ? withCloudInstance(xml, inheritedInstance(uuid, def, stored.def, stored.instance))
      : xml;
    if (stored.variables === "") return { newXml };
    // They have the keys of Secure Boot, and each firmware has its own kind.
    if (def.firmware !== Firmware.uefi || Boolean(stored.def.secure_boot) !== Boolean(def.secure_boot)) {
      return { newXml };
    }
    return {
      newXml,
      copies: "files",
      complete: async () => void await storage.variables.restore(uuid, stored.variables),
    };
  }

  /** Unlike a restored VM, an imported one must not inherit what a deleted VM has left under its UUID. */
  async #requireUnused(uuid: string | undefined, verb: string, ova: string | undefined): Promise<void> {
    if (uuid === undefined) return;
    const { imports, storage } = this.#o;
    if (ova === undefined) {
      return requireNone(
        await imports.clashes(uuid, undefined, "virtx vm register takes it from a dead host, and --name"),
        verb,
      );
    }
    requireNone(await imports.clashes(uuid), verb);
    await onStorage(`Cannot ${verb}`, async () => {
      const hasRemains = (await storage.trash.list()).some(({ info }) => info?.vm === uuid) ||
        await storage.variables.exist(uuid) || (await (await storage.backups()).list(uuid)).length > 0;
      if (!hasRemains) return;
      const why = `a deleted VM with the UUID ${uuid} is in the trash, or has backups or UEFI variables`;
      throw new VirtxError("conflict", `${why}; --new-ids gives it another`);
    });
  }

  /** The VM that is cloned, if any. @throws VirtxError invalid: a source is none of its disks */
  async #original(
    { vmdef, clone_of, ova }: Omit<VmCreateOptions, "host">,
    verb: string,
    isDryRun = false,
  ): Promise<Original | undefined> {
    const original = clone_of === undefined
      ? undefined
      : await Original.read(this.#o, clone_of, "clone", isDryRun, true);
    if (original) requireValidClone(vmdef, parseDomainXml(original.xml).def);
    requireNone(sourceObstacles(vmdef, { xml: original?.xml, ova }), verb);
    return original;
  }

  /** See VmUseCases.readOva. */
  async readOva(path: string, choice: OvaChoice = {}): Promise<OvaProposal> {
    const isUnused = (uuid: string) =>
      this.#requireUnused(uuid, "import", path).then(() => true, (error) => {
        if (error instanceof VirtxError && error.kind === "conflict") return false;
        throw error;
      });
    return await (await import("../foreign/proposal.ts")).propose(
      this.#o.storage.appliances,
      path,
      choice,
      isUnused,
      await this.#o.platform.context(Firmware.bios),
    );
  }

  /** See VmUseCases.exportOva. Few hosts ever need the code, so it is loaded late. */
  async exportOva(uuid: string, to: OvaExport, control?: OperationControl, mode?: Mode): Promise<void> {
    await (await import("./ova.ts")).exportOva(this.#o, uuid, to, control, mode);
  }

  async import(options: VmImportOptions, uuid: string, control?: OperationControl): Promise<string> {
    const { vms, work, imports, claims, log } = this.#o;
    const verb = importVerb(options);
    this.#requireHere(verb, options.host);
    return await work.onStorage(uuid, verb, async () => {
      const { xml, secretXml, checked, obstacles, vmname } = await imports.plan(uuid, options);
      const named = `import VM "${vmname}"`;
      requireNone(obstacles, named);
      if (checked === undefined) {
        await this.#adopt(uuid, xml, verb);
        await imports.adoptDisks(uuid);
      } else {
        using claim = claims.take(uuid, checked.def);
        requireNone(claim.issues.map((issue) => ({ ...issue, code: "disk_in_use" })), named);
        const { duplicateName, arrivesFrom } = options;
        await this.#define(uuid, { xml, secretXml, duplicateName, arrivesFrom, ...checked }, named, control);
        if (!arrivesFrom) await this.#prepareSecureBoot(uuid, checked.def, false, control);
      }
      await vms.refresh(uuid);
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
      const obstacles = plan.obstacles.map(({ field, message }) => ({ field, message }));
      return { host, name, vm, vmname, fits, keeps, changes, obstacles, warnings };
    });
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
  ): Promise<string | undefined> {
    const { hypervisor, registry, vms, work, shared, claims, owners, log } = this.#o;
    // Checks only that it is the definition of this VM. Whether it may be used is decided below.
    shared.require(xml, { vm: uuid, from: "trash", known: xml });
    const { def } = parseDomainXml(xml);
    const verb = `define VM "${def.name}" again`;
    const define = work.editing(uuid, async () => {
      if (await hypervisor.definition(uuid).catch(ignoreNotFound) !== undefined) {
        return `VM "${def.name}" already exists, so it is not defined again`;
      }
      using claim = claims.take(uuid, def);
      const mayBeBases = allDisks(def).map(({ path }) => path); // the VM had them when it was deleted
      const definition = await this.#check(uuid, def, claim, { duplicateName: true, mayBeBases });
      const back = namedDisks(def).filter(([, { path }]) => free.includes(path));
      const named = back.map(([name]) => `${name}.path`);
      const refusal = await this.#refusal(uuid, xml, unlessIn(named, definition.obstacles));
      if (refusal !== undefined) {
        // The VM is not defined here, so nothing would keep another VM from starting with one of its disks.
        requireNone(ownDisksInUse(def, definition), verb);
        await giveState?.();
        await registry.write(uuid, xml, { isTrusted: shared.reachesOut(xml).length === 0 });
        log.warn("a deleted VM is recorded, but not defined", { vm: uuid, name: def.name, reason: refusal });
        return `VM "${def.name}" is not defined again: ${refusal}`;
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
  ): Promise<string | undefined> {
    const reaching = this.#o.shared.reachesOut(xml);
    if (reaching.length > 0) {
      const file = `${SHARED_ROOT}/xml/${this.#o.monitor.uuid}/${uuid}.xml`;
      return `it uses host resources that guests may not access: ${
        reaching.join("; ")
      }. If you trust it, use ` +
        `virsh define ${file}`;
    }
    const { refusal, warning } = await this.#o.hypervisor.schema.fit(xml);
    if (refusal) return `${refusal}. virtx vm register ${uuid} can define it on a host with a newer libvirt`;
    const reasons = [...obstacles.map(({ message }) => message), ...warning ? [warning] : []].join("; ");
    if (reasons === "") return undefined;
    return `${reasons}. virtx vm register ${uuid} can still define it`;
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
          verb,
        ),
    }, control);
  }

  async #check(
    uuid: string,
    def: Vmdef,
    claim: { readonly issues: readonly FieldIssue[] },
    how: Partial<Parameters<DefinitionChecker["check"]>[0]>,
  ): Promise<CheckedDefinition> {
    return await this.#o.checker.check({
      vm: uuid,
      def,
      old: undefined,
      tag: uuid,
      taken: claim.issues,
      ...how,
      isRestored: how.mayBeBases !== undefined,
    });
  }

  #requireHere(verb: string, host: string): void {
    if (host === "" || host === this.#o.monitor.uuid) return;
    throw new VirtxError(
      "host_unavailable",
      `Cannot ${verb}: host ${host} is not known or not active`,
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
