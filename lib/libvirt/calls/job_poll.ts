// SPDX-License-Identifier: GPL-2.0-or-later
import { isAway } from "../../model/error.ts";

/**
 * Wraps the poll of a block job, so that hours of copying survive a busy libvirt. QEMU pauses to flush, and
 * libvirt holds the domain's lock while it recompiles the AppArmor profile for each file of the chain.
 * @returns a poll that gives undefined while libvirt is busy, and fails once that has lasted `patienceMs`
 */
export function patientPoll<T>(
  libvirt: { readonly connected: boolean },
  poll: () => Promise<T>,
  patienceMs: number = 600_000,
): () => Promise<T | undefined> {
  let answered = performance.now();
  return async () => {
    try {
      const answer = await poll();
      answered = performance.now();
      return answer;
    } catch (error) {
      if (isAway(error) && libvirt.connected && performance.now() - answered < patienceMs) return undefined;
      throw error;
    }
  };
}
