// SPDX-License-Identifier: GPL-2.0-or-later
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { Attachments, Start } from "../attach/attachments.ts";
import type { PowerOffs } from "./power_off.ts";
import { type PauseRule, ruleFor } from "./io_pause_rule.ts";
import { Seed } from "./seed.ts";
import { askToShutDown } from "./shutdown.ts";
import type { GuestSignal } from "../../model/keys.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { readCloudInstance } from "../../domain_xml/copies/cloud_instance.ts";
import { mayBeUnfinished } from "../../domain_xml/copies/snapshots.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { DefinedDomain, HostMonitor } from "../../host/monitor.ts";
import { isPausedByIoError } from "../../host/runstate.ts";
import { DomainState, PausedReason } from "../../libvirt/bindings/constants.ts";
import { delay } from "../../std/delay.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { messageAt, type MessageLike, msg, safe } from "../../model/message.ts";
import type { RecordedOperation } from "../../model/operation.ts";
import { allDisks, type VmBootOptions, type VmShutdownOptions } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { VmRecords } from "../../registry/ownership.ts";
import type { Clock } from "../../std/clock.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { Settlement } from "../changes/settlement.ts";
import type { DesiredStates } from "./desired_states.ts";
import { ACTIVE, offOrAhead } from "../local/local_vms.ts";
import type { OperationLog } from "../operations/operation_log.ts";
import type { RegistrySync } from "../ownership/registry_sync.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import type { VmWork } from "../changes/work.ts";
import type { GuestClocks } from "./guest_clocks.ts";
import type { EndLog } from "./end_log.ts";
import { prepareFirstStart } from "../changes/firmware_change.ts";
import { reportPlan, requireSteps } from "../lifecycle/plan.ts";
import { type Launch, planStart, type StartPlanOptions } from "./start_plan.ts";
import { blamingUnmountedPool } from "./unmounted_pool.ts";
import { beginPause, isPausedOnRequest, type PauseOptions } from "../owed/pauses.ts";
import type { OwedGuests } from "../owed/owed_guests.ts";

/** Dependencies of {@link Guests}. */
export interface GuestsOptions extends StartPlanOptions {
  readonly monitor: Pick<HostMonitor, "domain" | "ioPauses" | "refresh">;
  readonly storage: Pick<Storage, "pools" | "seeds" | "tpm" | "variables">;
  readonly work: VmWork;
  readonly settlement: Settlement;
  readonly attachments: Pick<Attachments, "start" | "resume">;
  readonly holders: VmHolders;
  readonly vmRecords: Pick<VmRecords, "read">;
  readonly desired: Pick<DesiredStates, "replaceGuest">;
  readonly owed: PauseOptions["owed"] & Pick<OwedGuests, "of">;
  readonly operationLog: OperationLog;
  readonly registrySync: RegistrySync;
  readonly powerOffs: PowerOffs;
  readonly ends?:
    | Pick<
      EndLog,
      "of" | "expecting" | "cancelRestart" | "hasQemu" | "showIfGone" | "isCrashed" | "acceptCrash"
    >
    | undefined;
  readonly inventory: Inventory;
  readonly clocks: Pick<GuestClocks, "confirm">;
  readonly clock: Clock;
  readonly log: Logger;
}

const SIGNAL_VERBS = { reset: "reset", nmi: "interrupt", keys: "press keys in" } as const;
const SAVE_POLL_MS = 200;

function isBeingSaved({ state, reason }: { readonly state: number; readonly reason: number }): boolean {
  return state === DomainState.paused && reason === PausedReason.save;
}

/** Starts, stops, pauses and resumes the guests of this host. */
export class Guests {
  readonly #o: GuestsOptions;
  readonly #seed: Seed;

  constructor(options: GuestsOptions) {
    this.#o = options;
    this.#seed = new Seed(options);
  }

