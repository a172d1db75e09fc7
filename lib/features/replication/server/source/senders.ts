// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../../../diagnostics/defect.ts";
import { errorDetail, VirtxError } from "../../../../model/error.ts";
import { type Backoff, retryDelayMs, setbackOf } from "../../../../scheduler/jobs/retries.ts";
import { runWhenFree, Workers } from "../../../../scheduler/jobs/workers.ts";
import { inBackground } from "../../../../std/background.ts";
import { isSameData } from "../../../../std/json.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { busyCause, VmBusy } from "../../../../vm/queue/errors.ts";
import type { OperationControl } from "../../../../vm/operations/operation_handle.ts";
import {
  type Difference,
  isDue,
  NO_DIFFERENCE,
  sumOf,
  UNVERIFIED,
  type Verification,
} from "../../model/verification.ts";
import { lateAfterMs } from "../../model/settings.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { filePools, replaceRecord, type Site } from "../common/site.ts";
import { readTracking } from "../common/tracking.ts";
import { type CycleResult, runCycle } from "./cycle.ts";
import { sweepStages } from "./staging.ts";
import type { VerifyStep } from "./verifying.ts";

/** How many scheduled cycles run at a time, and how many of them may read whole disks. */
const CYCLES_MAX = 8;
const COMPARISONS_MAX = 2;
/** The first retry comes soon: after a switchover, the former source needs a moment to become a replica. */
const BACKOFF: Backoff = { firstMs: 1_000, maxMs: 30_000 };
/** Work that has had a VM for this long may keep it for hours, and the remote ends an idle session. */
const HELD_UP_MS = 30_000;
/** A verification that fails takes its cycle with it, so the next ones run without. */
const VERIFY_RETRY_MS = 600_000;
/** A start or a stop voids a cycle's scan. A verification on request gives up after so many. */
const VOID_SCANS_MAX = 3;

const QUEUED = "waiting for the copies of other VMs";

/** Puts a cycle off. It is no failure. */
class NoTurn extends VirtxError {}

/** What this host knows about sending one VM. */
export interface Sending {
  /** When this host began to look after it, or the time of a replica that is lost. UTC milliseconds. */
  since: number;
  readonly generation: number;
  last?: CycleResult | undefined;
  /** On the monotonic clock. */
  dueAt: number;
  /** The cycles in a row that have failed or met other work. */
  setbacks: number;
  error: MessageLike;
  activity: string;
  sentTotal: number;
  /** Whether its cycle waits for other work on the VM, which `activity` names. */
  isWaiting?: boolean;
  /** Set while a scheduled cycle waits or runs. */
  scheduled?: AbortController | undefined;
  isComparing: boolean;
  /** Whether its last cycle has found no free turn to compare the disks. */
  isQueued: boolean;
  /** As the VM's mark had it last. */
  verification: Verification;
  /** No scheduled cycle verifies before this time on the monotonic clock. */
  verifiesFrom: number;
}

export interface SyncOptions {
  readonly control?: OperationControl | undefined;
  readonly keep?: number;
  readonly verify?: VerifyStep | undefined;
  readonly isSuspended?: boolean | undefined;
}

/** Runs the cycles of this host's VMs. */
export class Senders {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #states = new Map<string, Sending>();
  /** The VM whose scheduled cycle verifies. One at a time does, since that reads whole disks. */
  #verifier: string | undefined;
  readonly #workers = new Workers();
  /** Those of all that this host sends, by VM, as of the last {@link runDue}. */
  #records: ReadonlyMap<string, Replication> = new Map();
  /** The VMs whose records are being written. */
  readonly #storing = new Set<string>();
  #swept: Promise<unknown> | undefined;

  /**
   * @param onFirstPoint is called when this host has sent its first point of a VM
   * @param cycle another than the real one, for a simulation
   */
  constructor(
    site: Site,
    remotes: Remotes,
    private readonly onFirstPoint?: (record: Replication) => Promise<void>,
    private readonly cycle: typeof runCycle = runCycle,
  ) {
    this.#site = site;
    this.#remotes = remotes;
  }

