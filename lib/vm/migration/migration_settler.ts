// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { MigrationState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { Message, messageAt, type MessageLike, msg, withFields } from "../../model/message.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { MigrationRecords } from "../../registry/migration_record.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Clock } from "../../std/clock.ts";
import type { FaultHook } from "../../std/fault.ts";
import { isDiskFull } from "../../storage/disk_full.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DomainStatus } from "../../wire/migrations.ts";
import type { Variables } from "../changes/variables.ts";
import type { DesiredStates } from "../guest/desired_states.ts";
import type { OperationLog } from "../operations/operation_log.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import type { LocalVms } from "../local/local_vms.ts";
import { discardOriginals } from "./disk_copies.ts";
import { domainStatus } from "./domain_status.ts";
import type { MigrationPeers } from "../interfaces/migration_peers.ts";
import { migrationOf, type MigrationRun, type MigrationRuns } from "./migration_run.ts";
import { isLive, type Settlement, settlementOf } from "./migration_settlement.ts";

/** Dependencies of {@link MigrationSettler}. */
export interface MigrationSettlerOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly storage: Pick<Storage, "disks" | "files">;
  readonly vms: Pick<LocalVms, "nameOf">;
  readonly registry: Registry;
  readonly records: Pick<MigrationRecords, "remove">;
  readonly holders: Pick<VmHolders, "migrated">;
  readonly desired: Pick<DesiredStates, "isLeftOver">;
  readonly peers: MigrationPeers;
  readonly operationLog: OperationLog;
  readonly variables: Pick<Variables, "leave">;
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * Fault points: `migrate.` followed by recorded, begun, prepared, ended, released, resumed, handed or
   * settled.
   */
  readonly fault?: FaultHook | undefined;
}

/** How long another host may take to answer a question about a VM. */
const PEER_TIMEOUT_MS = 5_000;

/** Why a migration failed that left a running guest on both hosts. */
const SPLIT_BRAIN = "it runs on both hosts";
/** The same for one that was abandoned. */
const TARGET_DIED = "its target has died, and high availability restarts the VM";

/**
 * Settles migrations that have ended or were interrupted: looks at the VM in the libvirts of both hosts, and
 * carries out the step that {@link settlementOf} decides on. Each step may be repeated.
 */
export class MigrationSettler {
  readonly #o: MigrationSettlerOptions;
  readonly #runs: MigrationRuns;

  constructor(options: MigrationSettlerOptions, runs: MigrationRuns) {
    this.#o = options;
    this.#runs = runs;
  }

  /** Looks at both hosts, and decides on the next step. */
  async look(run: MigrationRun, completed: boolean): Promise<Settlement> {
    const { hypervisor, peers, log } = this.#o;
    const { record } = run;
    const here = await domainStatus(hypervisor, record.vm, true);
    let there: DomainStatus | undefined;
    const facts = { completed, stays: run.takenBack || run.hasStayed };
    const alreadyClear = settlementOf(record, here, undefined, facts);
    if (here.migrating || alreadyClear.kind === "moved") return alreadyClear;
    try {
      there = await peers.look(record.target, record.vm, AbortSignal.timeout(PEER_TIMEOUT_MS));
    } catch (error) {
      logFailure(log, "debug", "the target of a migration does not respond", error, { vm: record.vm });
    }
    const settlement = settlementOf(record, here, there, facts);
    // A guest that its owner has paused loses nothing by waiting.
    run.isStalled = settlement.kind === "wait" && !!settlement.silent && here.presence !== "paused";
    if (run.isStalled && run.isAbandoned) return { kind: here.presence === "absent" ? "moved" : "release" };
    // A third host may have restarted the VM while this one was away, and stopped it again.
    const isResumed = settlement.kind === "stayed" && settlement.resume;
    return isResumed && await this.#o.desired.isLeftOver(record.vm) ? { kind: "release" } : settlement;
  }

