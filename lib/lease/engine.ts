// SPDX-License-Identifier: GPL-2.0-or-later
import type { DeathProof, HostLease, LeaseHost } from "../model/lease.ts";

/** A host in the lockspace as the engine knows it: by its id alone. */
export type EngineHost = Omit<LeaseHost, "uuid">;

/** Where a lease is: its key, and the absolute path of its file. */
export interface LeaseFile {
  readonly key: string;
  readonly path: string;
}

/** This host's place in the lockspace. */
export interface Place {
  readonly id: number;
  readonly phase: "joining" | "joined" | "leaving";
}

/**
 * What virtxd needs of the daemon that takes and renews leases. sanlock.ts is the only implementation.
 * All methods throw VirtxError `unavailable` if the daemon is away or silent, and `storage` if it cannot use
 * a file.
 */
export interface LeaseEngine {
  /** Whether the time of the watchdog can be configured. Before sanlock 3.9 it is always 60 s. */
  hasFireTimeout(): Promise<boolean>;
  /** Undefined if this host is not in the lockspace. */
  place(): Promise<Place | undefined>;
  /** Writes an empty lockspace into an existing file. */
  formatLockspace(path: string, ioTimeoutS: number): Promise<void>;
  /** Joins the lockspace. That takes twice `ioTimeoutS`, and after a crash of this host up to minutes. */
  join(path: string, id: number, ioTimeoutS: number): Promise<void>;
  /** The hosts that have not left, or with an id that host alone. Asks no storage. */
  hosts(id?: number): Promise<readonly EngineHost[]>;
  /**
   * How many seconds ago this host renewed its lease. Asks no storage.
   * @param unlessWithinS saves the work if even the renewal before the last is at most this old
   * @returns undefined in that case, and outside the lockspace
   */
  renewalAgeS(id: number, unlessWithinS: number): Promise<number | undefined>;
  /** The leases of the hosts with ids in this range, as the storage has them now. */
  hostLeases(lockspace: string, firstId: number, lastId: number): Promise<readonly HostLease[]>;
  /**
   * Ends the lease of a host, and with it all that the host holds. Returns false, and does nothing, if the
   * host has renewed it or joined again since it was `seen`.
   */
  revoke(lockspace: string, seen: HostLease, proof: DeathProof): Promise<boolean>;
  /** Writes a free lease into an existing file, whatever that held. */
  format(lease: LeaseFile): Promise<void>;
  /** Who has taken a lease and not released it, read past all caches. Undefined if nobody has. */
  owner(lease: LeaseFile): Promise<Pick<EngineHost, "id" | "generation"> | undefined>;
  /**
   * Takes all of these leases for this process, or none. If this host loses the storage while they are held,
   * the engine ends the process.
   * @param leases at most eight
   * @returns what releases them, or undefined if one is held
   */
  acquire(leases: readonly LeaseFile[]): Promise<AsyncDisposable | undefined>;
  /** How many leases a process of this host holds. Undefined if the engine does not know the process. */
  heldBy(pid: number): Promise<number | undefined>;
}
