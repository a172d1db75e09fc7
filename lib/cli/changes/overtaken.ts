// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../client/resolve.ts";
import { type AwaitedState, waitForState } from "../../client/wait_for_state.ts";
import { VirtxError } from "../../model/error.ts";
import type { ChangeOptions } from "./change.ts";

/** How long a new state may take to show on the host that the client asks. */
const STATE_LAG_MS = 5_000;

/**
 * Accepts the refusal of a start or stop if the VM has reached its goal by other means, such as a shutdown
 * inside the guest. The state is read back, because a migrating VM is refused with the same code.
 * @throws the error in any other case
 */
export async function requireOvertaken(
  error: unknown,
  vm: Named,
  goal: readonly AwaitedState[],
  { cluster, context }: ChangeOptions,
): Promise<void> {
  if (!(error instanceof VirtxError) || error.code !== "wrong_state") throw error;
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(STATE_LAG_MS)]);
  await waitForState(cluster, vm.uuid, goal, signal).catch(() => Promise.reject(error));
}
