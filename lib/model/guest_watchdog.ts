// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What happens when a guest stops feeding a watchdog device of its own. QEMU does it, without virtxd.
 * - `reset`: the guest boots again in the same QEMU, however often that happens.
 * - `poweroff`: its QEMU ends. That counts as a crash, so high availability restarts it within its limits.
 * - `pause`: it is paused, so that somebody can look at it.
 * - `none`: it has no such device. This only appears in requests.
 */
export const WATCHDOG_ACTIONS = ["reset", "poweroff", "pause", "none"] as const;
export type WatchdogAction = (typeof WATCHDOG_ACTIONS)[number];

/** Each action in words. */
export const WATCHDOG_TEXTS: Readonly<Record<WatchdogAction, string>> = {
  reset: "resets the guest if it hangs",
  poweroff: "powers the guest off if it hangs, which counts as a crash",
  pause: "pauses the guest if it hangs",
  none: "none",
};
