// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, isAway, VirtxError } from "../../model/error.ts";
import { SHUTDOWN_DEADLINE_S, type StopOptions, type VmBootOptions } from "../../model/vm.ts";
import { messageAt, type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import { sleep } from "../../std/timers.ts";
import { OperationHandle, unlessCancelled, type WorkflowControl } from "../operations/operation_handle.ts";
import { failedBy, type OperationFailure, toError } from "../operations/operation_record.ts";
import { UnsettledChange } from "../operations/unsettled_change.ts";
import { type Checkpoint, PLAIN_START, type Step } from "./checkpoint.ts";
import type { WorkflowChange } from "../interfaces/workflow.ts";
import type { WorkflowHost } from "./port.ts";
import { coded } from "../../model/message_codes.ts";
import type { RunningWork } from "../queue/queue.ts";

/** How often the state of a guest is looked up. That asks no libvirt. */
const LOOK_MS = 100;
/** How long a guest that was stopped by force may take to show as off. */
const FORCED_MS = 60_000;
/** How long the operation waits for a start through an outage. OwedGuests goes on after that. */
const START_TIMEOUT_MS = 120_000;
const START_RETRY_MS = 1_000;
/** An outage that is shorter, such as a restart of libvirt, is no problem. */
const GRACE_MS = 10_000;

/**
 * Takes the steps of one workflow, and keeps a checkpoint before each. A guest that it stops for a later step
 * is owed a start, also after the operation has failed.
 */
export class WorkflowRun {
  readonly #host: WorkflowHost;
  readonly #control: WorkflowControl;
  #state: Checkpoint;
  #running: RunningWork | undefined;
  #isResumed = false;
  #isKeptOff = false;
  /** Set while it waits for the guest to shut down. Ends that wait. */
  #waiting: AbortController | undefined;

  constructor(host: WorkflowHost, readonly vm: string, state: Checkpoint, control: WorkflowControl) {
    this.#host = host;
    this.#state = state;
    this.#control = control;
  }

  get verb(): string {
    return this.#state.verb;
  }

  /** Whether it has begun to stop the guest. */
  get hasStopped(): boolean {
    return this.#state.stopped !== undefined;
  }

  /** Calls off the start, also that of a rollback. */
  keepOff(): void {
    this.#isKeptOff = true;
    if (this.#state.steps[1]?.kind === "start") this.#waiting?.abort(this.#calledOff());
  }

  /** From now on it tells the queue its phase, and ends its wait for the guest when it is interrupted. */
  enter(running: RunningWork): void {
    const { signal } = running;
    this.#running = running;
    signal.addEventListener(
      "abort",
      () => this.#waiting?.abort(VirtxError.wrap(signal.reason, this.#cannot)),
    );
    this.#reportPhase();
  }

  #reportPhase(): void {
    if (this.#running?.signal.aborted) return; // the workflow that supersedes it waits for its end
    this.#running?.changeKind(this.#waiting ? "shutdown" : this.hasStopped ? "restart" : "workflow");
  }

  /** Returns the result of the change. */
  begin(change: WorkflowChange<unknown> | undefined, before: string | undefined): Promise<unknown> {
    this.#state = { ...this.#state, before };
    return this.#finish(async () => await change?.run(this.#control));
  }

  /**
   * Goes on after a restart of virtxd. A change that was not made by then is never made: the VM may have been
   * used for days since it was checked.
   */
  resume(outcome: () => Promise<unknown>): Promise<unknown> {
    const [step, next] = this.#state.steps;
    this.#isResumed = true;
    const isBack = step?.kind === "start" && typeof this.#guest === "number";
    if (this.#state.isOwed && !this.#isOwed && !isBack) this.#isKeptOff = true;
    if (step?.kind === "stop" && next?.kind === "change") {
      const { failure } = this.#rollback(
        new VirtxError("interrupted", msg`${this.#cannot}: virtxd ended first`),
      );
      // A guest that was asked to shut down may still do so.
      const waiting: Step[] = step.options.force === 0 ? [{ kind: "stop", options: { force: 0 } }] : [];
      // The same goes for one that is being saved.
      if (step.suspends) waiting.push(step);
      this.#state = { ...this.#state, failure, steps: this.hasStopped ? [...waiting, PLAIN_START] : [] };
    }
    return this.#finish(outcome);
  }

  async #finish(change: () => Promise<unknown>): Promise<unknown> {
    const isStopping = this.hasStopped || this.#state.steps.some(({ kind }) => kind === "stop");
    using _held = isStopping ? this.#host.hold(this.vm) : undefined;
    using _owed = this.#host.owed.hold(this.vm, "start");
    // Versions up to 0.6 had no record but the checkpoint.
    if (this.hasStopped && this.#state.isOwed === undefined) await this.#owe();
    for (let [step] = this.#state.steps; step; [step] = this.#state.steps) {
      try {
        await this.#save();
        await this.#host.fault?.(`workflow.${step.kind}`);
        await this.#take(step, change);
        this.#state = { ...this.#state, steps: this.#state.steps.slice(1) };
      } catch (error) {
        this.#state = this.#afterFailure(step, error);
      }
    }
    const { failure, changed } = this.#state;
    if (failure) throw toError(failure);
    return changed?.result;
  }

  async #take(step: Step, change: () => Promise<unknown>): Promise<void> {
    switch (step.kind) {
      case "stop":
        if (!step.ifPending || this.hasStopped || await this.#needsRestart()) await this.#stop(step);
        else this.#state = { ...this.#state, steps: [step] };
        return;
      case "change": {
        unlessCancelled(this.#control, this.#cannot);
        // The next steps depend on how a change ends that is stuck half-way.
        const result = await change().catch((error) => {
          if (!(error instanceof UnsettledChange)) throw error;
          this.#report(error);
          return error.settled;
        });
        this.#state = { ...this.#state, changed: { result } };
        return;
      }
      case "start":
        await this.#start(step.options);
        if (step.says) this.#control.warn(safe(step.says));
        return;
      case "leave":
        await this.#host.owed.cancel(this.vm, "start");
        if (this.hasStopped && this.#guest === "off") await this.#host.leaveOff(this.vm);
    }
  }

  /** Returns what is left to do after a step has failed. @throws if that is the end of the operation */
  #afterFailure(step: Step, thrown: unknown): Checkpoint {
    const { closing } = this.#host;
    const { changed, failure } = this.#state;
    if (closing.aborted) {
      const why = msg`${this.#cannot} yet: virtxd is stopping, and finishes or undoes that when it is back`;
      throw new UnsettledChange(new VirtxError("shutting_down", why), new Promise(() => {}));
    }
    if (!(thrown instanceof VirtxError)) throw thrown;
    const isLeftOwed = step.kind === "start" && this.#isOwed;
    if (isLeftOwed) this.#report(thrown);
    const error = isLeftOwed ? this.#withRetryNote(thrown) : thrown;
    if (failure) throw toError(withNote(failure, msg`then: ${error.detail}`));
    if (changed) {
      this.#control.leftUndone(error);
      return { ...this.#state, steps: [] };
    }
    if (step.kind === "change" && this.hasStopped && this.#guest === "off") return this.#rollback(error);
    throw step.kind === "start" && error.kind !== "cancelled"
      ? VirtxError.wrap(error, msg`After its shutdown`)
      : error;
  }

  #withRetryNote(error: VirtxError): VirtxError {
    const failure = failedBy(error).error;
    const note = this.#state.stopped?.isSuspended ? msg`resume its guest` : msg`start it`;
    return failure ? toError(withNote(failure, msg`virtxd keeps trying to ${note}`)) : error;
  }

  #rollback(error: VirtxError): Checkpoint {
    return { ...this.#state, failure: failedBy(error).error, steps: [PLAIN_START] };
  }

  /** The new definition is only known after the update, so its start is checked now. */
  async #needsRestart(): Promise<boolean> {
    if (typeof this.#guest !== "number" || !await this.#host.hasPending(this.vm)) return false;
    await this.#host.checkStart(this.vm, { cloud_init: [] }, { isKilled: false });
    return true;
  }

  async #stop({ options, suspends }: Step & { readonly kind: "stop" }): Promise<void> {
    const { force, force_after, deadline = SHUTDOWN_DEADLINE_S } = options;
    const { clock, owed } = this.#host;
    const guest = this.#guest;
    const isAll = this.#state.steps.length === 1;
    const isRepeated = this.hasStopped;
    if (typeof guest !== "number" && !isAll) return;
    unlessCancelled(this.#control, this.#cannot);
    if (this.#isKeptOff && this.#state.steps[1]?.kind === "start") throw this.#calledOff();
    if (typeof guest === "number" && !isRepeated) {
      this.#state = { ...this.#state, stopped: { guest, at: clock(), ...suspends && { isSuspended: true } } };
      this.#reportPhase();
      await this.#owe();
    }
    this.#requireSameGuest();
    /** Returns false if the guest is in no state for it, and that is no reason to fail. */
    const stop = async (force: StopOptions["force"]): Promise<boolean> => {
      if (force !== 0) await owed.amend(this.vm, { isForced: true });
      try {
        await (suspends ? this.#host.suspend(this.vm) : this.#host.stop(this.vm, force, !isAll));
        return true;
      } catch (error) {
        const hasGuest = typeof this.#guest === "number";
        const isExcused = !hasGuest || force === 0 && (isRepeated || force_after !== undefined);
        if (error instanceof VirtxError && error.code === "wrong_state" && isExcused) return false;
        // After a timeout, the guest may still end. After a refusal, only an earlier request can end it.
        if (hasGuest && !isAway(error)) {
          const wasAsked = isRepeated || force !== options.force;
          await (wasAsked ? owed.amend(this.vm, { isForced: undefined }) : owed.cancel(this.vm, "start"));
        }
        throw error;
      }
    };
    const isAsked = await stop(force);
    if (force === 0) {
      const seconds = force_after ?? deadline;
      const waitedMs = Math.max(0, clock() - (this.#state.stopped?.at ?? clock()));
      if (await this.#isOffWithin(isAsked || isRepeated ? seconds * 1_000 - waitedMs : 0)) return;
      const late = msg`the guest has not shut down within ${seconds} s`;
      if (force_after === undefined) {
        throw new VirtxError("timeout", msg`${this.#cannot}: ${late}${this.#lateNote}`);
      }
      if (await stop(1)) {
        this.#control.warn(
          msg`${safe(isAsked ? late : "the guest could not be asked")}, so it was stopped by force`,
        );
      }
    }
    if (!await this.#isOffWithin(FORCED_MS)) {
      throw new VirtxError(
        "timeout",
        msg`${this.#cannot}: the guest was stopped by force, and has not ended${this.#lateNote}`,
      );
    }
  }

  async #isOffWithin(ms: number): Promise<boolean> {
    const { timers, closing } = this.#host;
    const end = timers.now() + ms;
    const waiting = this.#waiting = new AbortController();
    this.#reportPhase();
    const waitsfor = "the guest to shut down";
    this.#control.follow(() => this.#waiting && { total: 0, done: 0, rate: 0, timeleft: 0, waitsfor });
    try {
      while (typeof this.#guest === "number") {
        this.#requireSameGuest();
        if (this.#isKeptOff) this.keepOff();
        waiting.signal.throwIfAborted();
        if (this.#control.signal.aborted) {
          throw new VirtxError(
            "cancelled",
            msg`${this.#cannot}: it was cancelled; the guest may still shut down${this.#lateNote}`,
          );
        }
        if (timers.now() >= end) return false;
        await sleep(timers, LOOK_MS, closing);
      }
      waiting.signal.throwIfAborted();
      return true;
    } finally {
      this.#waiting = undefined;
      this.#reportPhase();
    }
  }

  async #start(options: VmBootOptions): Promise<void> {
    const { failure } = this.#state;
    const { timers, closing } = this.#host;
    const began = timers.now();
    const timeoutMs = this.hasStopped || this.#isResumed ? START_TIMEOUT_MS : 0;
    for (let isRepeated = this.#isResumed;; isRepeated = true) {
      try {
        const isStarted = await this.#startOnce(options, isRepeated);
        if (failure && isStarted) {
          const outcome = this.#state.stopped?.isSuspended
            ? msg`its guest was resumed`
            : msg`it was started again`;
          this.#state = { ...this.#state, failure: withNote(failure, outcome) };
        }
        return;
      } catch (error) {
        const isFinal = !(error instanceof VirtxError) || error.kind === "cancelled" || closing.aborted;
        if (isFinal) throw error;
        const waitedMs = timers.now() - began;
        if (waitedMs >= GRACE_MS) this.#report(error);
        if (isAway(error) && waitedMs < timeoutMs) await sleep(timers, START_RETRY_MS, closing);
        else if (options.snapshot === undefined || this.#guest !== "off") throw error;
        else {
          await this.#start({ cloud_init: options.cloud_init });
          return this.#control.warn(
            coded("memory_not_resumed", msg`it has booted without its memory: ${errorDetail(error)}`),
          );
        }
      }
    }
  }

  /** Returns false if the VM runs already. @param isRepeated whether an earlier attempt may have succeeded */
  async #startOnce(options: VmBootOptions, isRepeated: boolean): Promise<boolean> {
    const { isMove, changed, by } = this.#state;
    const requireWanted = () => {
      if (this.#isKeptOff) throw this.#calledOff();
      if (!this.#state.isOwed || this.#isOwed || this.#guest !== "off") return;
      throw new VirtxError(
        "cancelled",
        msg`Cannot ${this.#host.what(this.vm, "start")}: someone else has taken it over`,
      );
    };
    requireWanted();
    // A cancellation must not leave a guest off that ran before.
    if (!this.hasStopped) unlessCancelled(this.#control, msg`Cannot ${this.#host.what(this.vm, "start")}`);
    if (isMove) {
      await this.#host.startElsewhere(this.vm, options, Object(changed?.result).host, by).catch((error) => {
        if (!isRepeated || !(error instanceof VirtxError) || error.code !== "wrong_state") throw error;
      });
      return true;
    }
    if (typeof this.#guest === "number" && (isRepeated || options.snapshot === undefined)) {
      if (options.snapshot !== undefined) this.#control.warn(msg`its clock may not have been set`);
      return false;
    }
    const control = this.#control.signal.aborted ? new OperationHandle() : this.#control;
    await this.#host.start(this.vm, options, control, requireWanted);
    return true;
  }

  /** Records the guest that it has begun to stop. A stop that nothing follows is what its user wants. */
  async #owe(): Promise<void> {
    const { stopped, steps: [step, next] } = this.#state;
    const isOwed = !this.#isKeptOff && (step?.kind !== "stop" || next !== undefined) &&
      await this.#host.owed.owe(this.vm, {
        action: "start",
        job: `a ${this.verb.replace(" ", "")}`,
        guest: stopped?.guest,
        isSuspended: stopped?.isSuspended,
      });
    this.#state = { ...this.#state, isOwed };
    await this.#save();
  }

  #report(error: unknown): void {
    this.#host.owed.report(this.vm, "start", errorDetail(error));
  }

  get #isOwed(): boolean {
    return this.#host.owed.of(this.vm, "start") !== undefined;
  }

  get #lateNote(): MessageLike {
    return this.#isOwed ? msg`; if it ends late, virtxd starts it again` : "";
  }

  #requireSameGuest(): void {
    const guest = this.#guest;
    if (typeof guest !== "number" || guest === this.#state.stopped?.guest) return;
    throw new VirtxError("conflict", msg`${this.#cannot}: someone else has started it again meanwhile`);
  }

  #calledOff(): VirtxError {
    return new VirtxError(
      "cancelled",
      msg`Cannot ${this.#host.what(this.vm, "start")}: it was stopped meanwhile`,
    );
  }

  #save(): Promise<void> {
    return this.#control.checkpoint(this.#state);
  }

  get #guest(): ReturnType<WorkflowHost["guestOf"]> {
    return this.#host.guestOf(this.vm);
  }

  get #cannot(): MessageLike {
    return msg`Cannot ${this.#host.what(this.vm, this.verb)}`;
  }
}

function withNote(failure: OperationFailure, note: MessageLike): OperationFailure {
  return { ...failure, ...withFields("message", msg`${messageAt(failure, "message")}; ${note}`) };
}
