// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { operationsOf } from "../../domain_xml/parse.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { inBackground } from "../../std/background.ts";
import { Coalescer } from "../../std/coalescer.ts";
import { Pending } from "../../std/pending.ts";
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Operation } from "../../model/operation.ts";
import type { OwnDefinition, Registry } from "../../registry/registry.ts";
import { originOf, startsWithHost } from "../operations/migration_origin.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { OperationLog } from "../operations/operation_log.ts";
import type { VmHolders } from "./vm_holders.ts";

/** Dependencies of {@link RegistrySync}. */
export interface RegistrySyncOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  readonly registry: Registry;
  readonly vms: Pick<LocalVms, "refresh">;
  readonly operationLog: OperationLog;
  readonly holders: Pick<VmHolders, "migrated">;
  /** Runs a task with exclusive access to the VM. */
  readonly locked: (vm: string, task: () => Promise<void>) => Promise<void>;
  readonly isLocked: (vm: string) => boolean;
  /** Whether a change or a migration of the VM is open, which updates the registry itself. */
  readonly isOpen: (vm: string) => boolean;
  /** Whether another host has restarted the VM, so that the definition here must not be recorded again. */
  readonly isLeftOver?: (vm: string) => Promise<boolean>;
  readonly log: Logger;
}

/**
 * Keeps this host's directory of the registry equal to its libvirt, whoever changed that: virsh, a migration,
 * or an earlier virtxd.
 * - A definition without a file gets one, and a file that differs is replaced. So is one that this host has
 *   not signed, if it is secured: that of a VM that has arrived, or of an earlier version.
 * - A file without a definition is handed over to the host that has the VM. If no host has it, the file
 *   stays: it may be all that is left, and the VM can be registered from it.
 *
 * It never defines or removes anything in libvirt. Each host writes to its own directory only, except when it
 * hands a file over, which never replaces another one. So whatever two hosts believe, no definition is lost.
 *
 * A VM's lock is held while libvirt is asked, so that definitions are written in the order of the changes. It
 * is not held while the storage is read or written, which may hang: other operations on the guest can go on.
 */
export class RegistrySync implements AsyncDisposable {
  readonly #o: RegistrySyncOptions;
  readonly #held = new DisposableStack();
  /** The known files without a definition. */
  readonly #orphans = new Set<string>();
  /** The VMs whose definitions here are left over. Their files would outrank those of the present hosts. */
  readonly #leftOver = new Set<string>();
  /** The work that is running. */
  readonly #work = new Pending();
  /** One operation raises many events. Each would find the file outdated, wait for the lock, and write. */
  readonly #comparisons = new Coalescer<string>((vm) => this.#keep(vm));
  #started = false;
  #stopped = false;

  constructor(options: RegistrySyncOptions) {
    this.#o = options;
  }

