// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A change that was allowed may wait for long before it acts: for its VM's lock, for a backup, or for the
 * storage. So its right is checked again where the waiting ends. Once it has acted, it is finished or undone
 * without further checks, since stopping half-way would do more harm.
 */
import { AsyncLocalStorage } from "node:async_hooks";

/** @throws VirtxError if the user of a change may no longer ask for it */
export type RightCheck = () => void;

const changes = new AsyncLocalStorage<{ check: RightCheck | undefined; actions: number }>();

/** Runs the work of a change. Timers and background work that outlive it are not checked. */
export async function withRightCheck<T>(
  check: RightCheck | undefined,
  work: () => T | Promise<T>,
): Promise<T> {
  const change = { check, actions: 0 };
  try {
    return await changes.run(change, work);
  } finally {
    change.check = undefined;
  }
}

/** Checks the right of the current change, if there is one that has not acted yet. */
export function confirmRight(): void {
  const change = changes.getStore();
  if (change?.actions === 0) change.check?.();
}

/** Records that the current change acts. Returns a function for taking that back if nothing was done. */
export function beginAction(): () => void {
  const change = changes.getStore() ?? { actions: 0 };
  change.actions++;
  return () => void change.actions--;
}
