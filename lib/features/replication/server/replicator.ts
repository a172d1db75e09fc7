// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../../diagnostics/defect.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { Runstate } from "../../../model/enums.ts";
import { errorDetail, errorMessage, VirtxError } from "../../../model/error.ts";
import { GapReports } from "../../../scheduler/jobs/gap_reports.ts";
import { inBackground } from "../../../std/background.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type * as z from "../../../wire/zod.ts";
import { receives } from "../model/roles.ts";
import { keptUntil } from "../model/trash.ts";
import { type Message, type MessageLike, msg, withFields } from "../../../model/message.ts";
import type { RemoteFenceOptions, ReplicateOptions, TestOptions, Verified } from "../schema/api.ts";
import type { Remote, Replication } from "../schema/objects.ts";
import { RemoteAdministration } from "./remotes/administration.ts";
import { setFence } from "./remotes/fences.ts";
import { QUESTION_MS, Remotes } from "./remotes/remotes.ts";
import type { Site } from "./common/site.ts";
import { SharedServers } from "./sharing/shared_servers.ts";
import { Visitors } from "./sharing/visitors.ts";
import { failBack } from "./source/demotion.ts";
import { endAfterMove, enrol, prototypeHosts, withdraw } from "./source/enrolment.ts";
import { requireRightToStart } from "./source/guard.ts";
import { Handovers } from "./source/handovers.ts";
import { Selections } from "./source/selections.ts";
import { Senders } from "./source/senders.ts";
import { endStaging } from "./source/staging.ts";
import { discardFaults, faultsOf, replicaStatus, sourceStatus, type Status } from "./status.ts";
import { testReplica } from "./target/drill.ts";
import { Promotions } from "./target/promotions.ts";
import { Receiver } from "./target/receiver.ts";
import { Replicas, startFieldsOf } from "./target/replicas.ts";
import { catchUp, catchUpWith } from "./target/reservations.ts";
import { Departures } from "./source/departures.ts";
import { LastCycles } from "./source/last_cycles.ts";
import { SourceNames } from "./source/source_names.ts";
import { StateReports } from "./source/state_reports.ts";
import { SourceStates } from "./target/source_states.ts";
import { Twins } from "./common/twins.ts";
import { COPIES } from "../../../vm/queue/rules.ts";

const GREETING_MS = 60_000;
const PROBLEMS = [
  "remote_silent",
  "nic_disconnected",
  "replica_differs",
  "replica_discarded",
  "replica_late",
  "replica_missing",
  "replica_promoted",
  "replica_unfit",
  "replica_unverified",
  "replication_unguarded",
  "vm_at_both_sites",
] as const;

/** Loads the code at its first call, which a cluster without remotes never makes. */
export type LazyReplicator = () => Promise<Replicator>;

/** Wires the parts of replication on one host, and runs their periodic work. */
export class Replicator implements AsyncDisposable {
  readonly site: Site;
  readonly remotes: Remotes;
  readonly administration: RemoteAdministration;
  readonly visitors: Visitors;
  readonly sharedServers: SharedServers;
  readonly senders: Senders;
  readonly handovers: Handovers;
  readonly departures: Departures;
  readonly replicas: Replicas;
  readonly receiver: Receiver;
  readonly promotions: Promotions;
  readonly sourceStates: SourceStates;
  readonly lastCycles: LastCycles;
  readonly #twins: Twins;
  readonly #stateReports: StateReports;
  readonly #selections: Selections;
  readonly #reports: GapReports;
  readonly #names: SourceNames;
  #greetedAt = -Infinity;
  /** Outdated VMs and twins whose guests are being paused. */
  readonly #pausing = new Set<string>();
  readonly #ending = new Set<string>();
  /** Why the unfinished work on a VM has failed last. */
  readonly #failures = new Map<string, Message>();

