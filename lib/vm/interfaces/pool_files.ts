// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolFile, TrashedOrphan } from "../../model/api.gen.ts";
import type { Mode } from "../../model/dry_run.ts";

export interface PoolListing {
  readonly pool: string;
  /** The largest first. */
  readonly items: readonly PoolFile[];
  /** When the scan that found them began, in UTC milliseconds. 0 before the first one has ended. */
  readonly ts: number;
  /** Whether a later scan is in progress. */
  readonly scanning: boolean;
}

export interface OrphanRequest {
  readonly files: readonly { readonly path: string; readonly id?: string | undefined }[];
  /** Whether to delete them permanently. */
  readonly now?: boolean | undefined;
}

/** The contents of this host's pools, which are named by their UUIDs. */
export interface PoolFileUseCases {
  /**
   * Waits a moment for a scan, and then returns the last one.
   * @param refresh starts a scan even if the last one is recent
   */
  list(pool: string, refresh: boolean): Promise<PoolListing>;
  trash(pool: string, request: OrphanRequest, mode?: Mode): Promise<readonly TrashedOrphan[]>;
}