  stateOf({ vm, generation }: Replication): Sending {
    const known = this.#states.get(vm);
    if (known?.generation === generation) return known;
    const state = {
      since: this.#site.clock(),
      generation,
      dueAt: 0,
      setbacks: 0,
      error: "",
      activity: "",
      sentTotal: 0,
      isComparing: false,
      isQueued: false,
      verification: readTracking(this.#site.monitor.domain(vm)?.xml)?.verification ?? UNVERIFIED,
      verifiesFrom: 0,
    };
    this.#states.set(vm, state);
    return state;
  }

  isBusy(vm: string): boolean {
    return this.#site.queue.has(vm, "replication");
  }

  /** Runs a task while the VM has no cycle. virtxd waits for it before it stops. */
  exclusively<T>(vm: string, task: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#site.work.queued(vm, "replicate", { kind: "replication", signal }, () => task());
  }

  /** Ends a scheduled cycle, and makes the next one due. What it has sent is not sent again. */
  interrupt(vm: string): void {
    const state = this.#states.get(vm);
    state?.scheduled?.abort(new VirtxError("cancelled", "it was interrupted"));
    if (state) state.dueAt = 0;
  }

  /** Begins the cycles that are due, the longest overdue first. @param records of all that this host sends */
  runDue(records: readonly Replication[]): void {
    inBackground(this.#sweep());
    const earlier = this.#records;
    this.#records = new Map(records.map((record) => [record.vm, record]));
    for (const [vm, { last }] of this.#states) {
      if (this.#records.has(vm)) continue;
      const record = earlier.get(vm);
      if (record && last && this.#site.monitor.domain(vm) === undefined) {
        this.#storeSynced(record, last.taken);
      }
      if (!this.isBusy(vm)) this.#states.delete(vm);
    }
    const verifier = this.#nextVerifier();
    const now = performance.now();
    const due: { readonly record: Replication; readonly state: Sending }[] = [];
    for (const record of records) {
      const state = this.stateOf(record);
      if (state.last) this.#updateSynced(record, state.last.taken);
      if (state.scheduled && this.#isHeldUp(record.vm)) this.interrupt(record.vm);
      if (state.scheduled || this.isBusy(record.vm)) continue;
      if (state.dueAt <= now || record === verifier) due.push({ record, state });
    }
    for (const { record, state } of due.sort((a, b) => a.state.dueAt - b.state.dueAt)) {
      const stop = state.scheduled = new AbortController();
      // The state has the failure, and the log got it when it was new.
      const cycle = this.#runScheduled(record.vm, state, stop).catch(() => {});
      inBackground(cycle.then(() => state.scheduled = undefined));
    }
  }

  /** It waits for the VM before it opens a session, which the remote would end meanwhile. */
  async #runScheduled(vm: string, state: Sending, stop: AbortController): Promise<void> {
    const { queue, work } = this.#site;
    await runWhenFree({
      vm,
      queue,
      firstStep: { kind: "capture" },
      takeWorker: () => this.#workers.take("cycles", CYCLES_MAX, state.dueAt),
      isWanted: () => !stop.signal.aborted && !work.isClosing && this.#records.has(vm) && !this.isBusy(vm),
      onWait(wait) {
        state.isWaiting = true;
        state.activity = typeof wait === "string" ? QUEUED : `waiting for ${wait.name}`;
      },
    }, async () => {
      state.isWaiting = false;
      const record = this.#records.get(vm);
      const verifies = record && this.#mayVerify(record) && this.#nextVerifier() === record;
      const verify = verifies ? "resume" : undefined;
      if (verify) this.#verifier = vm;
      await work.queued(vm, "replicate", { kind: "replication", origin: "schedule" }, ({ signal }) => {
        signal.addEventListener("abort", () => stop.abort(signal.reason));
        return this.#cycle(vm, stop.signal, { verify });
      }).finally(() => {
        if (verify) this.#verifier = undefined;
      });
    });
  }

  /** Whether long work has taken the VM since its cycle began. It then waits anew, without a session. */
  #isHeldUp(vm: string): boolean {
    return this.isBusy(vm) &&
      this.#site.queue.list(vm).waiting.some(({ kind, origin, waitsFor }) =>
        kind === "capture" && origin === "schedule" && waitsFor !== undefined &&
        performance.now() - waitsFor.since > HELD_UP_MS
      );
  }

  /** Keeps `synced` in the record while the replica is half-way to being late. */
  #updateSynced(record: Replication, taken: number): void {
    const isBehind = this.#site.clock() - taken > lateAfterMs(record.settings) / 2;
    const wanted = isBehind ? taken : undefined;
    if (record.synced?.taken !== wanted) this.#storeSynced(record, wanted);
  }

