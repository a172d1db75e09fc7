// SPDX-License-Identifier: GPL-2.0-or-later
import { isAway } from "../model/error.ts";
import type { Clock } from "../std/clock.ts";
import { delay } from "../std/delay.ts";

const PROBE_EVERY_MS = 5_000;
export const STALL_MS = 15_000;

/**
 * Resolves once a request has made no progress for {@link STALL_MS}. To its sender, a dead connection looks
 * like a slow line or a long merge, and a proxy even acknowledges its packets. Only the other end can tell.
 * @param probe asks it for how long the request has been idle; undefined if that has not arrived
 * @returns whether it has answered the last probe
 * @throws the signal's reason
 */
export async function untilStalled(
  probe: () => Promise<number | undefined>,
  signal: AbortSignal,
  clock: Clock = () => performance.now(),
  pause: (ms: number, signal: AbortSignal) => Promise<void> = delay,
): Promise<boolean> {
  let isReachable = true;
  for (let progressAt = clock(); clock() - progressAt < STALL_MS;) {
    await pause(PROBE_EVERY_MS, signal);
    try {
      const idleMs = await probe() ?? Infinity;
      progressAt = Math.max(progressAt, clock() - idleMs);
      isReachable = true;
    } catch (error) {
      if (!isAway(error)) throw error;
      isReachable = false;
    }
  }
  return isReachable;
}
