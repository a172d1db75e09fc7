// SPDX-License-Identifier: GPL-2.0-or-later
import { EffectList } from "../../model/effect.ts";
import { VirtxError } from "../../model/error.ts";
import { joined, Message, type MessageLike, msg } from "../../model/message.ts";
import { onNotice, workingFor } from "../../std/notices.ts";
import { AsyncLocalStorage } from "node:async_hooks";
import { collectingEffects } from "./effect_reports.ts";

/** The progress of an operation. */
export interface OperationProgress {
  /** MiB to be moved or written in total, and MiB done. */
  readonly total: number;
  readonly done: number;
  /** MiB/s, or 0 if unknown. */
  readonly rate: number;
  /** The remaining time in milliseconds, or 0 if unknown. */
  readonly timeleft: number;
  /** What has to happen before it goes on, as the end of "It waits for …". Undefined if it does not wait. */
  readonly waitsfor?: string;
  /** The UUID of the host to which a migration leads. */
  readonly target?: string;
}

/** Returns the current progress, or undefined if it is unknown now. */
export type ProgressSource = () => OperationProgress | undefined | Promise<OperationProgress | undefined>;

/** An operation as seen by the code that carries it out. */
export interface OperationControl {
  /** Aborted when the operation is cancelled. It then stops if it still can. */
  readonly signal: AbortSignal;
  /** Reports that the operation continues in the background, so that its client need not wait. */
  begun(): void;
  /** Sets the source of its progress from now on. */
  follow(source: ProgressSource): void;
  /** Adds what may surprise although the operation succeeds. */
  warn(warning: MessageLike): void;
  /** Reports that a cancellation has stopped the work that follows its change. It still completes. */
  stoppedEarly(): void;
}

/** What an operation with several steps needs in addition. */
export interface WorkflowControl extends OperationControl {
  /** Keeps plain JSON data for the next virtxd, in case this one ends before the operation does. */
  checkpoint(data: unknown): Promise<void>;
  /** Reports that the change was made, but a step after it failed. The operation then completes. */
  leftUndone(error: VirtxError): void;
}

/**
 * Throws if the operation was cancelled.
 * @param what the operation, for the message: `Cannot create VM "web1"`
 * @throws {VirtxError} of kind cancelled
 */
export function unlessCancelled(control: OperationControl | undefined, what: MessageLike): void {
  if (control?.signal.aborted) throw new VirtxError("cancelled", msg`${what}: it was cancelled`);
}

const operations = new AsyncLocalStorage<OperationHandle>();

/** The operation that the caller works for. */
export function currentOperation(): OperationHandle | undefined {
  return operations.getStore();
}

/**
 * A running operation: carried out through {@link OperationControl}, and watched and cancelled from outside.
 */
export class OperationHandle implements WorkflowControl {
  readonly #cancelled = new AbortController();
  readonly #begun = Promise.withResolvers<void>();
  #source: ProgressSource = () => undefined;
  readonly #warnings: Message[] = [];
  #waitsFor: string | undefined;
  #awaited: OperationHandle | undefined;

  /** What its changes have done to VMs indirectly. */
  readonly effects: EffectList = new EffectList();
  /** See {@link WorkflowControl.leftUndone}. */
  undone: VirtxError | undefined;
  /** See {@link OperationControl.stoppedEarly}. */
  hasStoppedEarly: boolean = false;
  /** Whether a job's schedule has begun it. */
  isScheduled: boolean = false;

  constructor(readonly checkpoint: WorkflowControl["checkpoint"] = () => Promise.resolve()) {
    onNotice(this.signal, (notice) => {
      if ("warning" in notice) this.warn(notice.warning);
      else if ("waitsFor" in notice) this.#waitsFor = notice.waitsFor;
    });
  }

  get signal(): AbortSignal {
    return this.#cancelled.signal;
  }

  /** Resolves when the operation continues in the background. Never resolves if it finishes first. */
  get goesOn(): Promise<void> {
    return this.#begun.promise;
  }

  /** Runs its work as the {@link currentOperation}. */
  carryOut<T>(work: () => T): T {
    const collector = { effects: this.effects, isDryRun: false };
    return operations.run(this, () => workingFor(this.signal, () => collectingEffects(collector, work)));
  }

  /** Waits, and shows the progress of the other operation meanwhile. @throws VirtxError cancelled */
  async waitFor<T>(what: string, ended: Promise<T>, other?: OperationHandle): Promise<T> {
    const cancelled = Promise.withResolvers<never>();
    const cancel = (): void => cancelled.reject(this.signal.reason);
    this.signal.throwIfAborted();
    this.signal.addEventListener("abort", cancel);
    this.showWait(what, other);
    try {
      return await Promise.race([ended, cancelled.promise]);
    } finally {
      this.signal.removeEventListener("abort", cancel);
      this.showWait(undefined);
    }
  }

  /** Shows what it waits for in the place of its own progress. Undefined ends that. */
  showWait(what: string | undefined, other?: OperationHandle): void {
    this.#waitsFor = what;
    this.#awaited = other;
  }

  begun(): void {
    this.#begun.resolve();
  }

  follow(source: ProgressSource): void {
    this.#source = source;
  }

  warn(warning: MessageLike): void {
    const added = Message.from(warning);
    if (!this.#warnings.some(({ text }) => text === added.text)) this.#warnings.push(added);
  }

  stoppedEarly(): void {
    this.hasStoppedEarly = true;
  }

  leftUndone(error: VirtxError): void {
    this.undone = error;
    this.warn(error.detail);
  }

  /** All warnings in one text, or undefined if there is none. */
  get warning(): string | undefined {
    return this.warningDetail?.text;
  }

  /** The same with their subjects and commands. */
  get warningDetail(): Message | undefined {
    return this.#warnings.length > 0 ? joined(this.#warnings, "; ") : undefined;
  }

  /** Requests its cancellation. */
  cancel(): void {
    this.#cancelled.abort(new VirtxError("cancelled", msg`it was cancelled`));
  }

  /** Its progress, or undefined if that is unknown. */
  async progress(): Promise<OperationProgress | undefined> {
    const what = this.#waitsFor;
    if (!what) return await this.#ownProgress();
    const other = this.#awaited && await this.#awaited.#ownProgress();
    const waitsfor = other?.total ? `${what} (${Math.floor(100 * other.done / other.total)} %)` : what;
    return { total: 0, done: 0, rate: 0, timeleft: 0, waitsfor };
  }

  async #ownProgress(): Promise<OperationProgress | undefined> {
    try {
      return await this.#source();
    } catch {
      return undefined; // the operation may just have ended
    }
  }
}
