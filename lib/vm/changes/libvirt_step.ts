// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { mirrorTo } from "../../domain_xml/checks/disk_files.ts";
import { lockedScreensWarning, withholdSecrets } from "../../domain_xml/secrets.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { UndefineOptions } from "../../libvirt/bindings/domain.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { allDisks } from "../../model/vm.ts";
import type { Change } from "../../registry/change.ts";
import type { SecretDefinition, SecretDefinitions } from "../../registry/secret_definitions.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { type ChangePlan, gained, lost, named } from "./change_plan.ts";
import { hasLocalVariables } from "./variables.ts";
import { releaseVolumeLeases } from "../leases/volume_leases.ts";
import { endPause, type PauseOptions } from "../owed/pauses.ts";

/** Dependencies of {@link LibvirtStep}. */
export interface LibvirtStepOptions extends PauseOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: Pick<HostMonitor, "expectRefresh">;
  /** Definitions with passwords of changes that are running, by change. */
  readonly secrets: SecretDefinitions;
  /** Definitions with passwords of VMs in the trash, by the change that deleted them. */
  readonly trashSecrets: SecretDefinitions;
  readonly log: Logger;
}

/**
 * The part of a change that concerns libvirt: defining the new definition, restoring the old one, or
 * undefining the VM. Other tools may start the VM or change its definition at any moment; their changes are
 * kept.
 */
export class LibvirtStep {
  readonly #o: LibvirtStepOptions;

  constructor(options: LibvirtStepOptions) {
    this.#o = options;
  }

  /** The VM's definition in libvirt, or undefined if libvirt does not have the VM. */
  async definition(vm: string): Promise<string | undefined> {
    return await this.#o.hypervisor.definition(vm).catch(ignoreNotFound);
  }

  /**
   * Defines the new definition. Creating disks may have taken long, and other tools may have changed the old
   * definition in the meantime; then nothing is defined.
   * @param newXml with its passwords
   * @param present what the change itself has made of the old one
   * @returns the definition as libvirt stores it, or undefined if the old one had changed
   */
  async define(
    { vm, oldXml, secret }: ChangePlan,
    newXml: string,
    present?: string,
  ): Promise<string | undefined> {
    const { hypervisor, monitor } = this.#o;
    if (oldXml === undefined) {
      // If the VM appeared before its file, RegistrySync would search all hosts for one and write it again.
      monitor.expectRefresh(vm);
      await hypervisor.define(newXml);
      return await hypervisor.definition(vm);
    }
    return await hypervisor.replaceDefinition(vm, present ?? secret?.oldXml ?? oldXml, newXml).catch(
      ignoreNotFound,
    );
  }

