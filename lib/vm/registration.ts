// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { leftBehind, tpmOf } from "../domain_xml/copies/left_behind.ts";
import { lockedScreensWarning } from "../domain_xml/secrets.ts";
import { showDomain } from "../domain_xml/show.ts";
import type { HostMonitor } from "../host/monitor.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../libvirt/ignore_not_found.ts";
import { DRY_RUN, type Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { unknownVm } from "../model/error_texts.ts";
import type { VmRecords } from "../registry/ownership.ts";
import type { RecordedDefinition, Registry } from "../registry/registry.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { Attachments } from "./attach/attachments.ts";
import { requireNone } from "./changes/obstacles.ts";
import type { SharedDefinitions } from "./changes/shared_definitions.ts";
import type { LocalVms } from "./local/local_vms.ts";
import type { Migrations } from "./migration/migrations.ts";
import type { VmWork } from "./changes/work.ts";
import type { OperationControl } from "./operations/operation_handle.ts";
import type { LunGuests } from "./ownership/lun_guests.ts";
import { whyLocksMiss } from "./leases/lease_plan.ts";
import { requireUnlocked } from "./leases/take_over.ts";
import { onStorage } from "../posix/storage_error.ts";
import { isGuarded } from "../domain_xml/devices/leases.ts";
import { disksOf } from "./ownership/registered_disks.ts";
import type { RemoteVms } from "./ownership/remote_vms.ts";
import type { VmHolders } from "./ownership/vm_holders.ts";
import { hardwareNeedsInXml } from "../domain_xml/checks/hardware_needs.ts";

/** Dependencies of {@link Registration}. */
export interface RegistrationOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly storage: Pick<Storage, "arriving" | "leases" | "paths" | "pools" | "tpm">;
  readonly registry: Registry;
  readonly vmRecords: VmRecords;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly migrations: Migrations;
  readonly shared: SharedDefinitions;
  readonly attachments: Pick<Attachments, "takeOver">;
  readonly holders: VmHolders;
  readonly lunGuests: Pick<LunGuests, "requireNone">;
  readonly remoteVms: Pick<RemoteVms, "obstacles" | "uuidObstacles" | "sites">;
  readonly log: Logger;
}

/**
 * Registers VMs on the request of an administrator, also VMs of another host that no longer answers for them.
 */
export class Registration {
  readonly #o: RegistrationOptions;

  constructor(options: RegistrationOptions) {
    this.#o = options;
  }

