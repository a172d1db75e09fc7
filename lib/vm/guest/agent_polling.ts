// SPDX-License-Identifier: GPL-2.0-or-later
/** What those who wait for a busy agent share. */

/** The pause between two polls. Windows holds a freeze for ten seconds only. */
export const POLL_PAUSE_MS = 1_000;

/**
 * How many seconds the agent gets for a poll. Most are short, because all guests share a few connections for
 * them. Every fourth one is long enough for an agent that is always slow.
 */
export function pollLimitS(attempt: number): number {
  return attempt % 4 === 3 ? 5 : 2;
}