  /** Follows all changes from now on, and starts to compare everything, which may take a while. */
  async start(): Promise<void> {
    const { inventory, monitor, registry } = this.#o;
    this.#held.use(
      inventory.watch({ claim: (host, vm, claim) => this.#changed(host, vm, claim?.lastrunstate) }),
    );
    const here = new Set(Array.from(monitor.domains(), ({ uuid }) => uuid));
    for (const vm of await registry.list()) if (!here.has(vm)) this.#orphans.add(vm);
    this.#started = true;
    this.recheck();
  }

  /** Starts to compare everything again. */
  recheck(): void {
    if (!this.#started || this.#stopped) return;
    const here = Array.from(this.#o.monitor.domains(), ({ uuid }) => uuid);
    this.#background(this.#keepAll([...here, ...this.#orphans]));
  }

  /** Starts to sign the definitions that depend on a retiring CA. Returns their VMs. */
  async signAgain(): Promise<readonly string[]> {
    const retiring: string[] = [];
    for (const { uuid } of [...this.#o.monitor.domains()]) {
      if ((await this.#o.registry.readOwn(uuid))?.isRetiring) retiring.push(uuid);
    }
    this.#background(this.#keepAll(retiring));
    return retiring;
  }

  /**
   * Updates the inventory after an operation on a VM, with the record of the operation, and starts to write
   * the definition to the registry. Call it under the VM's lock. The operation does not wait for the storage:
   * what cannot be written now is found by a later comparison.
   */
  async publish(vm: string): Promise<void> {
    const domain = await this.#o.vms.refresh(vm);
    this.#background(this.#record(vm, domain?.xml));
  }

  async #record(vm: string, xml: string | undefined): Promise<void> {
    if (xml === undefined || this.#leftOver.has(vm)) return;
    await this.#logged(vm, () => this.#o.registry.write(vm, xml));
  }

  /** Stops following changes, and waits for the work that is running. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    this.#held.dispose();
    while (this.#work.size > 0) await this.#work.settled(); // what ends may begin to write what it found
  }

  #background(work: Promise<void>): void {
    inBackground(this.#work.add(work));
  }

  async #keepAll(vms: readonly string[]): Promise<void> {
    for (const vm of vms) await this.#comparisons.run(vm);
  }

  /** A VM has appeared, disappeared or moved. A domain that is still arriving does not count as here. */
  #changed(host: string, vm: string, runstate: Runstate | undefined): void {
    if (host !== this.#o.monitor.uuid) {
      if (runstate !== undefined && this.#orphans.has(vm)) this.#background(this.#comparisons.run(vm));
    } else if (runstate === undefined) {
      this.#orphans.add(vm);
      this.#background(this.#comparisons.run(vm));
    } else if (!NOT_HERE.includes(runstate)) {
      this.#orphans.delete(vm);
      this.#background(this.#comparisons.run(vm));
    }
  }

  /** @param isChanging an operation is running, which may write the file after it was read here */
  async #keep(vm: string, isChanging: boolean = this.#o.isLocked(vm)): Promise<void> {
    await this.#logged(vm, async () => {
      if (this.#stopped) return;
      const recorded = await this.#o.registry.readOwn(vm);
      const isHere = this.#o.monitor.domain(vm) !== undefined;
      if (isHere && recorded === undefined && await this.#o.isLeftOver?.(vm)) {
        return void this.#leftOver.add(vm);
      }
      this.#leftOver.delete(vm);
      if (isHere && isChanging) {
        await this.#o.locked(vm, () => Promise.resolve());
        return await this.#keep(vm, false);
      }
      let written: Promise<void> | undefined;
      await this.#o.locked(vm, async () => {
        if (this.#stopped || this.#o.isOpen(vm)) return;
        if (this.#o.monitor.domain(vm) === undefined) await this.#giveOver(vm);
        else written = this.#record(vm, await this.#toRecord(vm, recorded));
      });
      await written;
    });
  }

  async #logged(vm: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      logPeriodicFailure(this.#o.log, "cannot bring the registry up to date", error, { vm });
    }
  }

  /**
   * The definition that libvirt has, if it has to be written. An arriving or transient domain, which has no
   * persistent definition, gets no file.
   * @param recorded what the registry had shortly before
   */
  async #toRecord(vm: string, recorded: OwnDefinition | undefined): Promise<string | undefined> {
    const { hypervisor, monitor, operationLog, holders } = this.#o;
    const { xml, runstate } = monitor.domain(vm) ?? {};
    const arrived = xml?.includes(STARTED) && operationsOf(xml).find(isOpenMigration);
    if (xml === undefined) return;
    if (!arrived && xml === recorded?.xml) return recorded.isSigned ? undefined : xml;
    if (!await hypervisor.isPersistent(vm).catch(ignoreNotFound)) return;
    if (arrived && startsWithHost(arrived.msg)) await hypervisor.setAutostart(vm, true);
    if (arrived && hasLeftSource(arrived, runstate)) {
      this.#background(
        this.#logged(vm, () => holders.migrated(vm, { from: originOf(arrived.msg), to: monitor.uuid })),
      );
    }
    if (arrived) await operationLog.end("VmMigrate", vm, arrived.ts, undefined, arrived.msg);
    return await hypervisor.definition(vm);
  }

  async #giveOver(vm: string): Promise<void> {
    const { inventory, monitor, registry, log } = this.#o;
    if (await registry.read(vm) === undefined) return void this.#orphans.delete(vm);
    const claim = inventory.vm(vm);
    if (claim === undefined || claim.host === monitor.uuid || claim.cstate !== HostState.active) return;
    if (claim.lastrunstate === Runstate.startup || claim.lastrunstate === Runstate.migrating) return;
    await registry.handOver(vm, claim.host);
    this.#orphans.delete(vm);
    log.info("gave a definition over to the host that has the VM", { vm, host: claim.host });
  }
}

/**
 * The states in which this host shows a VM that is migrating or that only the registry has (see
 * UndefinedVms).
 */
const NOT_HERE: readonly Runstate[] = [Runstate.startup, Runstate.migrating, Runstate.none];

/** The text of an open record in a definition: a quick check before it is parsed. */
const STARTED = ">started<";

/**
 * An open record of a migration, while none is running here, belongs to the migration that brought the VM.
 */
function isOpenMigration({ op, status }: Operation): boolean {
  return op === "VmMigrate" && status === "started";
}

/**
 * Whether a VM that has arrived has certainly left its source. If the guest is paused here, it may still run
 * on the source. If the record names no source, like those of the prototype, only a running guest proves it.
 */
function hasLeftSource({ msg }: Operation, runstate: Runstate | undefined): boolean {
  return originOf(msg) === "" ? runstate === Runstate.running : runstate !== Runstate.paused;
}
