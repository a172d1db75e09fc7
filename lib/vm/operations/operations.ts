// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import type { Clock } from "../../std/clock.ts";
import { inBackground } from "../../std/background.ts";
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import { VirtxError } from "../../model/error.ts";
import { CANCELLABLE, OBJECTS_MAX, type OperationObject } from "../../model/operation.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { settlesWithin } from "../../std/timeout.ts";
import {
  OperationHandle,
  type OperationProgress,
  unlessCancelled,
  type WorkflowControl,
} from "./operation_handle.ts";
import { isCollision } from "./collision.ts";
import { OperationFile } from "./operation_file.ts";
import {
  failedBy,
  type KeptOperation,
  lineOf,
  parseAppended,
  parseLine,
  toError,
  type TrackedOperation,
} from "./operation_record.ts";
import type { OperationState } from "../../wire/operations.ts";
import { UnsettledChange } from "./unsettled_change.ts";
import { STREAM_OPERATION } from "../../model/disk_stream.ts";
import { END_OPERATION } from "../../model/guest_end.ts";
import { type Message, messageAt, msg, safe, withFields } from "../../model/message.ts";

/** How long an operation is kept after its end. */
const KEPT_MS = 24 * 60 * 60 * 1000;
/** How many operations are kept with a key that prevents a repetition, and how many others. */
const KEPT_MAX = 10_000;
/** How long a cancellation waits for the operation to end. */
const CANCEL_TIMEOUT_MS = 30_000;
/** Those who ask again by themselves. */
const REPEATING: readonly (string | undefined)[] = ["schedule", "rebalancing"];

/** What an operation works on, if that is not one VM. */
export interface OperationTargets {
  readonly objects?: readonly OperationObject[] | undefined;
  /** How many there are, if `objects` cannot name them all. */
  readonly objectcount?: number | undefined;
  /** The request that a batch sends for each VM. */
  readonly route?: string | undefined;
}

/** What is known of an operation when it begins. */
export interface OperationStart extends OperationTargets {
  readonly id: string;
  readonly op: string;
  readonly action?: string | undefined;
  readonly vm: string;
  /** Who requests it. Undefined if that is unknown. */
  readonly by?: string | undefined;
  /** Chosen by the client, so that a repeated request is not carried out twice. */
  readonly key?: string | undefined;
  /** The fingerprint of the request. Requests with the same key must have the same fingerprint. */
  readonly fingerprint?: string | undefined;
}

/** An operation that is running or has ended. */
export interface OperationRun<T> {
  /** As it was when it was requested. */
  readonly operation: TrackedOperation;
  /** Resolves if the operation continues in the background. Undefined if it has ended. */
  readonly goesOn: Promise<void> | undefined;
  /** Its result. Rejects with the reason if it failed. */
  readonly done: Promise<T>;
}

/** Carries an operation out. */
export type OperationWork<T> = (control: WorkflowControl) => Promise<T>;

export interface OperationFilter {
  readonly vm?: string | undefined;
  readonly state?: OperationState | undefined;
  readonly limit: number;
}

export interface OperationsOptions {
  /** UUID of this host. */
  readonly host: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly vmName?: (vm: string) => string | undefined;
  /** The warning for an operation that endangers its guest. */
  readonly riskOf?: (op: string, vm: string) => Promise<Message | undefined> | undefined;
  /** Why a guest's QEMU has died since this time, if it has. */
  readonly crashSince?: (vm: string, since: number) => Promise<Message | undefined>;
}

interface Entry extends KeptOperation {
  /** Set while the operation is running. */
  readonly running?: { readonly course: OperationHandle; readonly done: Promise<unknown> };
}

/**
 * The operations of this host. Each has an id, and its outcome is kept for a day. Requests with the same key
 * are carried out once. A file keeps the operations over a restart of the daemon. That is best effort: a
 * failed write never fails an operation.
 */
export class Operations implements Disposable {
  readonly #o: OperationsOptions;
  readonly #file: OperationFile | undefined;
  /** By id, in the order of their start. */
  readonly #entries = new Map<string, Entry>();
  readonly #ids = new Map<string, string>();
  /**
   * The ids of the ended operations, the oldest first. Those whose key prevents a repetition have their own
   * limit, so that no flood of failed or keyless requests evicts them.
   */
  readonly #ended = { keyed: new Set<string>(), other: new Set<string>() };
  readonly #interrupted = new Set<string>();
  readonly #watchers = new Set<(operation: TrackedOperation) => void>();

