// SPDX-License-Identifier: GPL-2.0-or-later
/** The errors of work that has met other work on its VM. Neither says that anything is wrong. */
import { type ErrorCode, type ErrorDetails, VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { type Blocker, operationName } from "./blocker.ts";
import type { Reservation } from "./entry.ts";
import type { Reason, Work, WorkKind } from "./rules.ts";

/** Why some work cannot begin now. */
export interface Conflict {
  readonly blocker: Blocker;
  readonly reason: Reason;
  /** Set for a request that may wait, but has to release the VM's lock first. Takes a place for it. */
  readonly reserve?: (() => Reservation) | undefined;
}

/** Work was refused, or has waited too long. It has changed nothing. */
export class VmBusy extends VirtxError {
  readonly #conflict: Conflict;

  constructor(code: ErrorCode, message: MessageLike, conflict: Conflict, details?: ErrorDetails) {
    super(code, message, details);
    this.#conflict = conflict;
  }

  get blocker(): Blocker {
    return this.#conflict.blocker;
  }

  get reason(): Reason {
    return this.#conflict.reason;
  }

  get reserve(): Conflict["reserve"] {
    return this.#conflict.reserve;
  }
}

/** Work was ended in favour of other work. */
export class WorkInterrupted extends VirtxError {
  constructor(code: ErrorCode, message: MessageLike, readonly by: WorkKind, details?: ErrorDetails) {
    super(code, message, details);
  }
}

/** The collision with other work that has led to an error, however often that was wrapped. */
export function busyCause(error: unknown): VmBusy | WorkInterrupted | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof VmBusy || cause instanceof WorkInterrupted) return cause;
  }
}

/** @param cannot how the message begins: `Cannot delete VM "web1"` */
export function refusalOf(cannot: MessageLike, { origin }: Work, conflict: Conflict): VmBusy {
  const message = msg`${cannot}: ${conflict.blocker.activity}`;
  if (conflict.reason === "migration" && origin !== "schedule") {
    return new VmBusy("wrong_state", msg`${message}; wait for its migration to end, or abort it`, conflict);
  }
  if (conflict.reason === "workflow") {
    return new VmBusy("vm_busy", msg`${message}; wait for it, or cancel it`, conflict, { retryAfterS: 10 });
  }
  return new VmBusy("vm_busy", message, conflict, { retryAfterS: 30 });
}

/** @param holder what the work that has the lock does */
export function lockTimeout(
  cannot: MessageLike,
  holder: MessageLike | undefined,
  blocker: Blocker,
  now: number,
): VmBusy {
  const seconds = Math.round((now - blocker.since) / 1_000);
  const message = msg`${cannot}: ${operationName(holder)} has been in progress for ${seconds} s`;
  return new VmBusy("vm_busy", message, { blocker, reason: "lock" }, { retryAfterS: 10 });
}

/** The reason with which the signal of running work aborts. */
export function interruption(reason: Reason, by: WorkKind): WorkInterrupted {
  const favoured = by === "start" ? "a start" : "a migration";
  const message = reason === "copy"
    ? msg`it was cancelled in favour of ${safe(favoured)}`
    : reason === "lock"
    ? msg`another operation has priority`
    : msg`it was superseded by a later request`;
  return new WorkInterrupted("cancelled", message, by);
}

/** Marks the error with which interrupted work has ended, if it does not show that itself. */
export function asInterrupted(error: unknown, by: WorkKind): unknown {
  if (!(error instanceof VirtxError) || error.isDefect || busyCause(error)) return error;
  const { code, detail, issues, libvirt, retryAfterS } = error;
  return new WorkInterrupted(code, detail, by, {
    cause: error,
    issues,
    ...libvirt && { libvirt },
    ...retryAfterS !== undefined && { retryAfterS },
  });
}
