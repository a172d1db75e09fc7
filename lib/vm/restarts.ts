// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../diagnostics/log.ts";
import { libvirtName } from "../domain_xml/libvirt_name.ts";
import type { HostMonitor } from "../host/monitor.ts";
import { DomainState } from "../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../libvirt/ignore_not_found.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import type { Mode } from "../model/dry_run.ts";
import { MigrationState, MigrationType, Runstate } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { type Message, msg } from "../model/message.ts";
import type { Guard } from "../model/lease.ts";
import type { MigrationVerdict } from "../model/vm.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { MigrationRecords } from "../registry/migration_record.ts";
import type { VmRecords } from "../registry/ownership.ts";
import type { Registry } from "../registry/registry.ts";
import type { FaultHook } from "../std/fault.ts";
import type { VmWork } from "./changes/work.ts";
import type { Guests } from "./guest/guests.ts";
import type { GuestLeases } from "./leases/guest_leases.ts";
import type { LocalVms } from "./local/local_vms.ts";
import { presenceOf } from "./migration/domain_status.ts";
import type { MigrationPlanner } from "./migration/migration_planner.ts";
import type { Migrations } from "./migration/migrations.ts";
import type { OperationControl } from "./operations/operation_handle.ts";
import type { VmHolders } from "./ownership/vm_holders.ts";
import type { Registration } from "./registration.ts";
import type { DesiredStates } from "./guest/desired_states.ts";

/** Dependencies of {@link Restarts}. */
export interface RestartsOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly registry: Registry;
  readonly vmRecords: Pick<VmRecords, "read">;
  readonly migrations: Pick<MigrationRecords, "leaving">;
  readonly departures: Migrations;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly holders: VmHolders;
  readonly guestLeases: Pick<GuestLeases, "guardOf" | "add">;
  readonly guests: Pick<Guests, "boot" | "shutdown">;
  readonly registration: Pick<Registration, "register">;
  readonly planner: Pick<MigrationPlanner, "verdicts">;
  readonly desired: DesiredStates;
  /** Whether an operation holds or awaits the VM's lock, powers it off, or migrates it. */
  readonly isInUse: (vm: string) => boolean;
  readonly log: Logger;
  /** Fault points: `restart.begun`, `restart.registered`, `discard.undefined`. */
  readonly fault?: FaultHook | undefined;
}

/** What high availability does with the VMs of this host. It uses the same use cases as people do. */
export class Restarts {
  readonly #o: RestartsOptions;

  constructor(options: RestartsOptions) {
    this.#o = options;
  }

  /** Whether something is being done with the VM here, so that its state says nothing yet. */
  isBusy(vm: string): boolean {
    return this.#o.isInUse(vm) || this.#o.desired.isChanging(vm);
  }

  /** See {@link DesiredStates.catchUp}. */
  async catchUp(): Promise<void> {
    await this.#o.desired.catchUp();
  }

