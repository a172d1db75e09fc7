// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The work that runs and waits on each VM of this host. rules.ts decides who goes first, and a lane applies
 * that to one VM. The queue does no I/O and takes its time from outside, so a simulation can drive it.
 */
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { Timers } from "../../std/timers.ts";
import type { OperationHandle } from "../operations/operation_handle.ts";
import { type Blocker, titleOf } from "./blocker.ts";
import { Entry, type Reservation, type RunningWork, type WorkRequest } from "./entry.ts";
import { asInterrupted, refusalOf, WorkInterrupted } from "./errors.ts";
import { Lane } from "./lane.ts";
import { byPriority, COPIES, decide, holdsLock, type Work, type WorkKind } from "./rules.ts";
import type { WaitingWorkItem } from "../../model/vm.ts";

export type { RunningWork, WorkRequest };

/** How long a request waits for the lock, since the operation that has it may take long or hang. */
export const LOCK_TIMEOUT_MS = 60_000;

/** Work that outlives virtxd, so that its own record says whether it runs. */
export interface ObservedWork {
  /** Needed if other work may wait for it. */
  readonly ended?: Promise<void>;
  readonly operation?: OperationHandle | undefined;
}

type Observer = (vm: string) => ObservedWork | undefined;

export class VmQueue {
  readonly #timers: Timers;
  readonly #lockTimeoutMs: number;
  /** A lane exists only while it has work. */
  readonly #lanes = new Map<string, Lane>();
  readonly #entries = new WeakMap<RunningWork, Entry>();
  readonly #observers = new Map<WorkKind, Observer>();
  readonly #observed = new WeakMap<ObservedWork, Entry>();
  #closed: VirtxError | undefined;

  constructor(o: { readonly timers: Timers; readonly lockTimeoutMs?: number }) {
    this.#timers = o.timers;
    this.#lockTimeoutMs = o.lockTimeoutMs ?? LOCK_TIMEOUT_MS;
  }