  /**
   * Makes sure that nobody has started the VM with its old disks just before their copies were defined.
   * @throws VirtxError conflict
   */
  async requireCopiesCurrent(plan: ChangePlan, change: Change): Promise<void> {
    if (change.copies !== "files" || change.op !== "update" || await this.#hasCopies(change)) return;
    throw overtaken(plan, "other tools have started it with the old disks");
  }

  /**
   * Lets a guest go on that was paused for the move of a disk.
   * @returns a warning, if it stays paused
   */
  async resumeMoved({ vm, copies }: Change): Promise<string | undefined> {
    if (copies !== "mirror") return undefined;
    const { log } = this.#o;
    try {
      await endPause(this.#o, vm);
    } catch (error) {
      // The change stays open until libvirt answers.
      if (!(error instanceof VirtxError) || !["refused", "not_found"].includes(error.kind)) throw error;
      logFailure(log, "warn", "a guest stays paused after the move of a disk", error, { vm });
      return `its guest is still paused, and virtxd keeps trying to resume it: ${error.message}`;
    }
  }

  /** See {@link releaseVolumeLeases}. Resume first: a paused guest has no leases to give up. */
  async releaseVolumes({ vm, op }: Change, paths: readonly string[]): Promise<void> {
    const { hypervisor, log } = this.#o;
    if (op !== "update") return;
    await releaseVolumeLeases(hypervisor, vm, paths).catch((error) => {
      if (!(error instanceof VirtxError) || error.kind !== "refused") throw error;
      logFailure(log, "warn", "a guest keeps the lease of a volume that it does not have", error, { vm });
    });
  }

  /**
   * Checks whether other tools have changed the new definition right after it was defined.
   * @param defined what {@link define} returned
   * @returns a warning, if they have
   * @throws VirtxError conflict: they have replaced it by one without the VM's new disks
   */
  async doubtOf(plan: ChangePlan, change: Change, defined: string): Promise<string | undefined> {
    const now = await this.definition(change.vm);
    if (now === defined) return undefined;
    const disks = disksOf(now ?? "") ?? [];
    const isTaken = gained(change).every((path) => disks.includes(path)) &&
      !lost(change).some((path) => disks.includes(path));
    if (!isTaken) throw overtaken(plan, "other tools have overwritten its new definition");
    return "other tools have changed its definition at the same time; check the result";
  }

  /** Defines the new definition again, with its passwords unless this host has lost them. */
  async redefine(change: Change, newXml: string): Promise<void> {
    await this.#replace(change.vm, (await this.#secretOf(change))?.newXml ?? this.#locked(change, newXml));
  }

  /**
   * Restores the state in libvirt before an undecided change, unless a guest uses the new definition: then
   * libvirt keeps it. Once this returns true, whoever starts the VM gets the old state.
   * @returns false if a guest uses the new definition
   */
  async retract(change: Change): Promise<boolean> {
    const { vm, oldXml, newXml } = change;
    await this.#cancelMirror(change);
    if (await this.#hasCopies(change)) {
      // The next start must get the file that the guest has now.
      const isStale = await this.#hasOld(change) || await this.#isOnlySwitched(change);
      if (newXml !== undefined && isStale) await this.redefine(change, newXml);
      return false;
    }
    if (await this.#hasStarted(change)) return false;
    // A VM that is imported or restored may have had UEFI variables and a TPM's state before this change.
    const kept = { keepVariables: true, keepTpm: true, keepMemory: false };
    if (oldXml === undefined) await this.#undefine(vm, kept);
    else if (!await this.#hasOld(change)) await this.#revert(change, oldXml);
    if (newXml === undefined || !await this.#hasStarted(change)) return true;
    await this.redefine(change, newXml);
    return false;
  }

  /**
   * Whether libvirt has the new definition, and the old one is lost or outdated. This host may have lost its
   * passwords, or a guest may have written to UEFI variables in their new place while virtxd was away.
   */
  async cannotRevert(change: Change): Promise<boolean> {
    if (await this.#hasMovedVariables(change)) return true;
    const { vm, oldXml, created, secret } = change;
    if (!secret || await this.#secretOf(change) !== undefined) return false;
    const now = await this.definition(vm);
    const disks = now === undefined || now === oldXml ? [] : disksOf(now);
    return disks === undefined || (now !== oldXml && created.every(({ path }) => disks.includes(path)));
  }

  /**
   * Undefines a domain that is to be deleted. If it is active, it is kept, and the deletion does not take
   * place: the guest would go on running without a definition, on disks that are about to be removed. libvirt
   * cannot undefine a domain on the condition that it is off. So if somebody starts it at that moment, it is
   * defined again.
   * @throws VirtxError conflict: it was started in the meantime; refused: libvirt keeps it
   */
  async release(change: Change): Promise<void> {
    const { vm, oldXml = "", keepsFirmware = false } = change;
    const { hypervisor } = this.#o;
    const refusal = () =>
      new VirtxError(
        "conflict",
        msg`Cannot delete ${named(change)}: it was started meanwhile; stop it first`,
      );
    if (!await this.#defined(vm)) return;
    if (await hypervisor.isActive(vm)) throw refusal();
    const withSecrets = await hypervisor.definitionWithSecrets(vm);
    if (change.removed.length > 0) await this.#keepSecrets(change, withSecrets);
    // Disks that come back from the trash may be encrypted with keys that only the TPM has.
    const keepTpm = keepsFirmware || (change.removed.length > 0 && !change.now);
    // They may need the boot entries, too. UEFI variables on shared storage go to the trash with them.
    const keepVariables = keepTpm || !hasLocalVariables(oldXml);
    await this.#undefine(vm, { keepVariables, keepTpm, keepMemory: keepsFirmware });
    if (!await this.#defined(vm)) return;
    await hypervisor.define(withSecrets, withSecrets);
    throw refusal();
  }

  /**
   * The disks that an update would delete although a guest has them, because other tools started it with the
   * old definition.
   */
  async startedWith({ vm, newXml, removed }: Change): Promise<readonly string[]> {
    const { hypervisor } = this.#o;
    if (newXml === undefined || removed.length === 0 || !await hypervisor.isActive(vm)) return [];
    const used = disksOf(await hypervisor.liveXml(vm));
    return removed.filter((path) => used?.includes(path) ?? true);
  }

  /**
   * Whether a guest uses the result of an undecided change: a disk was plugged into it, or it was started by
   * other tools, or by libvirt at the start of the host.
   */
  async #hasStarted(change: Change): Promise<boolean> {
    const { vm, op, created } = change;
    const { hypervisor } = this.#o;
    const fresh = [...created.map(({ path }) => path), ...op === "update" ? gained(change) : []];
    if (!await this.#defined(vm) || !await hypervisor.isActive(vm)) return false;
    const disks = disksOf(await hypervisor.liveXml(vm));
    return op === "create" || disks === undefined || fresh.some((path) => disks.includes(path)) ||
      await this.#hasMovedVariables(change);
  }

  /**
   * Whether an update has put copies into the place of disks, in the guest or else in the definition. They
   * were complete by then, and a guest may have come and gone since.
   */
  async #hasCopies({ vm, op, copies, created }: Change): Promise<boolean> {
    const { hypervisor } = this.#o;
    const now = copies && op === "update" ? await this.definition(vm) : undefined;
    if (now === undefined) return false;
    const disks = allDisks(
      showDomain(vm, await hypervisor.isActive(vm) ? await hypervisor.liveXml(vm) : now).def,
    );
    return created.some(({ path }) => disks.some((disk) => disk.path === path));
  }

  /** Whether libvirt has put a mirror into the old definition, which then has the old alias and lease. */
  async #isOnlySwitched({ vm, copies, oldXml }: Change): Promise<boolean> {
    const besideDisks = (xml = "") => xml.replace(/<disk .*?<\/disk>/gs, "");
    return copies === "mirror" && besideDisks(await this.definition(vm)) === besideDisks(oldXml);
  }

  /** Ends the copy that QEMU makes. If it has switched to that meanwhile, the guest has the new file. */
  async #cancelMirror({ vm, copies, created }: Change): Promise<void> {
    const { hypervisor } = this.#o;
    if (copies !== "mirror" || !await this.#defined(vm)) return;
    const live = await hypervisor.liveXml(vm);
    const [mirror] = created.flatMap(({ path }) => mirrorTo(live, path) ?? []);
    if (mirror !== undefined) await hypervisor.mirrors.cancel(vm, mirror.target);
  }

  /** Whether the change moves UEFI variables, and the guest, or else the definition, has the new file. */
  async #hasMovedVariables({ vm, oldXml = "", newXml = "" }: Change): Promise<boolean> {
    const { hypervisor } = this.#o;
    if (!hasLocalVariables(oldXml) || newXml === "" || hasLocalVariables(newXml)) return false;
    const now = await this.definition(vm);
    if (now === undefined) return false;
    return !hasLocalVariables(await hypervisor.isActive(vm) ? await hypervisor.liveXml(vm) : now);
  }

  /**
   * Whether libvirt has the old definition, or what other tools have made of it since, which is to be kept.
   * It differs from the new one by its disks.
   */
  async #hasOld(change: Change): Promise<boolean> {
    const now = await this.definition(change.vm);
    if (now === undefined || now === change.oldXml) return now !== undefined;
    const disks = disksOf(now);
    const [fresh, gone] = [gained(change), lost(change)];
    if (disks === undefined) return false;
    if (fresh.length > 0) return !fresh.some((path) => disks.includes(path));
    return gone.length > 0 && gone.every((path) => disks.includes(path));
  }

  /** Defines the old definition again. */
  async #revert(change: Change, oldXml: string): Promise<void> {
    const secret = await this.#secretOf(change);
    if (change.secret && secret === undefined && await this.#defined(change.vm)) {
      const { log, secrets } = this.#o;
      const why = `its passwords, of before the change, are not in ${secrets.directory} any more`;
      return log.warn("what libvirt has of a VM stays as it is", { vm: change.vm, reason: why });
    }
    await this.#replace(change.vm, secret?.oldXml ?? this.#locked(change, oldXml));
  }

  /** Defines a VM, and replaces any definition that libvirt has now. */
  async #replace(vm: string, xml: string): Promise<void> {
    const { hypervisor } = this.#o;
    await hypervisor.define(xml, await hypervisor.definitionWithSecrets(vm).catch(ignoreNotFound));
  }

  /**
   * The definitions of a change with their passwords, or undefined if they have none or the host has lost
   * them.
   */
  async #secretOf({ id, secret }: Change): Promise<SecretDefinition | undefined> {
    return secret ? await this.#o.secrets.read(id) : undefined;
  }

  /** Returns a definition whose passwords are lost, and logs that. */
  #locked({ vm }: Change, xml: string): string {
    const warning = lockedScreensWarning(vm, xml);
    if (warning !== undefined) this.#o.log.warn("a VM has lost its passwords", { vm, reason: warning });
    return xml;
  }

  /**
   * Keeps the passwords of a VM for as long as it is in the trash. A failure does not prevent the deletion.
   */
  async #keepSecrets({ id, vm }: Change, xml: string): Promise<void> {
    if (withholdSecrets(xml) === xml) return;
    try {
      await this.#o.trashSecrets.write(id, { newXml: xml });
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot keep the passwords of a deleted VM", error, { vm });
    }
  }

  async #undefine(vm: string, options?: UndefineOptions): Promise<void> {
    await this.#o.hypervisor.undefine(vm, options).catch(ignoreNotFound);
  }

  async #defined(vm: string): Promise<boolean> {
    return await this.definition(vm) !== undefined;
  }
}

/** The error if other tools have changed the VM at the same time. */
export function overtaken(plan: ChangePlan, why: string): VirtxError {
  return new VirtxError("conflict", msg`Cannot ${safe(plan.op)} ${named(plan)}: ${safe(why)}; try again`);
}
