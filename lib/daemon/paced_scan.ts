// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../host/monitor.ts";

/** For this long after a change, scans keep their period. They confirm what they find in later runs. */
export const ALERT_MS = 120_000;
/** After that, the period is this much for each VM, up to a limit. */
const PER_VM_MS = 600;
export const LONGEST_PERIOD_MS = 300_000;

/**
 * Slows down a periodic scan of all VMs' files while no VM of this host changes, so that its cost at rest
 * does not grow with their number. Not for scans that report problems, or on which safety depends.
 * @param isUrgent whether it must keep its period anyway
 * @returns the task to run once in `periodMs`
 */
export function pacedScan(
  monitor: Pick<HostMonitor, "revision" | "domains">,
  periodMs: number,
  scan: () => Promise<void>,
  isUrgent: () => boolean = () => false,
): () => Promise<void> {
  let revision: number | undefined;
  let restMs = 0;
  let unchangedMs = 0;
  let unscannedMs = 0;
  return async () => {
    if (revision !== monitor.revision) {
      revision = monitor.revision;
      restMs = Math.min(LONGEST_PERIOD_MS, PER_VM_MS * [...monitor.domains()].length);
      unchangedMs = 0;
    }
    unchangedMs += periodMs;
    unscannedMs += periodMs;
    if (unchangedMs > ALERT_MS && unscannedMs < restMs && !isUrgent()) return;
    await scan();
    unscannedMs = 0;
  };
}