  /** See VmUseCases.register. A failover leaves reservations to the checks of its start. */
  async register(
    uuid: string,
    control?: OperationControl,
    { isFailover }: { readonly isFailover?: boolean } = {},
  ): Promise<"refreshed" | "defined" | "locked"> {
    const { hypervisor, monitor, registry, vms, work, migrations, holders, log } = this.#o;
    let back: { readonly ended: Promise<void> } | undefined;
    const outcome = await work.onStorage(uuid, "register", async () => {
      if (!isFailover) await this.#requireNoTwin(uuid);
      back = await migrations.takeBack(uuid, "register");
      const xml = await hypervisor.definition(uuid).catch(ignoreNotFound);
      if (xml !== undefined) {
        await this.#requireNoLunGuest(uuid, xml, []);
        const wasElsewhere = !await holders.holds(uuid);
        if (!isFailover) await this.#requireUnlocked(uuid, xml);
        await holders.insist(uuid, "register");
        if (wasElsewhere && !await hypervisor.isActive(uuid)) {
          await this.#o.storage.tpm.fetch(tpmOf(uuid, xml), "arriving");
        }
        await this.#acceptCopies(uuid, xml, control);
        for (const missed of wasElsewhere ? await this.#missedLocks({ xml }) : []) control?.warn(missed);
        await registry.write(uuid, xml);
        for (const clash of isFailover ? [] : await this.#clashes(uuid, xml)) control?.warn(clash);
        log.info("registry refreshed from libvirt", { vm: uuid });
        return "refreshed";
      }
      const chosen = await this.#takeOver(uuid);
      const warnings = [...await this.#leftBehind(chosen)];
      if (!isFailover) warnings.push(...await this.#missedLocks(chosen));
      await vms.refresh(uuid);
      if (chosen.host !== monitor.uuid) await this.#moveHere(chosen);
      if (!isFailover) warnings.push(...await this.#clashes(uuid, chosen.xml));
      const locked = lockedScreensWarning(uuid, chosen.xml);
      if (locked !== undefined) warnings.push(locked);
      const warning = warnings.join("; ") || undefined;
      if (warning !== undefined) control?.warn(warning);
      log.info("VM defined from the registry", { vm: uuid, file: chosen.file, warning });
      return locked === undefined ? "defined" : "locked";
    });
    await back?.ended;
    return outcome;
  }

  /** The dry run of {@link register}. Returns a warning of what would stay on another host. */
  async check(uuid: string): Promise<string | undefined> {
    const { hypervisor, work, holders } = this.#o;
    return await work.onStorage(uuid, "register", async () => {
      await this.#requireNoTwin(uuid);
      const xml = await hypervisor.definition(uuid).catch(ignoreNotFound);
      if (xml !== undefined) {
        await this.#requireNoLunGuest(uuid, xml, []);
        await this.#requireUnlocked(uuid, xml);
        await holders.insist(uuid, "register", undefined, DRY_RUN);
        return (await this.#clashes(uuid, xml)).join("; ") || undefined;
      }
      const chosen = await this.#takeOver(uuid, DRY_RUN);
      const warnings = [...await this.#leftBehind(chosen), ...await this.#missedLocks(chosen)];
      return [...warnings, ...await this.#clashes(uuid, chosen.xml)].join("; ") || undefined;
    }, DRY_RUN);
  }

  /** An outdated VM may leave a lost host: its failback needs it, and it cannot start. */
  async #requireNoTwin(uuid: string): Promise<void> {
    const { remoteVms, vms } = this.#o;
    const obstacles = await remoteVms.uuidObstacles(uuid);
    if (obstacles.length === 0 || await remoteVms.sites?.expectsDefinition(uuid)) return;
    requireNone(obstacles, vms.what(uuid, "register"));
  }

  /** What it shares with VMs at remotes. That is only a warning: it must be registered to be changed. */
  async #clashes(uuid: string, xml: string): Promise<readonly string[]> {
    const obstacles = await this.#o.remoteVms.obstacles(uuid, () => ({ def: showDomain(uuid, xml).def }));
    return obstacles.map(({ message }) => message);
  }

  async #leftBehind({ host, vm, xml }: RecordedDefinition): Promise<readonly string[]> {
    const { hypervisor, monitor, storage } = this.#o;
    const { warning } = await hypervisor.schema.fit(xml);
    const state = host === monitor.uuid
      ? []
      : leftBehind(xml, await storage.tpm.isMirroredBy(host, tpmOf(vm, xml)));
    // Only a warning: a VM must be registered before it can be changed or moved.
    const lacks = await hypervisor.offers.lacks(hardwareNeedsInXml(xml));
    const hardware = lacks.map(({ what }) => `it cannot start here, because this host does not have ${what}`);
    return [...state, ...warning === undefined ? [] : [warning], ...hardware];
  }

  /** Defines a VM that only the registry has. Returns the definition that was chosen. */
  async #takeOver(uuid: string, mode?: Mode): Promise<RecordedDefinition> {
    const { hypervisor, registry, shared, holders, attachments } = this.#o;
    const recorded = await registry.everywhere(uuid);
    const trusted = recorded.filter(({ verdict }) => verdict?.flaw === undefined);
    const chosen = await this.#choose(uuid, trusted.length > 0 ? trusted : recorded);
    shared.require(chosen.xml, { ...chosen, from: "registry" });
    const { xml: fitted, refusal } = await hypervisor.schema.fit(chosen.xml);
    if (refusal) {
      throw new VirtxError("conflict", msg`Cannot ${this.#o.vms.what(uuid, "register")}: ${refusal}`);
    }
    const hosts = recorded.map(({ host }) => host);
    await this.#requireNoLunGuest(uuid, chosen.xml, hosts);
    await attachments.takeOver({ ...chosen, xml: fitted }, hosts, async (xml) => {
      await hypervisor.define(xml);
      if (await holders.holds(uuid)) return;
      // It took so long that another host may have taken the VM in the meantime.
      await hypervisor.undefine(uuid, { keepVariables: true, keepTpm: true });
      throw new VirtxError("conflict", msg`another host has taken it meanwhile; try again`);
    }, mode);
    return chosen;
  }

  /** @throws VirtxError see LunGuests.requireNone */
  async #requireNoLunGuest(uuid: string, xml: string, hosts: readonly string[]): Promise<void> {
    const holder = (await this.#o.vmRecords.read(uuid))?.value?.host;
    await this.#o.lunGuests.requireNone(
      { uuid, xml },
      (holder === undefined ? hosts : [holder, ...hosts]).filter((host) =>
        !this.#o.holders.isSuperseded(uuid, host)
      ),
      "register",
    );
  }

  /**
   * Chooses a definition from the registry: this host's own, or else that of the only other host that has
   * one, or of the host that holds the VM.
   * @throws VirtxError not_found; conflict: several hosts have one
   */
  async #choose(uuid: string, recorded: readonly RecordedDefinition[]): Promise<RecordedDefinition> {
    const own = recorded.find(({ host }) => host === this.#o.monitor.uuid);
    if (own !== undefined) return own;
    const [first, ...others] = recorded;
    if (first === undefined) throw unknownVm(uuid, "register");
    if (others.length === 0) return first;
    const holder = (await this.#o.vmRecords.read(uuid))?.value?.host;
    const held = recorded.find(({ host }) => host === holder);
    if (held !== undefined) return held;
    throw new VirtxError(
      "conflict",
      msg`Cannot ${this.#o.vms.what(uuid, "register")}: several hosts have registered it: ${
        recorded.map(({ file }) => file).join(", ")
      }; remove those that are not to be used`,
    );
  }

  /**
   * Moves a VM's file here from another host's directory. If the old file cannot be removed, the registration
   * is valid nevertheless.
   */
  async #moveHere({ host, vm }: RecordedDefinition): Promise<void> {
    try {
      await this.#o.registry.takeFrom(host, vm);
    } catch (error) {
      const message = "cannot move a VM's file out of another host's registry";
      logFailure(this.#o.log, "warn", message, error, { vm, from: host });
    }
  }

  /** Without a lease, only file locks would stop a second guest. A refusal would strand the VM's disks. */
  async #missedLocks(
    { xml, host }: { readonly xml: string; readonly host?: string },
  ): Promise<readonly string[]> {
    if (isGuarded(xml) || host === this.#o.monitor.uuid) return [];
    const reason = await whyLocksMiss(xml, this.#o.storage.pools).catch(
      unlessDefect(this.#o.log, "cannot read the failed checks of pools"),
    );
    return reason === undefined
      ? []
      : [`${reason}; before you start the VM, make sure that its old host is off`];
  }

  /** Like a takeover, for a VM of another host of which this one has a definition, too. */
  async #requireUnlocked(uuid: string, xml: string): Promise<void> {
    const { hypervisor, monitor, storage, vmRecords, vms, holders } = this.#o;
    const holder = (await vmRecords.read(uuid))?.value?.host;
    if (holder === undefined || holder === monitor.uuid || await hypervisor.isActive(uuid)) return;
    try {
      await onStorage(msg`Cannot ${vms.what(uuid, "register")}`, () => requireUnlocked(storage, uuid, xml));
    } catch (error) {
      await holders.insist(uuid, "register", undefined, DRY_RUN); // it names the host, if that answers
      throw error;
    }
  }

  /**
   * libvirt only defines a VM here when its copies are complete, but its guest may have gone on elsewhere.
   */
  async #acceptCopies(uuid: string, xml: string, control: OperationControl | undefined): Promise<void> {
    const { arriving } = this.#o.storage;
    const copies = await arriving.unfinishedOf(uuid, disksOf(xml) ?? []);
    for (const path of copies) await arriving.keep(uuid, path);
    if (copies.length === 0) return;
    control?.warn(
      msg`its migration was not recovered; its source may have later data of ${copies.join(", ")}`,
    );
  }
}
