// SPDX-License-Identifier: GPL-2.0-or-later
/** The oldest virtxd that this one works with, as a host, a remote, a vault or a client's server. */
export const PREVIOUS_VERSION = "0.7.0";

/** Whether a virtxd of this version, such as "0.6.0", is older than {@link PREVIOUS_VERSION}. */
export function isTooOld(version: string): boolean {
  return version.localeCompare(PREVIOUS_VERSION, "en", { numeric: true }) < 0;
}
