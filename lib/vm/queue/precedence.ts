// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Decides when scheduled work lets other work go first although nothing that runs is in its way. rules.ts
 * compares work with what runs; this compares it with what is about to.
 */
import type { Entry } from "./entry.ts";
import { decide, JOB_RUNS } from "./rules.ts";

/** How long a free VM is kept for a reservation whose work does not arrive. */
export const RESERVATION_MS = 30_000;
/** A request may have more steps, and must not have to wait for the next scheduled copy between them. */
export const NEXT_STEP_MS = 2_000;

/** Work that goes first, until it has begun or else until a time. */
export interface Precedence {
  readonly other: Entry;
  readonly until: number;
}

/** What is known of a VM's other work. */
export interface LaneState {
  readonly now: number;
  readonly waiting: Iterable<Entry>;
  /** The waiting work that has a higher priority. */
  readonly ahead: readonly Entry[];
  /** The latest request that has copied the disks, or has had a long wait. */
  readonly lastRequest: { readonly entry: Entry; readonly endedAt: number } | undefined;
  /** The running work that some waiting work waits for. */
  readonly blockersOf: (entry: Entry) => readonly Entry[];
}

export function precedenceOver(entry: Entry, lane: LaneState): Precedence | undefined {
  // A step belongs to work that has begun, and a job's run takes nothing that other work needs.
  if (entry.origin !== "schedule" || entry.isStep || JOB_RUNS.includes(entry.kind)) return undefined;
  return candidates(entry, lane).find(({ until }) => until > lane.now);
}

function* candidates(entry: Entry, lane: LaneState): Generator<Precedence> {
  for (const other of lane.ahead) {
    if (other !== entry.reservedBy) yield { other, until: endOfPrecedence(other, entry, lane) };
  }
  if (lane.lastRequest && (entry.kind === "backup" || entry.kind === "capture")) {
    yield { other: lane.lastRequest.entry, until: lane.lastRequest.endedAt + NEXT_STEP_MS };
  }
  // A backup's reservation does not become ready while shorter work, whose own is ready, is on its way.
  if (entry.kind !== "backup" || !entry.reservation || entry.reservation.readySince !== undefined) return;
  for (const other of lane.waiting) {
    const readySince = other.reservation?.readySince;
    if (readySince === undefined || other.kind === "backup" || JOB_RUNS.includes(other.kind)) continue;
    yield { other, until: readySince + RESERVATION_MS };
  }
}

/** Earlier work may wait for two things that are never free together, unless later work holds back. */
function endOfPrecedence(earlier: Entry, entry: Entry, lane: LaneState): number {
  const readySince = earlier.reservation?.readySince;
  // Work whose reservation is ready must not find the VM taken by a backup whose reservation was ready too.
  if (entry.reservation && earlier.kind === "backup" && readySince !== undefined) {
    return readySince + RESERVATION_MS;
  }
  // A capture may turn into a long copy just before a request that has waited tries again.
  const isRequestNext = earlier.origin === "user" && readySince !== undefined;
  if (entry.kind !== "backup" && !(entry.kind === "capture" && isRequestNext)) return -Infinity;
  const kind = entry.kind === "capture" ? "staging" : entry.kind;
  if (decide({ kind, origin: entry.origin }, earlier).action === "beside") return -Infinity;
  if (readySince !== undefined) {
    return earlier.reservation?.keep && isRequestNext ? Infinity : readySince + RESERVATION_MS;
  }
  // Nothing is gained while it waits for something that would not hold this work up, such as a reader.
  const helps = lane.blockersOf(earlier).every((blocker) => decide(blocker, entry).action !== "beside");
  return helps ? Infinity : -Infinity;
}