  async boot(uuid: string, options: VmBootOptions, how: Start): Promise<void> {
    await this.#requireStorageToBoot(uuid, options);
    const start = (domain: DefinedDomain) =>
      this.#start({ ...domain, xml: how.xml ?? domain.xml }, options, how);
    await this.#operate("VmBoot", uuid, "start", offOrAhead(how), start, how);
    if (options.snapshot !== undefined && !how.isDryRun) await this.#o.clocks.confirm(uuid, how.control);
  }

  async #start(domain: DefinedDomain, options: VmBootOptions, how: Start): Promise<void> {
    const { attachments, hooks } = this.#o;
    const plan = await planStart(this.#o, domain, options, how);
    const { seed, launch } = requireSteps(plan);
    const hold = async (rest: Launch): Promise<void> => {
      await prepareFirstStart(this.#o, domain);
      const assigned = await hooks.networks?.assignments(domain.uuid);
      await this.#seed.around(domain, { ...seed, assigned }, rest, how.control);
    };
    await attachments.start(domain, { hold }, launch, how).catch(async (error) => {
      throw await this.#explained(error, domain, msg`Cannot ${plan.what}`);
    });
    if (!how.isDryRun) await this.#o.owed.cancel(domain.uuid, "start");
    reportPlan(plan, how.control);
  }

  /** Adds the likely cause to a failed start, which QEMU often reports as an internal error. */
  async #explained(error: unknown, { uuid, xml }: DefinedDomain, cannot: MessageLike): Promise<unknown> {
    const { storage, startCheck } = this.#o;
    const blamed = await blamingUnmountedPool(error, storage.pools, cannot);
    if (blamed !== error || !(error instanceof VirtxError) || error.kind !== "refused") return blamed;
    const [tooLarge] = startCheck.totalMemory(showDomain(uuid, xml).def);
    return tooLarge
      ? VirtxError.wrap(error, msg`${cannot}, probably because ${messageAt(tooLarge, "message")}`)
      : error;
  }

