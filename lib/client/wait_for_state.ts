// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../model/enums.ts";
import { isAway, isNotFound } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import type { Cluster } from "./cluster.ts";

/** Delays between two looks at the VM: the first and the longest. */
const POLL_MS = 100;
const POLL_MAX_MS = 1_000;

/** A run state to wait for, or that the VM no longer exists. */
export type AwaitedState = Runstate | "deleted";

/**
 * Waits until a VM is in one of these states, and returns that state. Goes on waiting while the state is
 * unknown.
 * @param o.orWas also accepts the last known state while the present one is unknown. For a caller who knows
 *   that the VM has got into that state
 * @throws VirtxError not_found; the signal's reason
 */
export async function waitForState(
  cluster: Cluster,
  uuid: string,
  states: readonly AwaitedState[],
  signal: AbortSignal,
  o: { readonly orWas: boolean } = { orWas: false },
): Promise<AwaitedState> {
  for (let ms = POLL_MS;; ms = Math.min(POLL_MAX_MS, ms * 1.3)) {
    const now = await stateOf(cluster, uuid, { mayBeGone: states.includes("deleted"), ...o });
    if (now !== undefined && states.includes(now)) return now;
    await delay(ms, signal);
  }
}

/** The state of a VM, or undefined if it is not known at the moment. */
async function stateOf(
  cluster: Cluster,
  uuid: string,
  { mayBeGone, orWas }: { readonly mayBeGone: boolean; readonly orWas: boolean },
): Promise<AwaitedState | undefined> {
  try {
    const { runstate, lastrunstate } = await cluster.whereabouts(uuid);
    return orWas && runstate === Runstate.none ? lastrunstate : runstate;
  } catch (error) {
    if (isAway(error)) return undefined;
    if (mayBeGone && isNotFound(error)) return "deleted";
    throw error;
  }
}
