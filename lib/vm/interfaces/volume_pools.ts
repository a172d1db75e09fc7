// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import type { PoolFault, PoolWarning } from "../../model/storage/pool.ts";
import type { DatedReport } from "../../storage/drivers/lvm/group_reports.ts";

/** A pool of volumes as this host sees it. */
export interface VolumePoolView {
  readonly name: string;
  /** The world-wide name of its LUN. */
  readonly lun: string;
  /** The last one. Undefined if this host has not read the LUN yet. */
  readonly report?: DatedReport | undefined;
  /** Undefined if it is in order. */
  readonly fault?: PoolFault | undefined;
  readonly warnings?: readonly PoolWarning[];
}

/** What administrators do with pools of volumes, which are named by their names. */
export interface VolumePoolUseCases {
  /** It waits up to 1.5 s for the shared storage and the LUNs, and then tells the last that is known. */
  list(): Promise<readonly VolumePoolView[]>;
  /**
   * Makes a LUN a pool. It must be allowed and empty, or have the volume group of this pool. May be repeated.
   * @param path leads to the LUN on this host
   * @throws VirtxError denied; disk_in_use; duplicate; conflict; leases_unavailable
   */
  add(name: string, path: string, mode?: Mode): Promise<void>;
  /**
   * Makes the LUN of a pool without volumes an ordinary LUN again.
   * @param force leaves the LUN as it is, with its volumes. It need not be there
   * @throws VirtxError no_such_pool; conflict
   */
  forget(name: string, force: boolean, mode?: Mode): Promise<void>;
  /** Deletes a volume that no VM has. @throws VirtxError not_found; disk_in_use; lease_held */
  deleteVolume(pool: string, name: string, mode?: Mode): Promise<void>;
}
