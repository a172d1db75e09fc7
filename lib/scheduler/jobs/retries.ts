// SPDX-License-Identifier: GPL-2.0-or-later
/** What it means when scheduled work ends early, and when it is tried again. All schedulers share this. */
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { LogFields, Logger } from "../../diagnostics/log.ts";
import { VirtxError } from "../../model/error.ts";
import { isCollision } from "../../vm/operations/collision.ts";
import { busyCause } from "../../vm/queue/errors.ts";

/** How long after a failure the next attempt comes, at most. */
export const RETRY_MS = 900_000;

/**
 * - `busy`: it met other work, was interrupted by it, or has lost its VM to it. It stays due, and is only a
 *   problem once it is late.
 * - `cancelled`: a user cancelled it. That is no problem either, but it must not come back at once.
 * - `failed`: something is wrong, and is reported until an attempt succeeds.
 */
export type Setback = "busy" | "cancelled" | "failed";

/** The pause before the next attempt. It doubles with each setback in a row. */
export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

const BACKOFFS: Readonly<Record<Setback, Backoff>> = {
  busy: { firstMs: 1_000, maxMs: 300_000 },
  cancelled: { firstMs: RETRY_MS, maxMs: RETRY_MS },
  failed: { firstMs: RETRY_MS, maxMs: RETRY_MS },
};

/** Ends a scheduled operation that a user has cancelled. Other cancellations are in favour of other work. */
export class CancelledByUser extends VirtxError {
  constructor(cause: VirtxError) {
    super("cancelled", cause.detail, { cause });
  }
}

/** Schedules learn only at their next pass that a VM has migrated away or was deleted. */
export function isVmGone(error: unknown): boolean {
  return error instanceof VirtxError && error.code === "no_such_vm";
}

export function setbackOf(error: unknown): Setback {
  if (error instanceof CancelledByUser) return "cancelled";
  return isCollision(error) || busyCause(error) || isVmGone(error) ? "busy" : "failed";
}

/**
 * How long work pauses after a setback. It never sits out one of its own runs.
 * @param count the setbacks in a row, with this one
 * @param backoff for work that is cheap enough to be tried more often
 */
export function retryDelayMs(
  setback: Setback,
  count: number,
  untilNextRunMs: number,
  { firstMs, maxMs }: Backoff = BACKOFFS[setback],
): number {
  return Math.min(firstMs * 2 ** (count - 1), maxMs, untilNextRunMs);
}

/** Only a failure is worth a warning. @param message says that the work has not happened: "cannot pull" */
export function logSetback(log: Logger, message: string, error: unknown, fields: LogFields): void {
  logFailure(log, setbackOf(error) === "failed" ? "warn" : "debug", message, error, fields);
}

/**
 * Makes a copy, and applies retention after a failure, since a full pool only ends by that. If the copy has
 * lacked space and retention has freed some, it is made once more.
 * @param applyRetention returns whether it has dropped anything
 */
export async function makingRoom(
  copy: () => Promise<void>,
  applyRetention: () => Promise<boolean>,
): Promise<void> {
  try {
    await copy();
  } catch (error) {
    if (isDefect(error) || setbackOf(error) !== "failed") throw error;
    // The failure of the copy is the one to report. Retention is repeated with it.
    const hasDropped = await applyRetention().catch((other) => isDefect(other) && Promise.reject(other));
    if (!hasDropped || !(error instanceof VirtxError && error.kind === "storage")) throw error;
    await copy();
  }
}
