// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, isAway, VirtxError } from "../../model/error.ts";
import { SHUTDOWN_DEADLINE_S, type StopOptions, type VmBootOptions } from "../../model/vm.ts";
import { messageAt, type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import { delay } from "../../std/delay.ts";
import { OperationHandle, unlessCancelled, type WorkflowControl } from "../operations/operation_handle.ts";
import { failedBy, toError } from "../operations/operation_record.ts";
import { UnsettledChange } from "../operations/unsettled_change.ts";
import { type Checkpoint, PLAIN_START, type Step } from "./checkpoint.ts";
import type { WorkflowChange } from "../interfaces/workflow.ts";
import type { WorkflowHost } from "./port.ts";

/** How often the state of a guest is looked up. That asks no libvirt. */
const LOOK_MS = 100;
/** How long a guest that was stopped by force may take to show as off. */
const FORCED_MS = 60_000;
/** A guest that a workflow has stopped is not left off because libvirt or the storage is briefly away. */
const START_PATIENCE_MS = 120_000;
const START_RETRY_MS = 1_000;

/** Takes the steps of one workflow, and keeps a checkpoint before each. */
export class WorkflowRun {
  readonly #host: WorkflowHost;
  readonly #control: WorkflowControl;
  #state: Checkpoint;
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

  /** Ends the workflow if it only waits for the guest. Returns whether it does. */
  giveWay(): boolean {
    this.#waiting?.abort(
      new VirtxError("cancelled", msg`${this.#cannot}: it was superseded by a later request`),
    );
    return this.#waiting !== undefined;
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
        const result = await change().catch((error) =>
          error instanceof UnsettledChange ? error.settled : Promise.reject(error)
        );
        this.#state = { ...this.#state, changed: { result } };
        return;
      }
      case "start":
        await this.#start(step.options);
        if (step.says) this.#control.warn(safe(step.says));
        return;
      case "leave":
        if (this.hasStopped && this.#guest === "off") await this.#host.leaveOff(this.vm);
    }
  }

  /** Returns what is left to do after a step has failed. @throws if that is the end of the operation */
  #afterFailure(step: Step, error: unknown): Checkpoint {
    const { closing } = this.#host;
    const { changed, failure } = this.#state;
    if (closing.aborted) {
      const why = msg`${this.#cannot} yet: virtxd is stopping, and finishes or undoes that when it is back`;
      throw new UnsettledChange(new VirtxError("shutting_down", why), new Promise(() => {}));
    }
    if (!(error instanceof VirtxError)) throw error;
    if (failure) {
      throw toError({
        ...failure,
        ...withFields("message", msg`${messageAt(failure, "message")}; then: ${error.detail}`),
      });
    }
    if (changed) {
      this.#control.leftUndone(error);
      return { ...this.#state, steps: [] };
    }
    if (step.kind === "change" && this.hasStopped && this.#guest === "off") return this.#rollback(error);
    throw step.kind === "start" && error.kind !== "cancelled"
      ? VirtxError.wrap(error, msg`After its shutdown`)
      : error;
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
    const { clock } = this.#host;
    const guest = this.#guest;
    const isAll = this.#state.steps.length === 1;
    const isRepeated = this.hasStopped;
    if (typeof guest !== "number" && !isAll) return;
    unlessCancelled(this.#control, this.#cannot);
    if (this.#isKeptOff && this.#state.steps[1]?.kind === "start") throw this.#calledOff();
    if (typeof guest === "number" && !isRepeated) {
      this.#state = { ...this.#state, stopped: { guest, at: clock(), ...suspends && { isSuspended: true } } };
      await this.#save();
    }
    this.#requireSameGuest();
    /** Returns false if the guest is in no state for it, and that is no reason to fail. */
    const stop = (force: StopOptions["force"]) =>
      (suspends ? this.#host.suspend(this.vm) : this.#host.stop(this.vm, force, !isAll)).then(
        () => true,
        (error) => {
          const isExcused = typeof this.#guest !== "number" ||
            force === 0 && (isRepeated || force_after !== undefined);
          if (error instanceof VirtxError && error.code === "wrong_state" && isExcused) return false;
          throw error;
        },
      );
    const isAsked = await stop(force);
    if (force === 0) {
      const seconds = force_after ?? deadline;
      const waitedMs = Math.max(0, clock() - (this.#state.stopped?.at ?? clock()));
      if (await this.#isOffWithin(isAsked || isRepeated ? seconds * 1_000 - waitedMs : 0)) return;
      const late = msg`the guest has not shut down within ${seconds} s`;
      if (force_after === undefined) {
        throw new VirtxError("timeout", msg`${this.#cannot}: ${late}; it stays off if it does so later`);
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
        msg`${this.#cannot}: the guest was stopped by force, and has not ended`,
      );
    }
  }

  async #isOffWithin(ms: number): Promise<boolean> {
    const end = performance.now() + ms;
    const waiting = this.#waiting = new AbortController();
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
            msg`${this.#cannot}: it was cancelled; the guest may still shut down`,
          );
        }
        if (performance.now() >= end) return false;
        await delay(LOOK_MS, this.#host.closing);
      }
      waiting.signal.throwIfAborted();
      return true;
    } finally {
      this.#waiting = undefined;
    }
  }

  async #start(options: VmBootOptions): Promise<void> {
    const { failure } = this.#state;
    const end = performance.now() + (this.hasStopped || this.#isResumed ? START_PATIENCE_MS : 0);
    for (let isRepeated = this.#isResumed;; isRepeated = true) {
      try {
        const isStarted = await this.#startOnce(options, isRepeated);
        if (failure && isStarted) {
          const outcome = this.#state.stopped?.isSuspended
            ? msg`its guest was resumed`
            : msg`it was started again`;
          this.#state = {
            ...this.#state,
            failure: {
              ...failure,
              ...withFields("message", msg`${messageAt(failure, "message")}; ${outcome}`),
            },
          };
        }
        return;
      } catch (error) {
        const isFinal = !(error instanceof VirtxError) || error.kind === "cancelled" ||
          this.#host.closing.aborted;
        if (isFinal) throw error;
        if (isAway(error) && performance.now() < end) await delay(START_RETRY_MS, this.#host.closing);
        else if (options.snapshot === undefined || this.#guest !== "off") throw error;
        else {
          await this.#start({ cloud_init: options.cloud_init });
          return this.#control.warn(msg`it has booted without its memory: ${errorDetail(error)}`);
        }
      }
    }
  }

  /** Returns false if the VM runs already. @param isRepeated whether an earlier attempt may have succeeded */
  async #startOnce(options: VmBootOptions, isRepeated: boolean): Promise<boolean> {
    const { isMove, changed, by } = this.#state;
    const requireWanted = () => {
      if (this.#isKeptOff) throw this.#calledOff();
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
