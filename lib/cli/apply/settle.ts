// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";

const POLL_MS = 250;
/** Longer than the interval in which hosts look at addresses even without an event. */
const SETTLE_MS = 20_000;

/**
 * Waits until the effect of an earlier step shows on the hosts. If it does not, the next request says what is
 * in its way.
 */
export async function settle(isDone: () => Promise<boolean>, signal: AbortSignal | undefined): Promise<void> {
  const deadline = performance.now() + SETTLE_MS;
  while (!await isDone() && performance.now() < deadline) await delay(POLL_MS, signal);
}