  /** Somebody may have deleted the replica at its remote, and the next copy may take days. */
  #forgetPoints(record: Replication, state: Sending): void {
    state.since = state.last?.taken ?? state.since;
    state.last = undefined;
    if (record.synced) this.#storeSynced(record, undefined);
  }

  /** The next pass repeats a write that fails, if the VM is still here. */
  #storeSynced(record: Replication, taken: number | undefined): void {
    const { log, work } = this.#site;
    const synced = taken === undefined ? undefined : { generation: record.generation, taken };
    if (this.#storing.has(record.vm) || work.isClosing) return;
    this.#storing.add(record.vm);
    const stored = work.awaited(replaceRecord(this.#site, record, { synced }))
      .catch((error) => logPeriodicFailure(log, "cannot store the age of a replica", error));
    inBackground(stored.finally(() => this.#storing.delete(record.vm)));
  }

  /** Runs a cycle now. Needs {@link exclusively}. */
  async sync(vm: string, options: SyncOptions = {}): Promise<CycleResult> {
    return await this.#cycle(vm, options.control?.signal, options);
  }

  /** Runs cycles until a round of verification is complete. Needs {@link exclusively}. */
  async verify(
    vm: string,
    first: VerifyStep,
    options: SyncOptions,
  ): Promise<{ readonly found: Difference; readonly sent: number }> {
    const state = this.stateOf(await this.source(vm));
    let found = NO_DIFFERENCE;
    let sent = 0;
    let voidScans = 0;
    for (let verify = first; voidScans < VOID_SCANS_MAX; verify = "resume") {
      const before = state.verification.round;
      const result = await this.sync(vm, { ...options, verify });
      found = sumOf(found, result.found);
      sent += result.sent;
      if (state.verification.round === undefined) return { found, sent };
      if (isSameData(state.verification.round, before)) voidScans++;
    }
    throw new VirtxError("vm_busy", "it keeps being started, stopped or changed");
  }

  /** @throws VirtxError conflict: this cluster does not send the VM */
  async source(vm: string): Promise<Replication> {
    const record = await this.#site.replications.of(vm);
    if (record?.role === "source") return record;
    const why = record === undefined
      ? msg`it is not replicated; see [virtx vm replicate]`
      : record.role === "superseded"
      ? msg`the remote has promoted its replica; see [virtx replica failback]`
      : record.role === "yielded"
      ? "it is being handed over to the remote"
      : "this cluster has its replica, so run that at the source";
    throw new VirtxError("conflict", why);
  }

  async #cycle(
    vm: string,
    cancelled: AbortSignal | undefined,
    { control, keep, verify, isSuspended }: SyncOptions,
  ): Promise<CycleResult> {
    const site = this.#site;
    const record = await this.source(vm);
    const state = this.stateOf(record);
    const began = performance.now();
    const everyMs = 1_000 * record.settings.every;
    const signal = AbortSignal.any([site.work.closing, ...cancelled ? [cancelled] : []]);
    const isScheduled = cancelled !== undefined && cancelled === state.scheduled?.signal;
    try {
      await this.#sweep();
      state.isWaiting = false;
      state.activity = state.isQueued ? QUEUED : "sending changes";
      const result = await this.cycle(site, this.#remotes, record, {
        signal,
        keep,
        verify,
        isSuspended,
        isScheduled,
        previous: state.last,
        onNoPoint: () => this.#forgetPoints(record, state),
        onVerification: (verification) => state.verification = verification,
        onScanned(done, total) {
          state.activity = `verifying, ${Math.floor(100 * done / total)}%`;
          control?.follow(() => ({ done: toMiB(done), total: toMiB(total), rate: 0, timeleft: 0 }));
        },
        beforeComparison: () => this.#beginComparison(state, isScheduled),
        onWritten(bytes) {
          state.sentTotal += bytes;
          // A first copy may go on for days after one failure.
          if (state.isComparing) state.error = "";
        },
        onProgress(done, total) {
          if (state.isComparing) state.activity = `comparing disks, ${Math.floor(100 * done / total)}%`;
          control?.follow(() => ({ done: toMiB(done), total: toMiB(total), rate: 0, timeleft: 0 }));
        },
      });
      if (state.last === undefined) await this.onFirstPoint?.(record);
      if (String(state.error) !== "") site.log.info("a VM is replicated again", { vm });
      Object.assign(state, { last: result, error: "", dueAt: began + everyMs, setbacks: 0 });
      state.isQueued = false;
      if (verify) state.verifiesFrom = 0;
      return result;
    } catch (error) {
      if (signal.aborted) throw signal.reason;
      const setback = setbackOf(error);
      const hasFailed = setback === "failed";
      if (verify && hasFailed) state.verifiesFrom = performance.now() + VERIFY_RETRY_MS;
      state.isQueued = error instanceof NoTurn;
      state.isWaiting = !hasFailed && !state.isQueued;
      if (state.isWaiting) state.activity = waitFor(error);
      const message = hasFailed ? errorDetail(error) : "";
      if (hasFailed && String(message) !== String(state.error)) {
        logFailure(site.log, "warn", "cannot replicate a VM", error, { vm });
      }
      state.error = message;
      state.dueAt = performance.now() + retryDelayMs(setback, ++state.setbacks, everyMs, BACKOFF);
      throw error;
    } finally {
      if (!state.isWaiting) state.activity = state.isQueued ? QUEUED : "";
      state.isComparing = false;
    }
  }

  /** The VM whose verification is the longest overdue, among those whose cycles work. */
  #nextVerifier(): Replication | undefined {
    if (this.#verifier !== undefined) return undefined;
    const waiting = [...this.#records.values()].filter((record) => this.#mayVerify(record));
    const verifiedOf = (record: Replication): number => this.stateOf(record).verification.verified;
    return waiting.sort((a, b) => verifiedOf(a) - verifiedOf(b))[0];
  }

  #mayVerify(record: Replication): boolean {
    const { last, error, isQueued, isWaiting, verification, verifiesFrom, dueAt } = this.stateOf(record);
    // A round begins at once, and then advances with the regular cycles.
    const from = verification.round ? Math.max(verifiesFrom, dueAt) : verifiesFrom;
    return last !== undefined && String(error) === "" && !isQueued && !isWaiting &&
      from <= performance.now() &&
      !this.isBusy(record.vm) && isDue(verification, record.settings, this.#site.clock());
  }

  /** Once, and before the first cycle. The VMs of an earlier virtxd may be on other hosts by now. */
  #sweep(): Promise<unknown> {
    const site = this.#site;
    return this.#swept ??= site.work.awaited(
      Promise.allSettled(filePools(site).map((pool) => sweepStages(site, pool))),
    );
  }

  /** First copies must not take all turns from the VMs that only have changes. */
  #beginComparison(state: Sending, mayWait: boolean): void {
    const others = [...this.#states.values()].filter((other) => other !== state && other.isComparing);
    if (mayWait && others.length >= COMPARISONS_MAX) throw new NoTurn("vm_busy", QUEUED);
    Object.assign(state, { isComparing: true, isQueued: false, activity: "comparing disks" });
  }
}

/** The activity after a cycle has met other work. */
function waitFor(error: unknown): string {
  const cause = busyCause(error);
  return `waiting for ${cause instanceof VmBusy ? cause.blocker.name : "other work"}`;
}