  /**
   * Carries out one step.
   * @returns whether more steps are to follow
   */
  async step(run: MigrationRun, settlement: Settlement): Promise<boolean> {
    const { hypervisor, peers, log } = this.#o;
    const { vm, target } = run.record;
    switch (settlement.kind) {
      case "wait":
        return true;
      case "release":
        if (await hypervisor.isActive(vm)) await hypervisor.destroy(vm, { graceful: false });
        // the target may use the same file
        await hypervisor.undefine(vm, { keepVariables: true }).catch(ignoreNotFound);
        await this.#faultPoint("released");
        return true;
      case "start":
        // First: from the guest's next write on, the files here are outdated. But a trash that has run full
        // must not keep the guest paused: "moved" tries again.
        await this.#leaveDisks(run).catch((error) => {
          if (errnoCode(error) === undefined || !isDiskFull(error)) throw error;
        });
        await peers.resume(target, vm, AbortSignal.timeout(PEER_TIMEOUT_MS));
        await this.#faultPoint("resumed");
        return true;
      case "rejoin":
        await this.#rejoin(run);
        return true;
      case "stayed":
        return await this.#stayed(run, settlement);
      case "moved":
        await this.#moved(run);
        return false;
      case "gone":
        log.error("neither host has a VM that was to migrate", { vm, target });
        await this.#tidyCopies(run);
        await this.#close(run, MigrationState.failed, "neither host has the VM any more");
        return false;
      case "split-brain":
        if (run.failure?.text !== SPLIT_BRAIN) {
          log.error("a VM runs on two hosts; end one of them by hand", { vm, target });
        }
        run.failure = new Message(SPLIT_BRAIN);
        return await this.#stayed(run, { resume: false, leftover: "unknown" });
    }
  }

  async #moved(run: MigrationRun): Promise<void> {
    const { holders, registry, variables } = this.#o;
    const { vm, source, target } = run.record;
    await holders.migrated(vm, { from: source, to: target });
    await variables.leave(vm, await registry.read(vm));
    await registry.handOver(vm, target);
    await this.#faultPoint("handed");
    await this.#leaveDisks(run);
    if (run.isAbandoned) return await this.#close(run, MigrationState.failed, TARGET_DIED);
    await this.#seeArrival(vm, target);
    await this.#close(run, MigrationState.completed, "");
    this.#runs.forgetLast(vm); // from now on the target answers questions about it
    this.#o.log.info("VM migrated", { vm, target, ms: run.info.te - run.info.ts });
  }

  /** The copies of local disks become the VM's disks. A target that is lost is not waited for. */
  async #leaveDisks({ record, hasStayed, isAbandoned }: MigrationRun): Promise<void> {
    const { peers, storage, vms } = this.#o;
    const { vm, target, copies } = record;
    // Then no guest has run with the copies, so the files here are the current ones.
    if (copies === undefined || hasStayed || isAbandoned) return;
    if (peers.address(target) !== undefined) {
      await peers.copies(target, vm, "keep", AbortSignal.timeout(PEER_TIMEOUT_MS));
    }
    await discardOriginals(storage, record, vms.nameOf(vm));
  }

  /** For a VM that was deleted here after a failure, or has gone on from the target to a third host. */
  async #tidyCopies({ record, hasStayed }: MigrationRun): Promise<void> {
    const { peers, storage, registry, vms } = this.#o;
    const { vm, source, target, copies } = record;
    if (copies === undefined) return;
    if (hasStayed) return await peers.copies(target, vm, "remove", AbortSignal.timeout(PEER_TIMEOUT_MS));
    const isElsewhere = (await registry.everywhere(vm)).some(({ host }) => host !== source);
    if (isElsewhere) await discardOriginals(storage, record, vms.nameOf(vm));
  }

  /** Makes sure that clients see the VM on the target once they are told of the end. */
  async #seeArrival(vm: string, target: string): Promise<void> {
    const { peers, log } = this.#o;
    try {
      await peers.seeArrival(target, vm, AbortSignal.timeout(PEER_TIMEOUT_MS));
    } catch (error) {
      logFailure(log, "debug", "the target of a migration does not respond yet", error, { vm });
    }
  }

  /** Ends a migration whose VM stayed here. Something of it may still be on the target. */
  async #stayed(
    run: MigrationRun,
    { resume, leftover }: { readonly resume: boolean; readonly leftover: "none" | "some" | "unknown" },
  ): Promise<boolean> {
    const { hypervisor, peers, operationLog, monitor, registry } = this.#o;
    const { vm, target } = run.record;
    if (leftover === "some") {
      await peers.discard(target, vm, AbortSignal.timeout(PEER_TIMEOUT_MS));
      return true; // look again whether it is gone
    }
    if (resume) {
      await hypervisor.resume(vm);
      await this.#faultPoint("resumed");
    }
    if (!run.hasStayed) {
      if (isLive(run.record)) {
        // A failure must not block the VM. Its usual cost is one full backup.
        await hypervisor.migrations.restoreBitmaps(vm)
          .catch(unlessDefect(this.#o.log, "cannot restore the bitmaps of a VM that has stayed", { vm }));
      }
      const reason = run.failure ?? (run.cancelled ? msg`aborted on request` : msg`interrupted`);
      const isPersistent = await hypervisor.isPersistent(vm).catch(ignoreNotFound);
      await operationLog.end("VmMigrate", vm, run.info.ts, reason.text);
      monitor.leaving(vm, false);
      const domain = await monitor.refresh(vm); // clients that are told of the end see its new state
      this.#finish(
        run,
        run.cancelled && !run.failure ? MigrationState.cancelled : MigrationState.failed,
        reason,
      );
      run.hasStayed = true;
      if (domain?.xml !== undefined && isPersistent) await registry.write(vm, domain.xml);
      run.end();
    }
    if (leftover === "unknown") {
      throw new VirtxError("unavailable", msg`the target may still have a part of the VM`);
    }
    if (run.record.copies) await peers.copies(target, vm, "remove", AbortSignal.timeout(PEER_TIMEOUT_MS));
    await this.#o.holders.migrated(vm, { from: target, to: run.record.source });
    await this.#close(run, run.info.state, messageAt(run.info, "reason"));
    return false;
  }

  /** Forgets a settled migration. */
  async #close(run: MigrationRun, state: MigrationState, reason: MessageLike): Promise<void> {
    const { records, monitor, log } = this.#o;
    const { vm } = run.record;
    await records.remove(vm);
    await this.#faultPoint("settled");
    monitor.leaving(vm, false); // from now on requests for the VM are forwarded to its new host
    await monitor.refresh(vm).catch(unlessDefect(log, "cannot refresh VM", { vm }));
    // Last of all, since a client may use the VM as soon as it is told of the end.
    if (!run.hasStayed) this.#finish(run, state, reason);
    this.#runs.remove(run);
    run.end();
  }

  /** Keeps the outcome for this host. */
  #finish(run: MigrationRun, state: MigrationState, reason: MessageLike): void {
    this.#runs.finish(run, { state, ...withFields("reason", reason), te: this.#o.clock() });
  }

  /** Resumes a post-copy migration after its connection was interrupted. */
  async #rejoin(run: MigrationRun): Promise<void> {
    const { hypervisor, peers, log } = this.#o;
    const { vm, target } = run.record;
    const address = peers.address(target);
    if (address === undefined) throw new VirtxError("unavailable", msg`host ${target} is not active`);
    log.info("continuing a post-copy migration that was interrupted", { vm, target });
    const { live, ...options } = migrationOf(run.record, address);
    await hypervisor.migrations.run(vm, {
      ...options,
      live: { ...live, postCopy: true, resumePostCopy: true },
    });
  }

  async #faultPoint(step: string): Promise<void> {
    await this.#o.fault?.(`migrate.${step}`);
  }
}
