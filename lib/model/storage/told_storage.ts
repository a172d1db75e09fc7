// SPDX-License-Identifier: GPL-2.0-or-later
/** The shared storage that another host reports to have. */
export interface ToldStorage {
  /** The name of the host. */
  readonly host: string;
  /** The UUID that marks the storage. */
  readonly id: string;
}