  /**
   * @param kept the file that keeps the operations over a restart, with its lines; without it they are not
   * kept
   */
  constructor(
    options: OperationsOptions,
    kept?: { readonly file: OperationFile; readonly lines: readonly string[] },
  ) {
    this.#o = options;
    this.#file = kept?.file;
    const unread = kept?.lines.filter((line) => !this.#restore(line)) ?? [];
    if (unread.length > 1) { // a crash may have truncated the last one
      options.log.warn("earlier operations cannot be read", { lines: unread.length });
    }
  }

  /** Reads the operations in the file, and keeps them there from now on. */
  static async open(options: OperationsOptions, path: string): Promise<Operations> {
    return new Operations(options, await OperationFile.open(path));
  }

  [Symbol.dispose](): void {
    this.#file?.[Symbol.dispose]();
  }

  /**
   * Carries an operation out. If an operation with the same key is known that is running, completed or
   * cancelled, that one is returned. A failed operation has changed nothing, and its cause may be gone, so it
   * is tried again.
   * @throws VirtxError conflict: the key belongs to a different request
   */
  run<T>(
    { id, op, action, vm, by, key, fingerprint, objects, objectcount, route }: OperationStart,
    work: OperationWork<T>,
  ): OperationRun<T> {
    const known = key === undefined ? undefined : this.#known(key);
    if (known) {
      if (known.fingerprint === fingerprint) return runOf<T>(known);
      throw new VirtxError(
        "idempotency_key_reused",
        msg`The key "${
          safe(key ?? "")
        }" was used by another request, operation ${known.operation.id}: use a new one`,
      );
    }
    const { host, clock } = this.#o;
    const operation = Object.freeze<TrackedOperation>({
      id,
      op,
      vm,
      host,
      state: "running",
      started: clock(),
      ended: 0,
      ...(by !== undefined && { by }),
      ...action && { action },
      ...objects && { objects: objects.slice(0, OBJECTS_MAX), objectcount: objectcount ?? objects.length },
      ...route && { route },
      ...this.#nameOf(vm),
    });
    this.#evict();
    return runOf<T>(this.#start({ operation, key, fingerprint }, work));
  }

  get(id: string): TrackedOperation | undefined {
    this.#evict();
    return this.#entries.get(id)?.operation;
  }

  /** The progress of a running operation, or undefined if it is unknown. */
  async progress(id: string): Promise<OperationProgress | undefined> {
    return await this.#entries.get(id)?.running?.course.progress();
  }

  /**
   * Cancels an operation and waits for its end. What it has done is undone.
   * @throws VirtxError not_found; conflict: it cannot be cancelled, has ended, or ended otherwise; timeout
   */
  async cancel(id: string, { isDryRun }: Mode = {}): Promise<TrackedOperation> {
    const what = msg`Cannot cancel operation ${id}`;
    const entry = this.#entries.get(id);
    if (!entry) throw new VirtxError("no_such_operation", msg`${what}: it does not exist, or has expired`);
    const { operation: { op, state }, running } = entry;
    if (!running) {
      throw new VirtxError("operation_ended", msg`${what}: it has already finished (${safe(state)})`);
    }
    if (
      op === STREAM_OPERATION || !CANCELLABLE.includes(op) && await running.course.progress() === undefined
    ) {
      throw new VirtxError("operation_not_cancellable", msg`${what}: ${safe(op)} cannot be cancelled`);
    }
    if (isDryRun) return entry.operation;
    this.#o.log.info("cancelling an operation", { operation: id, op, vm: entry.operation.vm });
    running.course.cancel();
    if (!await settlesWithin(CANCEL_TIMEOUT_MS, running.done)) {
      throw new VirtxError("timeout", msg`${what}: it has not ended yet, but will as soon as it can`);
    }
    const ended = this.#entries.get(id)?.operation ?? entry.operation;
    if (ended.state === "cancelled" || running.course.hasStoppedEarly) return ended;
    if (ended.state === "running") {
      throw new VirtxError(
        "conflict",
        msg`${what}: it stopped half-way, and will be finished or undone soon`,
      );
    }
    const reason = ended.error ? msg`: ${messageAt(ended.error, "message")}` : "";
    throw new VirtxError(
      "operation_ended",
      msg`${what}: it had already finished (${safe(ended.state)}${reason})`,
    );
  }

  /** The operations that pass the filter, the latest start first. */
  list({ vm, state, limit }: OperationFilter): TrackedOperation[] {
    this.#evict();
    return [...this.#entries.values()].reverse().map(({ operation }) => operation).filter((operation) =>
      (vm === undefined || operation.vm === vm) && (state === undefined || operation.state === state)
    ).slice(0, limit);
  }

  /** Calls the watcher at each start and end of an operation, until disposed. */
  watch(watcher: (operation: TrackedOperation) => void): Disposable {
    this.#watchers.add(watcher);
    return { [Symbol.dispose]: () => this.#watchers.delete(watcher) };
  }

  /**
   * Resumes the operations that a restart of the daemon interrupted. Resolves when each has ended or
   * continues in the background.
   * @param resume returns or throws what the operation itself would have
   */
  async settle(
    resume: (operation: TrackedOperation, control: WorkflowControl, checkpoint: unknown) => Promise<unknown>,
    isWanted: (operation: TrackedOperation) => boolean = () => true,
  ): Promise<void> {
    const interrupted = [...this.#interrupted].flatMap((id) => this.#entries.get(id) ?? [])
      .filter(({ operation }) => isWanted(operation));
    for (const { operation } of interrupted) this.#interrupted.delete(operation.id);
    await Promise.all(interrupted.map(async (entry) => {
      const { done, goesOn } = runOf(
        this.#start(entry, (control) => resume(entry.operation, control, entry.checkpoint)),
      );
      await Promise.race([done.catch(() => {}), goesOn]);
      const { id, op, vm } = entry.operation;
      const state = this.#entries.get(id)?.operation.state;
      this.#o.log.info("operation was cut off by the end of virtxd", { operation: id, op, vm, state });
    }));
  }

  /** For a checkpoint that is a list, and too long to be written whole at each step. */
  async appendCheckpoint(id: string, appended: unknown): Promise<void> {
    const entry = this.#append(id, appended);
    if (entry) await this.#write(entry, JSON.stringify({ of: id, appended }));
  }

  #append(id: string, appended: unknown): Entry | undefined {
    const entry = this.#entries.get(id);
    if (entry?.operation.state !== "running") return undefined;
    if (Array.isArray(entry.checkpoint)) entry.checkpoint.push(appended);
    else this.#entries.set(id, { ...entry, checkpoint: [appended] });
    return entry;
  }

  #start({ operation, key, fingerprint, checkpoint }: KeptOperation, work: OperationWork<unknown>): Entry {
    const kept = { operation, key, fingerprint, checkpoint };
    const course = new OperationHandle(async (checkpoint) => {
      const reached = { ...entry, checkpoint };
      this.#entries.set(operation.id, reached);
      await this.#write(reached);
    });
    course.isScheduled = operation.by === "schedule";
    const done = this.#execute(kept, course, work);
    done.catch(() => {}); // whether it fails is kept, even if nobody awaits it
    const entry: Entry = { ...kept, running: { course, done } };
    this.#put(entry);
    return entry;
  }

  async #execute<T>(kept: KeptOperation, course: OperationHandle, work: OperationWork<T>): Promise<T> {
    await this.#write(kept);
    let result: T;
    try {
      unlessCancelled(course, msg`Cannot start the operation`);
      result = await this.#watchingGuest(kept.operation, course, () => course.carryOut(() => work(course)));
    } catch (error) {
      if (error instanceof UnsettledChange) {
        inBackground(this.#endWithChange(kept, error.settled));
        throw error;
      }
      const { id, op, vm } = kept.operation;
      if (isDefect(error)) {
        this.#o.log.defect("operation failed with an internal error", error, { operation: id, op, vm });
      }
      // A schedule repeats what has met other work, so that is no failure.
      const isPostponed = REPEATING.includes(kept.operation.by) && isCollision(error);
      await this.#end(kept, { ...failedBy(error), ...isPostponed && { state: "cancelled" } });
      throw error;
    }
    const { warningDetail: warning, undone } = course;
    const effects = course.effects.items;
    await this.#end(kept, {
      ...undone && failedBy(undone),
      state: "completed",
      result,
      ...effects.length > 0 && { effects },
      ...warning && withFields("warning", warning),
    });
    return result;
  }