  /**
   * Runs a task when the rules let it.
   * @throws VmBusy; the reason of the request's signal; what the task throws, with a {@link WorkInterrupted}
   * among its causes if it had to end for other work
   */
  async run<T>(vm: string, request: WorkRequest, task: (running: RunningWork) => Promise<T>): Promise<T> {
    const entry = new Entry(request, this.#timers.now(), request.within && this.#entries.get(request.within));
    try {
      try {
        await this.#admit(vm, entry);
        if (yieldsToPowerOff(entry)) entry.powerOff ??= this.#lanes.get(vm)?.powerOff;
        return await task(this.#handleOf(vm, entry));
      } finally {
        this.#lanes.get(vm)?.remove(entry);
      }
    } catch (error) {
      throw await explained(error, entry);
    }
  }

  /** Runs a cleanup under the VM's lock. It interrupts nothing, and is never refused. */
  locked<T>(vm: string, task: () => Promise<T>): Promise<T> {
    return this.run(vm, { kind: "cleanup", origin: "system" }, () => task());
  }

  /** Enters work that needs no admission: it continues what has the lock, or waits for nothing. */
  hold(vm: string, request: WorkRequest): RunningWork & Disposable {
    const entry = new Entry(request, this.#timers.now());
    const lane = this.#laneOf(vm);
    lane.running.add(entry);
    lane.dispatch();
    return Object.assign(this.#handleOf(vm, entry), { [Symbol.dispose]: () => lane.remove(entry) });
  }

  /**
   * Takes a place for work that is going to arrive, so that its caller needs no worker while it waits. It
   * only holds back schedules, and not for long once the VM is free.
   * @param o.keep whether it lasts until it is disposed. Otherwise the first work of its kind uses it up
   */
  reserve(vm: string, work: Work, { keep = false }: { readonly keep?: boolean } = {}): Reservation {
    const entry = new Entry({ ...work, waitsIfBusy: true }, this.#timers.now());
    entry.reservation = { keep, wasReady: false, readySince: undefined };
    const lane = this.#laneOf(vm);
    lane.waiting.add(entry);
    lane.dispatch();
    return {
      ready: entry.admission.promise,
      get isReady() {
        return entry.blockedBy === undefined;
      },
      get blocker() {
        return entry.blockedBy?.asBlocker();
      },
      [Symbol.dispose]() {
        lane.remove(entry);
        entry.admission.resolve();
      },
    };
  }

  /**
   * Checks work without entering it, and disregards the lock: for dry runs, and for a task that finds out
   * under the lock what kind of work it is. Call it before any side effect.
   * @param cannot how the error begins: `Cannot delete VM "web1"`
   * @throws VmBusy
   */
  require(vm: string, work: Work, cannot: MessageLike): void {
    for (const { other, verdict: { action, reason } } of this.#obstructionsOf(vm, work)) {
      if (reason === "lock" || action === "interrupt") continue;
      const mayRetry = action === "wait" && work.origin === "user" && !this.#closed;
      const { kind, origin, snapshot } = work;
      const reserve = mayRetry ? () => this.reserve(vm, { kind, origin, snapshot }) : undefined;
      throw refusalOf(cannot, work, { blocker: other.asBlocker(), reason, reserve });
    }
  }

  /** The running work that would keep this work from beginning now. */
  blockerOf(vm: string, work: Work): Blocker | undefined {
    const obstructions = this.#obstructionsOf(vm, work);
    const lasting = obstructions.find(({ verdict }) => verdict.reason !== "lock");
    return (lasting ?? obstructions[0])?.other.asBlocker();
  }

  /** Whether work of one of these kinds runs. */
  has(vm: string, ...kinds: readonly WorkKind[]): boolean {
    return this.#running(vm).some(({ kind }) => kinds.includes(kind)) ||
      kinds.some((kind) => this.#observers.get(kind)?.(vm) !== undefined);
  }

  isLocked(vm: string): boolean {
    return this.#running(vm).some(({ kind }) => holdsLock(kind));
  }

  /** Whether work that is no schedule's waits for the VM. */
  isAwaited(vm: string): boolean {
    return this.#lanes.get(vm)?.waiting.values()
      .some(({ origin, reservation }) => origin !== "schedule" && reservation === undefined) ?? false;
  }

  /** What runs, and what waits, in the order in which it would begin. */
  list(vm: string): {
    readonly running: readonly Blocker[];
    readonly waiting: readonly (Blocker & { readonly waitsFor: Blocker | undefined })[];
  } {
    const waiting = [...this.#lanes.get(vm)?.waiting ?? []].sort(byPriority);
    return {
      running: this.#running(vm).map((entry) => entry.asBlocker()),
      waiting: waiting.map((entry) => ({ ...entry.asBlocker(), waitsFor: entry.blockedBy?.asBlocker() })),
    };
  }

  /** What waits, as users see it, in the order in which it would begin. @param now UTC milliseconds */
  waitingWork(vm: string, now: number): readonly WaitingWorkItem[] {
    return [...this.#lanes.get(vm)?.waiting ?? []].sort(byPriority).flatMap((entry) => {
      const { kind, origin, request, since, blockedBy, reservation } = entry;
      // A reservation that is kept waits for its own work. Nobody has asked for the other two.
      const isHidden = reservation?.keep && reservation.wasReady || kind === "cleanup" || kind === "recovery";
      if (blockedBy === undefined || isHidden) return [];
      return {
        what: request.label?.name ?? titleOf(kind, request.what),
        scheduled: origin === "schedule",
        since: Math.round(now - (this.#timers.now() - since)),
        waitsfor: blockedBy.asBlocker().name,
      };
    });
  }

  /** The signals by which the copies of a VM are interrupted. */
  copySignals(vm: string): readonly AbortSignal[] {
    return this.#running(vm).filter(({ kind }) => COPIES.includes(kind)).map((copy) => copy.interrupt.signal);
  }

  /** Makes the queue ask whether work of this kind runs on a VM, each time that it matters. */
  observe(kind: WorkKind, observer: Observer): void {
    this.#observers.set(kind, observer);
  }

  /**
   * Makes the work on a VM's guest fail if its power-off succeeds: that which waits, and that which runs
   * unless it succeeds itself. A copy or scheduled work that fails then counts as interrupted, also if it
   * begins during the power-off.
   */
  cutOff(vm: string, powerOff: Promise<void>): void {
    const lane = this.#lanes.get(vm);
    if (lane === undefined) return;
    lane.powerOff = powerOff;
    const forget = (): void => void (lane.powerOff === powerOff && (lane.powerOff = undefined));
    powerOff.then(forget, forget);
    for (const entry of [...lane.running, ...lane.waiting]) {
      if (!entry.request.onGuest && !(lane.running.has(entry) && yieldsToPowerOff(entry))) continue;
      entry.powerOff = powerOff;
      powerOff.then(() => lane.reject(entry, new VirtxError("conflict", msg`it was powered off`)), () => {});
    }
  }

  /** From now on, a wait that may take long ends with this error. */
  close(reason: VirtxError): void {
    this.#closed = reason;
    for (const lane of [...this.#lanes.values()]) lane.dispatch();
  }

  async #admit(vm: string, entry: Entry): Promise<void> {
    const { signal } = entry.request;
    const lane = this.#laneOf(vm);
    const leave = (): void => lane.reject(entry, VirtxError.wrap(signal?.reason, entry.cannot));
    signal?.addEventListener("abort", leave);
    try {
      lane.enqueue(entry);
      await entry.admission.promise;
    } finally {
      signal?.removeEventListener("abort", leave);
    }
  }

  #handleOf(vm: string, entry: Entry): RunningWork {
    const handle: RunningWork = {
      get signal() {
        return entry.interrupt.signal;
      },
      changeKind: (kind) => {
        entry.kind = kind;
        this.#lanes.get(vm)?.dispatch();
      },
      requeue: (kind) => {
        const { origin, what, onWait } = entry.request;
        const phase = new Entry({ kind, origin, what, onWait }, this.#timers.now(), entry);
        phase.isPhase = true;
        return this.#admit(vm, phase);
      },
    };
    this.#entries.set(handle, entry);
    return handle;
  }

  #running(vm: string): readonly Entry[] {
    return [...this.#lanes.get(vm)?.running ?? []];
  }

  #obstructionsOf(vm: string, work: Work): ReturnType<Lane["obstructionsOf"]> {
    return (this.#lanes.get(vm) ?? this.#newLane(vm)).obstructionsOf(new Entry(work, this.#timers.now()));
  }

  #laneOf(vm: string): Lane {
    return this.#lanes.getOrInsertComputed(vm, () => this.#newLane(vm));
  }

  #newLane(vm: string): Lane {
    const lane: Lane = new Lane({
      timers: this.#timers,
      lockTimeoutMs: this.#lockTimeoutMs,
      observed: (arriving) => this.#observe(vm, arriving),
      closed: () => this.#closed,
      onEmpty: () => void (this.#lanes.get(vm) === lane && this.#lanes.delete(vm)),
    });
    return lane;
  }

  #observe(vm: string, arriving: Work): readonly Entry[] {
    const found: Entry[] = [];
    for (const [kind, observer] of this.#observers) {
      const origin = "system";
      const work = decide({ kind, origin }, arriving).action === "beside" ? undefined : observer(vm);
      if (work === undefined) continue;
      found.push(this.#observed.getOrInsertComputed(work, () => {
        const dispatch = (): void => this.#lanes.get(vm)?.dispatch();
        work.ended?.then(dispatch, dispatch);
        const request: WorkRequest = {
          kind,
          origin,
          get operation() {
            return work.operation;
          },
        };
        return new Entry(request, this.#timers.now());
      }));
    }
    return found;
  }
}

function yieldsToPowerOff({ kind, origin }: Entry): boolean {
  return COPIES.includes(kind) || origin === "schedule";
}

/** Adds to the error of some work whether other work has caused it. */
async function explained(error: unknown, entry: Entry): Promise<unknown> {
  const { reason } = entry.interrupt.signal;
  if (reason instanceof WorkInterrupted) return asInterrupted(error, reason.by);
  const isPoweredOff = await entry.powerOff?.then(() => true, () => false);
  if (!isPoweredOff) return error;
  if (!entry.request.onGuest) return asInterrupted(error, "kill");
  const message = msg`${entry.cannot}: it was powered off by force meanwhile`;
  return new WorkInterrupted("conflict", message, "kill", { cause: error });
}
