// SPDX-License-Identifier: GPL-2.0-or-later
import { HostIds } from "../lease/host_ids.ts";
import { Sanlock } from "../lease/sanlock.ts";
import { HOST_ID_MAX, type HostLease, missedAfterMs } from "../model/lease.ts";
import { isUnchanged } from "../lease/renewals.ts";
import { VirtxError } from "../model/error.ts";
import type { Tree } from "../posix/tree.ts";
import { LOCKSPACE_PATH } from "../setup/sanlock_daemon.ts";

/** The hosts' leases in a lockspace that this host is not in, as they were at one moment. */
export class OldLeases {
  private constructor(
    readonly tree: Tree,
    readonly seen: readonly HostLease[],
    /** How long a host that lives takes to renew, with time to spare. 0 if no host holds a lease. */
    readonly watchMs: number,
  ) {}

  /** @throws VirtxError storage; unavailable: sanlock is not installed */
  static async read(tree: Tree): Promise<OldLeases> {
    if (!await tree.files.lstat(LOCKSPACE_PATH)) return new OldLeases(tree, [], 0);
    const seen = (await hostLeases()).filter(({ stamp }) => stamp !== 0n);
    return new OldLeases(tree, seen, Math.max(0, ...seen.map(missedAfterMs)));
  }

  /** The hosts that have renewed their leases or joined since: their UUIDs, or else their ids. */
  async renewed(): Promise<readonly string[]> {
    if (!await this.tree.files.lstat(LOCKSPACE_PATH)) return [];
    const hosts = await new HostIds(this.tree).hosts();
    return (await hostLeases())
      .filter((now) =>
        now.stamp !== 0n && !this.seen.some((old) => old.id === now.id && isUnchanged(old, now))
      )
      .map(({ id }) => hosts.get(id) ?? String(id));
  }

  /** Frees all that these hosts hold. @throws VirtxError host_alive; storage */
  async revoke(): Promise<void> {
    for (const lease of this.seen) {
      if (await new Sanlock().revoke(LOCKSPACE_PATH, lease, "administrator")) continue;
      throw new VirtxError(
        "host_alive",
        `sanlock's host ${lease.id} has just renewed its lease; power it off`,
      );
    }
  }
}

function hostLeases(): Promise<readonly HostLease[]> {
  return new Sanlock().hostLeases(LOCKSPACE_PATH, 1, HOST_ID_MAX);
}