  /** Runs an operation's work, and has its outcome say what it has risked and whether its guest has died. */
  async #watchingGuest<T>(
    { op, vm, started }: TrackedOperation,
    course: OperationHandle,
    work: () => Promise<T>,
  ): Promise<T> {
    const { riskOf, crashSince } = this.#o;
    if (riskOf === undefined || crashSince === undefined || op === END_OPERATION) return await work();
    const risk = await riskOf(op, vm);
    if (risk) course.warn(risk);
    const result = await work().catch(async (error) => {
      const isPlain = error instanceof VirtxError && !(error instanceof UnsettledChange);
      const crash = isPlain ? await crashSince(vm, started) : undefined;
      throw crash ? VirtxError.wrap(error, msg`The guest has ended meanwhile, because ${crash}`) : error;
    });
    const crash = await crashSince(vm, started);
    if (crash) course.warn(msg`its guest has ended meanwhile, because ${crash}`);
    return result;
  }

  /**
   * Keeps the operation running until its half-done change is settled, although its client was told that this
   * takes longer.
   */
  async #endWithChange(kept: KeptOperation, settled: Promise<unknown>): Promise<void> {
    let outcome: Pick<TrackedOperation, "state" | "error" | "result">;
    try {
      outcome = { state: "completed", result: await settled };
    } catch (error) {
      outcome = failedBy(error);
    }
    await this.#end(kept, outcome);
  }

  async #end(
    { operation, key, fingerprint }: KeptOperation,
    outcome: Pick<TrackedOperation, "state" | "error" | "result" | "warning" | "warning_fields">,
  ): Promise<void> {
    // A new VM only has a name by now.
    const ended = Object.freeze({
      ...this.#nameOf(operation.vm),
      ...operation,
      ...outcome,
      ended: this.#o.clock(),
    });
    const kept = { operation: ended, key, fingerprint };
    this.#put(kept);
    await this.#write(kept);
  }

  #nameOf(vm: string): Pick<TrackedOperation, "vmname"> {
    const vmname = this.#o.vmName?.(vm);
    return vmname === undefined ? {} : { vmname };
  }

  /** The operation with this key, unless it failed and can be tried again. */
  #known(key: string): Entry | undefined {
    this.#evict();
    const entry = this.#entries.get(this.#ids.get(key) ?? "");
    return entry?.operation.state === "failed" ? undefined : entry;
  }

  #put(entry: Entry): void {
    const { operation, key } = entry;
    this.#entries.set(operation.id, entry);
    if (key !== undefined) this.#ids.set(key, operation.id);
    if (operation.state !== "running") {
      this.#ended[key === undefined || operation.state === "failed" ? "other" : "keyed"].add(operation.id);
    }
    for (const watcher of this.#watchers) watcher(operation);
  }

  /** Forgets operations that are too old or too many. */
  #evict(): void {
    const oldest = this.#o.clock() - KEPT_MS;
    const { keyed, other } = this.#ended;
    const running = this.#entries.size - keyed.size - other.size;
    for (const ids of [keyed, other]) {
      for (const id of ids) {
        const { operation, key } = this.#entries.get(id) ?? {};
        if (ids.size + (ids === other ? running : 0) <= KEPT_MAX && operation && operation.ended > oldest) {
          break;
        }
        ids.delete(id);
        this.#entries.delete(id);
        if (key !== undefined && this.#ids.get(key) === id) this.#ids.delete(key);
      }
    }
  }

  /** Takes over the operation in a line. Returns false if the line cannot be parsed. */
  #restore(line: string): boolean {
    const kept = parseLine(line);
    const addition = kept ? undefined : parseAppended(line);
    if (addition) {
      this.#append(addition.of, addition.appended);
      return true;
    }
    if (kept?.operation.host !== this.#o.host) return kept !== undefined;
    this.#put(kept);
    const { id, state } = kept.operation;
    if (state === "running") this.#interrupted.add(id);
    else this.#interrupted.delete(id);
    return true;
  }

  async #write(entry: KeptOperation, line?: string): Promise<void> {
    const file = this.#file;
    if (!file) return;
    try {
      await file.append(line ?? lineOf(entry));
      if (file.length > 2 * this.#entries.size + 1_000) {
        await file.replace(() => [...this.#entries.values()].map(lineOf));
      }
    } catch (error) {
      const { id, op, vm } = entry.operation;
      logFailure(this.#o.log, "warn", "cannot keep an operation's record", error, { operation: id, op, vm });
    }
  }
}

function runOf<T>({ operation, running }: Entry): OperationRun<T> {
  if (running) return { operation, goesOn: running.course.goesOn, done: running.done as Promise<T> };
  const { state, error, result } = operation;
  const done = error && state !== "completed" ? Promise.reject(toError(error)) : Promise.resolve(result as T);
  done.catch(() => {}); // as for a running one
  return { operation, goesOn: undefined, done };
}
