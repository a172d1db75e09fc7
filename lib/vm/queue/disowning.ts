// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets the work on a VM end without a copy that was told to end and does not, because it waits for storage.
 * Whoever has interrupted that work only needs its cleanup, and that the copy is never published.
 */
import { VirtxError } from "../../model/error.ts";
import type { MessageLike } from "../../model/message.ts";
import { awaitedLater } from "../../std/background.ts";
import { systemTimers, type Timers } from "../../std/timers.ts";

/** How long a copy has to end. With the cleanup after it, a start waits for less than 10 s. */
export const DISOWN_MS = 5_000;

/**
 * Settles like the copy, but at most {@link DISOWN_MS} after the signal has aborted. A disowned copy may
 * wake up at any time. So it must check the signal before it publishes, and before each step on the VM.
 * @param cannot how the error of a disowned copy begins. The signal's reason follows
 */
export async function unlessDisowned<T>(
  copy: Promise<T>,
  signal: AbortSignal,
  cannot: MessageLike,
  timers: Timers = systemTimers,
): Promise<T> {
  const disowned = Promise.withResolvers<never>();
  using held = new DisposableStack();
  const countDown = (): void =>
    void held.use(timers.after(DISOWN_MS, () => disowned.reject(VirtxError.wrap(signal.reason, cannot))));
  if (signal.aborted) countDown();
  signal.addEventListener("abort", countDown);
  held.defer(() => signal.removeEventListener("abort", countDown));
  return await Promise.race([awaitedLater(copy), disowned.promise]);
}
