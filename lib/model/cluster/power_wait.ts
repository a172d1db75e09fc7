// SPDX-License-Identifier: GPL-2.0-or-later
import type { Timers } from "../../std/timers.ts";
import { VirtxError } from "../error.ts";
import type { PowerState } from "./fence.ts";

/** BMCs cache the power state. OpenStack Ironic waits as long. */
const READ_BACK_MS = 60_000;
const POLL_MS = 500;
const RETRY_MS = 3_000;

export interface PowerWait {
  readonly timers: Timers;
  readonly limitMs?: number;
  readonly pollMs?: number;
  /** Is sent, while the state is another, until the device accepts it. */
  readonly command?: (() => Promise<void>) | undefined;
  /** Ends the wait early by returning false. */
  readonly isWanted?: () => boolean;
}

/**
 * Waits until a device reports a state. Errors do not end the wait: BMCs are busy while the power changes.
 * @returns false if the state is no longer wanted
 * @throws VirtxError timeout
 */
export async function awaitPower(
  power: { state(): Promise<PowerState> },
  wanted: "on" | "off",
  { timers, limitMs = READ_BACK_MS, pollMs = POLL_MS, command, isWanted = () => true }: PowerWait,
): Promise<boolean> {
  const deadline = timers.now() + limitMs;
  let unsent = command;
  while (isWanted()) {
    let failure: VirtxError | undefined;
    try {
      if (await power.state() === wanted) return true;
      await unsent?.();
      unsent = undefined;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      failure = error;
    }
    if (timers.now() >= deadline) {
      const why = failure ? `: ${failure.message}` : "";
      throw new VirtxError("timeout", `it is not ${wanted} after ${limitMs / 1_000} s${why}`);
    }
    await new Promise<void>((resolve) => timers.after(failure ? RETRY_MS : pollMs, resolve));
  }
  return false;
}