  constructor(site: Site) {
    this.site = site;
    this.remotes = new Remotes(site);
    this.visitors = new Visitors(site, this.remotes);
    this.sharedServers = new SharedServers(site, this.remotes);
    this.administration = new RemoteAdministration(site, this.remotes, this.visitors);
    this.#twins = new Twins(site);
    this.#stateReports = new StateReports(site, this.remotes, this.#twins);
    this.sourceStates = new SourceStates(site, this.#twins);
    this.senders = new Senders(site, this.remotes, (record) => this.#stateReports.tell(record));
    this.lastCycles = new LastCycles(this.senders);
    this.handovers = new Handovers(site, this.remotes, this.senders);
    this.departures = new Departures(site, this.remotes);
    this.replicas = new Replicas(site);
    this.receiver = new Receiver(site, this.replicas);
    this.promotions = new Promotions(site, this.remotes, this.replicas);
    this.#selections = new Selections(site, this.remotes, this.senders);
    this.#reports = new GapReports(site.health);
    this.#names = new SourceNames(site);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stateReports[Symbol.dispose]();
    this.#names[Symbol.dispose]();
    for (const vm of [...this.replicas.sessions.keys()]) await this.replicas.endSession(vm);
    this.remotes[Symbol.dispose]();
  }

  /**
   * The host that looks after a replication. Undefined if any will do.
   * @param remotes for many calls, since each look at the cache visits all cluster objects
   */
  hostOf(
    { vm, role, remote, promise }: Replication,
    remotes: ReadonlyMap<string, Remote> = this.site.remotes.cached,
  ): string | undefined {
    const serving = remotes.values().find(({ id }) => id === remote)?.host;
    return receives(role) ? serving : this.site.inventory.vm(vm)?.host ?? promise?.host ?? serving;
  }

  /** Those of the replications that this host looks after. */
  statuses(own: readonly Replication[] = this.#own()): readonly Status[] {
    const { clock, inventory, owed } = this.site;
    return own.map((record) => {
      const { vm, role } = record;
      const status = receives(role)
        ? replicaStatus(record, this.replicas.summaries.get(vm), this.receiver.obstacleOf(vm), clock())
        : sourceStatus(record, this.senders.stateOf(record), clock());
      if (role === "source" && inventory.vm(vm) === undefined) {
        return {
          ...status,
          late: false,
          error: "the VM was deleted; its replica is kept",
          error_fields: undefined,
        };
      }
      const interruption = role === "source" && owed.problemOf(vm);
      if (interruption) Object.assign(status, withFields("error", interruption));
      if (role === "source") return { ...status, ...startFieldsOf(inventory.vm(vm)?.custom ?? []) };
      return { ...status, ...withFields("error", this.#failures.get(vm) ?? "") };
    });
  }

  /** Reads the replicas that this host has not looked at yet. */
  async loadReplicas(own: readonly Replication[] = this.#own()): Promise<void> {
    const { summaries, locks } = this.replicas;
    const kept = own.filter(({ role }) => receives(role));
    const vms = new Set(kept.map(({ vm }) => vm));
    for (const vm of summaries.keys()) if (!vms.has(vm) && !locks.isLocked(vm)) summaries.delete(vm);
    for (const record of kept.filter(({ vm }) => !summaries.has(vm) && !locks.isLocked(vm))) {
      await this.#reporting(record.vm, () =>
        locks.run(record.vm, async () => {
          await this.replicas.summarise(record, await this.replicas.store(record.vm).read());
        }));
    }
  }

  /** Begins what is due, and finishes what was interrupted. */
  async tick(): Promise<void> {
    const { monitor, work } = this.site;
    if (work.isClosing) return;
    const own = this.#own();
    const sources = own.filter(({ role, isEnding, isResuming }) =>
      role === "source" && !isEnding && !isResuming
    );
    this.senders.runDue(sources.filter(({ vm }) => monitor.domain(vm) !== undefined));
    for (const record of own) this.#attend(record);
    const remotes = [...this.site.remotes.cached.values()];
    this.#expireDiscarded(own, remotes);
    this.#stateReports.follow(sources);
    this.#names.follow(own);
    this.sourceStates.follow(own);
    this.receiver.endIdleSessions();
    this.#greet();
    this.#selections.enrolNew();
    const faults = [
      ...faultsOf(this.site, this.statuses(own), prototypeHosts(this.site)),
      ...discardFaults(this.site, own, remotes),
      ...this.#selections.faults,
      ...this.#twins.faults(),
      ...this.remotes.contact.faults(remotes.filter(({ host }) => host === this.site.hostUuid)),
    ];
    // A link that is down makes all replicas late at once, which must not crowd out the other problems.
    for (const code of PROBLEMS) {
      this.#reports.replace(code, new Map(faults.filter(([, fault]) => fault.code === code)));
    }
    await this.visitors.revokeStale().catch((error) =>
      logPeriodicFailure(this.site.log, "cannot revoke the tokens of visitors", error)
    );
    await catchUp(this.site, own);
    for (const vm of await this.#twins.findLocal()) {
      this.#pause(vm, "pausing the twin of a VM that is at a remote");
    }
    await this.loadReplicas(own);
  }

  requireRightToStart(vm: string, cannot: MessageLike): Promise<void> {
    return requireRightToStart(this.site, this.remotes, vm, cannot);
  }

  /** Ends the copy of a VM's changes that a crash has interrupted. */
  async recoverStaging(vm: string): Promise<void> {
    const { work, queue } = this.site;
    await work.onStorage(
      vm,
      "end the replication cycle of",
      async () => queue.has(vm, ...COPIES) || await endStaging(this.site, vm),
    );
  }

  async setFence(
    name: string,
    options: z.DataOf<typeof RemoteFenceOptions>,
    by: string,
    mode?: Mode,
  ): Promise<void> {
    await setFence(this.site, await this.remotes.named(name), options, by, mode);
  }

  /** @returns a warning */
  replicate(
    vm: string,
    options: z.DataOf<typeof ReplicateOptions>,
    mode?: Mode,
  ): Promise<string | undefined> {
    return enrol(this.site, this.remotes, this.senders, vm, options, mode);
  }

  /** Runs a cycle now, in the place of a scheduled one. Returns the bytes that it has sent. */
  async sync(vm: string, control?: OperationControl, { isDryRun }: Mode = {}): Promise<number> {
    const { senders, site: { vms } } = this;
    try {
      const record = await senders.source(vm);
      vms.find(vm, "replicate");
      if (isDryRun) return 0;
      senders.interrupt(vm);
      const { sent } = await senders.exclusively(vm, () => senders.sync(vm, { control }), control?.signal);
      await this.#stateReports.tell(record);
      return sent;
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot update the replica of "${await this.#nameOf(vm)}"`);
    }
  }

  /** Compares all of a replica with its VM, and repairs it. */
  async verify(
    vm: string,
    control?: OperationControl,
    { isDryRun }: Mode = {},
  ): Promise<z.DataOf<typeof Verified> | undefined> {
    const { senders, site: { vms } } = this;
    try {
      await senders.source(vm);
      vms.find(vm, "replicate");
      if (isDryRun) return undefined;
      senders.interrupt(vm);
      const { found, sent } = await senders.exclusively(
        vm,
        () => senders.verify(vm, "restart", { control }),
        control?.signal,
      );
      return { differing: found.bytes, parts: found.parts, sent };
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot verify the replica of "${await this.#nameOf(vm)}"`);
    }
  }

  /** See {@link testReplica}. */
  async test(
    vm: string,
    options: z.DataOf<typeof TestOptions>,
    control?: OperationControl,
    mode?: Mode,
  ): Promise<number> {
    const { work } = this.site;
    const signal = alsoAbortedBy(control?.signal, work.closing);
    try {
      return await work.awaited(testReplica(this.site, this.replicas, vm, options, signal, mode));
    } catch (error) {
      throw VirtxError.wrap(error, `The test of replica "${await this.#nameOf(vm)}" has failed`);
    }
  }

  /** @returns a warning */
  failBack(vm: string, mode?: Mode): Promise<MessageLike | undefined> {
    return this.senders.exclusively(vm, () => failBack(this.site, this.remotes, vm, mode));
  }

  /** Deletes a replica here, or ends the replication of a VM. @returns a warning */
  async delete(vm: string, force: boolean, mode: Mode = {}): Promise<MessageLike | undefined> {
    const { spec: record, flaw } = await this.site.replications.find(vm);
    if (record === undefined && flaw === undefined) {
      throw new VirtxError("not_found", `There is no replica ${vm}`);
    }
    // The record goes last, when it is too late to refuse.
    guardedEdit(mode, this.site.replications.kind.name, record, () => undefined);
    try {
      await catchUpWith(this.site, vm);
      if (record === undefined || !receives(record.role)) {
        return await withdraw(this.site, this.remotes, this.senders, vm, force, mode);
      }
      await this.replicas.exclusively(vm, "delete a replica", async () => {
        if ((await this.site.replications.of(vm))?.role !== "replica") {
          throw new VirtxError("conflict", "it is being promoted");
        }
        if (!mode.isDryRun) await this.receiver.delete(record);
      });
      const kept = await this.site.remoteVms.of(vm)
        ? msg`; its name and addresses stay reserved until [virtx vm release]`
        : "";
      return msg`a source that still replicates the VM will send it again${kept}`;
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot delete the replica of "${record?.name ?? vm}"`);
    }
  }

  async #nameOf(vm: string): Promise<string> {
    return (await this.site.replications.of(vm))?.name ?? this.site.vms.nameOf(vm);
  }

  #own(): readonly Replication[] {
    const { replications, remotes: { cached: remotes }, hostUuid } = this.site;
    return [...replications.cached.values()].filter((record) =>
      (this.hostOf(record, remotes) ?? hostUuid) === hostUuid
    );
  }

  #attend({ vm, role, isEnding, isResuming }: Replication): void {
    if (isEnding && !this.#ending.has(vm)) {
      this.#ending.add(vm);
      const end = (): Promise<void> => endAfterMove(this.site, this.remotes, this.senders, vm);
      inBackground(this.#reporting(vm, end).finally(() => this.#ending.delete(vm)));
    }
    if (role === "yielded" && !this.senders.isBusy(vm)) {
      inBackground(this.#reporting(vm, () => this.senders.exclusively(vm, () => this.handovers.settle(vm))));
    }
    if ((role === "promoting" || isResuming) && !this.replicas.locks.isLocked(vm)) {
      inBackground(this.#reporting(vm, () => this.promotions.resume(vm)));
    }
    if (role === "superseded") {
      inBackground(this.site.owed.cancel(vm, "start"));
      inBackground(this.site.owed.cancel(vm, "resume"));
      this.#pause(vm, "pausing a VM whose replica was promoted while it ran");
    }
  }

  #expireDiscarded(own: readonly Replication[], remotes: readonly Remote[]): void {
    for (const { vm, remote, discardedAt } of own) {
      if (discardedAt === undefined || this.replicas.locks.isLocked(vm)) continue;
      if (this.site.clock() < keptUntil(discardedAt, remotes.find(({ id }) => id === remote))) continue;
      inBackground(this.#reporting(vm, () => this.receiver.expire(vm)));
    }
  }

  #pause(vm: string, message: string): void {
    const { monitor, useCases, log } = this.site;
    if (monitor.domain(vm)?.runstate === Runstate.running && !this.#pausing.has(vm)) {
      this.#pausing.add(vm);
      log.error(message, { vm });
      inBackground(this.#reporting(vm, () => useCases.pause(vm).finally(() => this.#pausing.delete(vm))));
    }
  }

  async #reporting(vm: string, task: () => Promise<unknown>): Promise<void> {
    try {
      await task();
      this.#failures.delete(vm);
    } catch (error) {
      const isNew = this.#failures.get(vm)?.text !== errorMessage(error);
      this.#failures.set(vm, errorDetail(error));
      if (isNew) logFailure(this.site.log, "warn", "cannot finish the work on a replica yet", error, { vm });
    }
  }

  #greet(): void {
    const { remotes, hostUuid, log, work } = this.site;
    if (performance.now() - this.#greetedAt < GREETING_MS) return;
    this.#greetedAt = performance.now();
    for (const remote of remotes.cached.values().filter(({ host, peer }) => host === hostUuid && peer)) {
      inBackground(
        work.awaited(this.remotes.greet(remote, { timeoutMs: QUESTION_MS, signal: work.closing })).catch((
          error,
        ) => {
          this.remotes.contact.failed(remote.id, errorDetail(error));
          logFailure(log, "debug", "cannot reach a remote", error, { remote: remote.name });
        }),
      );
    }
  }
}
