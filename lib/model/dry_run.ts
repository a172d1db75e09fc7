// SPDX-License-Identifier: GPL-2.0-or-later

/** The last parameter of a change that can also be only checked. */
export interface Mode {
  /** Whether it ends after its checks. It then throws what the change would throw, and changes nothing. */
  readonly isDryRun?: boolean | undefined;
}

export const DRY_RUN: Mode = { isDryRun: true };