  /**
   * @param options force: 0 asks the guest; 1 ends its QEMU with SIGTERM; 2 ends it with
   * SIGKILL if needed
   */
  async shutdown(uuid: string, { force }: VmShutdownOptions, mode: Mode = {}): Promise<void> {
    const { ends, vms, monitor } = this.#o;
    if (ends?.of(uuid)?.restarts) {
      if (!mode.isDryRun) await ends.cancelRestart(uuid);
      if (OFF.includes(vms.find(uuid, "stop").runstate)) return;
      // libvirt may hang on the dead guest until the storage is back, and clients wait for it to be off.
      if (mode.isDryRun ? !ends.hasQemu(uuid) : ends.showIfGone(uuid)) return;
    }
    if (ends?.isCrashed(uuid) && OFF.includes(vms.find(uuid, "stop").runstate)) {
      return mode.isDryRun ? undefined : await ends.acceptCrash(uuid);
    }
    const stop = () =>
      this.#stop(uuid, force, mode).catch(async (error) => {
        // The guest may have ended before its event has arrived. Callers ask the monitor whether it is off.
        const isOutdated = error instanceof VirtxError && error.code === "wrong_state" && !mode.isDryRun;
        if (isOutdated) await monitor.refresh(uuid).catch(() => {});
        throw error;
      });
    await (ends && !mode.isDryRun ? ends.expecting(uuid, force === 0 ? "stop" : "kill", stop) : stop());
  }

  async #stop(uuid: string, force: number, mode: Mode): Promise<void> {
    if (force !== 0) return await this.#powerOff(uuid, force === 1, mode);
    const ask = async () => void (mode.isDryRun || await askToShutDown(this.#o, uuid));
    await this.#operate("VmShutdown", uuid, "stop", [Runstate.running], ask, mode);
  }

  /**
   * Ends a running guest, and has libvirt keep its memory for the next start. A paused one would come back in
   * a state that cannot be told from an incoming migration.
   */
  async suspend(uuid: string, mode: Mode = {}): Promise<void> {
    const { hypervisor, work } = this.#o;
    // libvirt goes on with a save that an earlier virtxd has asked for.
    while (!mode.isDryRun && isBeingSaved(await hypervisor.state(uuid))) {
      await delay(SAVE_POLL_MS, work.closing);
    }
    const save = async (): Promise<void> => void (mode.isDryRun || await hypervisor.snapshots.save(uuid));
    await this.#operate("VmShutdown", uuid, "suspend", [Runstate.running], save, mode);
  }

  /** See VmUseCases.signal. */
  async signal(uuid: string, signal: GuestSignal, { isDryRun }: Mode = {}): Promise<void> {
    const { hypervisor, vms, work, log } = this.#o;
    const verb = SIGNAL_VERBS[signal.kind];
    await work.exclusively(uuid, verb, async () => {
      await vms.require(uuid, verb, [Runstate.running]);
      if (isDryRun) return;
      await hypervisor.signal(uuid, signal);
      log.info("a guest has got a signal", { vm: uuid, signal: signal.kind });
    }, { onGuest: !isDryRun, isDryRun });
  }

  /** A guest that an I/O error or a job has left paused can be paused as well, and then stays so. */
  async pause(uuid: string, mode: Mode = {}): Promise<void> {
    const { hypervisor, monitor, owed } = this.#o;
    const mayBePaused = monitor.ioPauses.has(uuid) || owed.of(uuid, "resume") !== undefined;
    const allowed = mayBePaused ? [Runstate.running, Runstate.paused] : [Runstate.running];
    const suspend = async (): Promise<void> => {
      if (mode.isDryRun) return;
      const isLeftPaused = owed.of(uuid, "resume") && isPausedOnRequest(await hypervisor.state(uuid));
      await owed.cancel(uuid, "resume");
      if (!isLeftPaused) await hypervisor.suspend(uuid);
    };
    await this.#operate("VmPause", uuid, "pause", allowed, suspend, mode);
  }

  async resume(uuid: string, mode?: Mode): Promise<void> {
    const resume = (domain: DefinedDomain) => this.#resume(domain, mode);
    await this.#operate("VmResume", uuid, "resume", [Runstate.paused], resume, mode);
  }

  /**
   * Ends a pause that an I/O error has caused, by the VM's rule. Nobody has asked for that, so everything is
   * checked again right before.
   * @throws VirtxError conflict: the rule does not apply any more; see {@link resume} and {@link shutdown}
   */
  async recover(uuid: string, rule: Exclude<PauseRule, "leave">): Promise<void> {
    const { hypervisor, monitor, vms, holders } = this.#o;
    const refusal = (why: string) =>
      new VirtxError("conflict", msg`Cannot ${vms.what(uuid, rule)}: ${safe(why)}`);
    const check = async (domain: DefinedDomain) => {
      // Its record is free if that host has deleted it since.
      const record = await this.#o.vmRecords.read(uuid);
      const isTaken = record !== undefined && record.value === undefined ||
        await holders.elsewhere(uuid) !== undefined;
      if (isTaken) throw refusal("another host has taken it over");
      const { state, reason } = await hypervisor.state(uuid);
      const pause = isPausedByIoError(state, reason) ? monitor.ioPauses.get(uuid) : undefined;
      if (pause && ruleFor(showDomain(uuid, domain.xml), pause) === rule) return;
      throw refusal("someone has resumed or paused it meanwhile");
    };
    if (rule === "kill") {
      await check(await vms.require(uuid, "kill", [Runstate.paused]));
      const why = "its guest was ended after an error of its storage";
      const { desired, ends } = this.#o, kill = () => this.#powerOff(uuid, false);
      return await desired.replaceGuest(uuid, why, () => ends?.expecting(uuid, "io_error", kill) ?? kill());
    }
    await this.#operate("VmResume", uuid, "resume", [Runstate.paused], async (domain) => {
      await check(domain);
      await this.#o.attachments.resume(domain);
    });
  }

  /**
   * Runs a task while the guest is paused, and then resumes it with all checks: another host may have taken
   * the VM over meanwhile. A guest that does not run stays as it is. Needs the VM's lock.
   */
  async whilePaused(domain: DefinedDomain, job: string, task: () => Promise<void>): Promise<void> {
    if (domain.runstate !== Runstate.running) return await task();
    using _paused = await beginPause(this.#o, domain.uuid, job);
    try {
      await task();
    } finally {
      await this.#resume(domain);
    }
  }

  async #resume(domain: DefinedDomain, mode?: Mode): Promise<void> {
    await this.#o.attachments.resume(domain, mode);
    if (!mode?.isDryRun) await this.#o.owed.cancel(domain.uuid, "resume");
  }

  /**
   * Ends the guest's QEMU process without waiting for other operations on the VM. By force, this also works
   * while libvirt is away.
   */
  async #powerOff(uuid: string, graceful: boolean, { isDryRun }: Mode = {}): Promise<void> {
    const { vms, work, powerOffs } = this.#o;
    const verb = graceful ? "stop" : "kill";
    const what = vms.what(uuid, verb);
    if (graceful) work.requireService(what);
    else if (!isDryRun) work.requireOpen(what);
    const { runstate, xml } = vms.find(uuid, verb);
    const name = xml === undefined ? undefined : libvirtName(xml);
    const check = (found: Runstate) => vms.requireState(uuid, verb, found, ACTIVE);
    if (isDryRun) return check(runstate);
    try {
      await work.awaited(powerOffs.run(uuid, { graceful, name, runstate, check }));
    } catch (error) {
      if (error instanceof VirtxError && error.code === "libvirt_unavailable") work.requireService(what);
      throw error;
    }
  }

  /**
   * Runs an operation on a guest: checks its state in libvirt, records the operation in the VM's log, and
   * updates the inventory. A dry run records nothing, and its task must change nothing.
   */
  async #operate(
    op: RecordedOperation,
    uuid: string,
    verb: string,
    allowed: readonly Runstate[],
    task: (domain: DefinedDomain) => Promise<void>,
    { isDryRun }: Mode = {},
  ): Promise<void> {
    const { vms, work, settlement, operationLog, registrySync } = this.#o;
    // A start that is going to be refused must not cost a backup.
    const isStart = op === "VmBoot" && !isDryRun && OFF.includes(vms.find(uuid, verb).runstate);
    await work.exclusively(uuid, verb, async () => {
      if (isDryRun) return await task(await vms.require(uuid, verb, allowed));
      // A guest that was paused for a move or merge must not write before the registry has the new file.
      const mayBeMoving = op === "VmResume" &&
        (!this.#o.monitor.ioPauses.has(uuid) || mayBeUnfinished(this.#o.monitor.domain(uuid)?.xml));
      if (allowed === OFF || mayBeMoving) await settlement.settle(uuid, verb);
      const domain = await vms.require(uuid, verb, allowed);
      try {
        await operationLog.around(op, uuid, () => task(domain));
      } finally {
        await registrySync.publish(uuid);
      }
    }, { kind: isStart ? "start" : "change", onGuest: !isDryRun, isDryRun });
  }

  /** A guest whose disks are on storage that hangs would hang too, and block libvirt. */
  async #requireStorageToBoot(uuid: string, { cloud_init }: VmBootOptions): Promise<void> {
    const { storage, vms, work } = this.#o;
    const { xml, summary } = vms.find(uuid, "start");
    const def = xml === undefined ? undefined : showDomain(uuid, xml).def;
    const images = (def ? allDisks(def) : []).map(({ path }) => path).filter((path) =>
      diskRef(path).inFilePool
    );
    const hasSeed = def?.cloud_init || def?.cloud_init_secret || def?.user_data || cloud_init.length > 0 ||
      readCloudInstance(xml);
    if (def !== undefined && !hasSeed && images.length === 0) return;
    const verb = msg`start VM "${summary.name}"`;
    await work.requireStorage(verb);
    for (const path of images) {
      await onStorage(msg`Cannot ${verb} with disk "${path}"`, () => storage.pools.requireRight(path));
    }
  }
}