  /** The host that may define the VM, by its record. Undefined if the VM was deleted. */
  async holder(vm: string): Promise<string | undefined> {
    return (await this.#o.vmRecords.read(vm))?.value?.host;
  }

  /** Whether no host has a VM any more. virsh deletes VMs without a look at high availability. */
  async isGone(vm: string): Promise<boolean> {
    return await this.holder(vm) === undefined && (await this.#o.registry.everywhere(vm)).length === 0;
  }

  /** The host to which a VM is migrating away from `source`, by the record of the migration. */
  async migrationTarget(vm: string, source: string): Promise<string | undefined> {
    const { monitor, departures, migrations } = this.#o;
    // The record of a migration that has failed stays until its target answers.
    if (source === monitor.uuid && departures.hasStayed(vm)) return undefined;
    return (await migrations.leaving(source, vm))?.target;
  }

  /** @throws VirtxError unless the VM is this host's; see {@link VmHolders.require} */
  async requireOwn(vm: string, verb: string, mode: Mode = {}): Promise<void> {
    const { vms, work, holders } = this.#o;
    vms.find(vm, verb);
    await work.onStorage(vm, verb, () => holders.require(vm, verb, mode), mode);
  }

  /** See {@link GuestLeases.guardOf}. */
  async guardOf(vm: string): Promise<Guard | undefined> {
    const domain = this.#o.monitor.domain(vm);
    return domain && await this.#o.guestLeases.guardOf(domain);
  }

  /** See {@link GuestLeases.add}. It does nothing if the guest has ended meanwhile. */
  async addLeases(vm: string, verb: string, mode: Mode = {}): Promise<Message | undefined> {
    const { hypervisor, monitor, registry, vms, work, departures, guestLeases } = this.#o;
    const cannot = msg`Cannot ${vms.what(vm, verb)}`;
    return await work.onStorage(vm, verb, async () => {
      const domain = await monitor.refresh(vm);
      if (domain?.xml === undefined || domain.arriving || departures.isUnderWay(vm)) {
        throw new VirtxError("vm_busy", msg`${cannot}: it is migrating; try again afterwards`);
      }
      if (OFF.includes(domain.runstate)) return undefined;
      if (!await hypervisor.isPersistent(vm)) {
        throw new VirtxError("conflict", msg`${cannot}: it is a transient domain`);
      }
      const defined = { ...domain, xml: domain.xml };
      const obstacle = await onStorage(cannot, () => guestLeases.add(defined, mode));
      // A host that takes the VM over reads its definition from there.
      if (obstacle === undefined && !mode.isDryRun) await registry.write(vm, await hypervisor.definition(vm));
      return obstacle;
    }, { isDryRun: mode.isDryRun });
  }

  /** Asks other hosts whether they could start the VM from its definition. */
  async targets(vm: string, xml: string): Promise<readonly MigrationVerdict[]> {
    const cold = { host: "", migration_type: MigrationType.cold };
    const unused = { deadline: 0, convergence: [], bandwidth: 0, connections: 0 };
    return await this.#o.planner.verdicts(vm, xml, { ...cold, ...unused, willStart: true });
  }

  /**
   * Takes a VM over unless it is here, and starts it. Each step can be repeated, so a restart that virtxd
   * does not finish is simply begun again.
   * @param former the hosts that have lost the VM. They may still have its definition, or a paused guest
   * @throws VirtxError as `register` and `boot`; cancelled: it was stopped, or lost its high availability
   */
  async restart(vm: string, former: readonly string[], control: OperationControl): Promise<void> {
    const { monitor, holders, registration, guests, desired, vms, fault } = this.#o;
    await fault?.("restart.begun");
    using _superseded = holders.supersede(vm, former);
    if (monitor.domain(vm) === undefined || !await holders.holds(vm)) {
      await this.discard(vm);
      await registration.register(vm, control, { isFailover: true });
    }
    await fault?.("restart.registered");
    const calledOff = new VirtxError(
      "cancelled",
      msg`Cannot ${vms.what(vm, "restart")}: it was cancelled`,
    );
    const requireWanted = async () => {
      if (!await desired.isWantedHere(vm)) throw calledOff;
    };
    await requireWanted();
    await guests.boot(vm, { cloud_init: [] }, { control, lastCheck: requireWanted });
    // A stop that came at the last moment has found no guest, and has answered that the VM is off.
    if (!await desired.isStopped(vm)) return;
    await guests.shutdown(vm, { force: 2 });
    throw calledOff;
  }

  /**
   * Keeps high availability away from a VM that is about to be shut down and started again, until disposed.
   * It remains a VM that should run, so others restart it if this host is lost meanwhile.
   */
  interrupt(vm: string): Disposable {
    return this.#o.desired.changing(vm);
  }

  /** See {@link Migrations.stalledTarget}. */
  stalledTarget(vm: string): string | undefined {
    return this.#o.departures.stalledTarget(vm);
  }

  /** See {@link Migrations.abandon}. */
  abandonMigration(vm: string): void {
    this.#o.departures.abandon(vm);
  }

  /**
   * Which part of a guest in post-copy is here. `arriving`: it executes here, and fetches memory from another
   * host. `left`: the rest of a migration from here that has failed for good. Undefined for any other guest.
   */
  async postCopyPart(vm: string): Promise<"arriving" | "left" | undefined> {
    const { hypervisor, departures } = this.#o;
    if (departures.isUnderWay(vm)) return undefined;
    const { state, reason } = await hypervisor.state(vm);
    if (presenceOf(state, reason, false) !== "halved") return undefined;
    if (state === DomainState.running) return "arriving";
    return departures.info(vm)?.state === MigrationState.failed ? "left" : undefined;
  }

  /** Ends a guest that cannot go on; see {@link DesiredStates.replaceGuest}. */
  async endBroken(vm: string, why: string): Promise<void> {
    const { desired, guests, log } = this.#o;
    await desired.replaceGuest(vm, why, () => guests.shutdown(vm, { force: 2 }));
    log.warn("ended a guest that cannot go on", { vm, why });
  }

  /** Asks a guest to shut down, or powers it off. Unlike a stop by a user, this leaves the VM wanted. */
  async shutDown(vm: string, isForced: boolean): Promise<void> {
    await this.#o.guests.shutdown(vm, { force: isForced ? 2 : 0 });
  }

  /** Ends a guest here that another host has replaced, unless it holds its lease and so is the true one. */
  async endStale(vm: string): Promise<void> {
    const { hypervisor, monitor, vms, log } = this.#o;
    const { xml, runstate } = await monitor.refresh(vm) ?? {};
    if (xml === undefined || hypervisor.qemuPid(vm, libvirtName(xml)) === undefined) return;
    const isStale = runstate === Runstate.paused || runstate === Runstate.crashed ||
      runstate === Runstate.running && ["lost", "records"].includes(await this.guardOf(vm) ?? "");
    if (!isStale) {
      throw new VirtxError("conflict", msg`Cannot ${vms.what(vm, "end")}: it may hold its lease here`);
    }
    await hypervisor.destroy(vm, { graceful: false, name: libvirtName(xml) });
    await vms.refresh(vm);
    log.warn("ended an old guest of a VM that another host has taken over", { vm });
  }

  /**
   * Removes what is left here of a VM that another host has taken over or deleted. Its disks, UEFI variables
   * and TPM stay. A saved memory goes, because it would destroy the disks.
   * @returns false if this host's definition may still be needed, as no other host has registered the VM yet
   */
  async discard(vm: string): Promise<boolean> {
    const { hypervisor, monitor, registry, vms, work, log, fault } = this.#o;
    return await work.exclusively(vm, "discard", async () => {
      if (await monitor.refresh(vm) === undefined) return true;
      const record = await this.#o.vmRecords.read(vm);
      const holder = record?.value?.host;
      // The record of a deleted VM is removed after a week. Its file here went when it was taken over.
      if (record === undefined && await registry.read(vm) !== undefined) return false;
      if (holder !== undefined && !await this.#hasTaken(holder, vm)) return false;
      await this.endStale(vm);
      // The file first: without a domain, it would be handed over, or shown as a VM that libvirt has lost.
      await registry.remove(vm);
      await hypervisor.undefine(vm, { keepVariables: true, keepTpm: true, keepMemory: false }).catch(
        ignoreNotFound,
      );
      await fault?.("discard.undefined");
      await vms.refresh(vm);
      log.info("removed the old definition of a VM that another host has taken over", { vm, host: holder });
      return true;
    });
  }

  /** Whether the holder of a VM is another host that has registered it, and is not sending it here. */
  async #hasTaken(holder: string, vm: string): Promise<boolean> {
    const { monitor, holders, registry } = this.#o;
    if (holder === monitor.uuid) return false;
    const isArriving = !holders.isSuperseded(vm, holder) &&
      await this.migrationTarget(vm, holder) === monitor.uuid;
    return !isArriving && await registry.of(holder).read(vm) !== undefined;
  }
}
