// SPDX-License-Identifier: GPL-2.0-or-later
/** One piece of work in a VM's queue, as its callers describe it and as the queue keeps it. */
import { type MessageLike, msg } from "../../model/message.ts";
import type { OperationHandle } from "../operations/operation_handle.ts";
import { type Blocker, labelOf, type WorkLabel } from "./blocker.ts";
import type { Origin, WaitingWork, Work, WorkKind } from "./rules.ts";

/** Work that asks for a place in the queue. */
export interface WorkRequest extends Work {
  /** The operation and its VM, for messages: `start VM "web1"`. */
  readonly what?: MessageLike | undefined;
  /** In the place of its kind's. */
  readonly label?: WorkLabel | undefined;
  readonly operation?: OperationHandle | undefined;
  /** Ends the wait. If it has aborted already, a short wait goes on, since the work may undo something. */
  readonly signal?: AbortSignal | undefined;
  /** How long a migration waits for it before it interrupts it. */
  readonly deadlineMs?: number | undefined;
  /** Whether it works on the running guest, so that a forced power-off makes it pointless. */
  readonly onGuest?: boolean | undefined;
  /** The work of which it is a step. That does not block it, and it waits instead of being refused. */
  readonly within?: RunningWork | undefined;
  /** Called whenever it waits for something else, and with undefined when the wait is over. */
  readonly onWait?: ((blocker: Blocker | undefined) => void) | undefined;
}

/** Work that has begun, as the code that does it sees it. */
export interface RunningWork {
  /** Aborts when the work has to end in favour of other work. Its reason is the error to throw. */
  readonly signal: AbortSignal;
  /** Enters a phase that needs nothing which it does not have already. */
  changeKind(kind: WorkKind): void;
  /** Enters a phase that needs more, once that is free. Call it without the VM's lock. */
  requeue(kind: WorkKind): Promise<void>;
}

/** A place in the queue for work that is going to arrive. */
export interface Reservation extends Disposable {
  /** Resolves when there is nothing left to wait for: the VM is free, or the work would be refused. */
  readonly ready: Promise<void>;
  readonly isReady: boolean;
  readonly blocker: Blocker | undefined;
}

export class Entry implements WaitingWork {
  kind: WorkKind;
  readonly origin: Origin;
  readonly waitsIfBusy: boolean | undefined;
  readonly isDryRun: boolean | undefined;
  readonly isCheck: boolean | undefined;
  readonly snapshot: string | undefined;
  /** When it began to wait, or its reservation did. Once it runs: when that began. */
  since: number;
  /** What it waits for. */
  blockedBy: Entry | undefined;
  /** Since when it has waited for nothing but the lock. */
  lockWaitSince: number | undefined;
  /** Whether it has waited for more than the lock. */
  hasWaitedLong: boolean = false;
  /** Whether it is the next phase of its parent, which takes its kind. */
  isPhase: boolean = false;
  /** Set for a reservation, which never runs. */
  reservation: { readonly keep: boolean; wasReady: boolean; readySince: number | undefined } | undefined;
  /** The reservation whose place it has taken. */
  reservedBy: Entry | undefined;
  /** A forced power-off of the guest. It resolves if that succeeds. */
  powerOff: Promise<void> | undefined;
  /** Settles when the wait is over. */
  readonly admission: PromiseWithResolvers<void> = Promise.withResolvers();
  #interrupt: AbortController | undefined;

  /** @param parent the entry of `request.within` */
  constructor(readonly request: WorkRequest, now: number, readonly parent?: Entry | undefined) {
    this.kind = request.kind;
    this.origin = request.origin;
    this.waitsIfBusy = request.waitsIfBusy || parent !== undefined;
    this.isDryRun = request.isDryRun;
    this.isCheck = request.isCheck;
    this.snapshot = request.snapshot;
    this.since = now;
  }

  get isStep(): boolean {
    return this.parent !== undefined;
  }

  get interrupt(): AbortController {
    return this.#interrupt ??= new AbortController();
  }

  /** How its errors begin. */
  get cannot(): MessageLike {
    return msg`Cannot ${this.request.what ?? msg`go on`}`;
  }

  asBlocker(): Blocker {
    const { kind, origin, since, request: { label, what, operation } } = this;
    return { kind, origin, since, operation, ...label ?? labelOf(kind, what) };
  }
}
