// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../model/api.gen.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { NetworkPool } from "../../model/network_pool.ts";
import type { MeasuredContent } from "./content.ts";
import type { FileMark } from "./file_mark.ts";

/** What a network pool does by itself, where virtxd would use files. Errors only give the reason. */
export interface NativeDisks {
  /** Tries a login that is not stored yet. Returns what identifies the storage. */
  probe(pool: NetworkPool, key: string): Promise<string>;
  report(pool: string): Promise<PoolReport>;
  /** May take long. */
  volumes(pool: string): Promise<readonly { readonly name: string; readonly bytes: number }[]>;
  /** How qemu-img reads a volume. */
  content(path: string): Promise<MeasuredContent>;
  /** Changes whenever a guest gets the volume, and when it is resized, rolled back or replaced. */
  stamp(path: string): Promise<string>;
  /** Frees the zeros of an unused volume. `onProgress` gets 0 to 1, and aborts the work by throwing. */
  sparsify(path: string, onProgress: (share: number) => void): Promise<void>;
  readonly trash: NativeTrash;
  readonly snapshots: NativeSnapshots;
  readonly fence: NativeFence;
  /** Only if the same storage can serve /vms. */
  readonly hosts?: NativeHosts;
}

export interface PoolReport {
  /** In MiB. Undefined if the storage does not tell. */
  readonly space: { readonly capacity: number; readonly free: number } | undefined;
  /** What the storage says is wrong with it. */
  readonly trouble: string | undefined;
  /** The storage itself has stopped all writes, for lack of room. */
  readonly isExhausted?: boolean;
}

/** A volume as it was when its deletion was decided. */
export interface MarkedVolume {
  readonly path: string;
  readonly mark: FileMark;
}

/** Each method may be repeated, and touches no other volume than the marked one. */
export interface NativeTrash {
  /** `named`: it is at its path. Undefined if it is gone. */
  find(volume: MarkedVolume): Promise<"trashed" | "named" | undefined>;
  /** @throws VirtxError disk_in_use */
  put(volume: MarkedVolume): Promise<void>;
  /** @returns false if it was at its path already */
  restore(volume: MarkedVolume): Promise<boolean>;
  /** Deletes it permanently, with its snapshots, if it is in the trash. */
  purge(volume: MarkedVolume): Promise<void>;
}

export interface NativeSnapshots {
  list(path: string): Promise<readonly string[]>;
  /** Also while a guest writes. */
  take(path: string, name: string): Promise<void>;
  /** May be repeated, also if the volume is gone. */
  delete(path: string, name: string): Promise<void>;
  /** Needs the fence. If it is interrupted, it must be repeated before the volume is used. */
  rollBack(path: string, name: string): Promise<void>;
  /** How qemu-img reads a snapshot. Its `physicalMiB` is only an upper bound. */
  content(path: string, name: string): Promise<MeasuredContent>;
  /** Yields in batches what was written or discarded between two snapshots. */
  changes(path: string, since: string, name: string): AsyncIterable<readonly Extent[]>;
}

/** Cuts former guests off from a volume. Ownership records and leases decide who may do that. */
export interface NativeFence {
  /**
   * Evicts all earlier guests of the VM, on any host. None of them can write after this.
   * @throws VirtxError disk_in_use: something else has the volume open, or an eviction would not last
   */
  seize(path: string, vm: string, mode?: Mode): Promise<void>;
  /** Records and returns the clients of the VM's guest here, so that they can be evicted while silent. */
  record(path: string, vm: string): Promise<readonly string[]>;
  /** Ends this host's records and their evictions, if `hasEnded` holds after they were read. */
  release(path: string, vm: string, hasEnded: () => Promise<boolean>): Promise<boolean>;
  /** The clients that the storage refuses. */
  evicted(pool: string): Promise<ReadonlySet<string>>;
}

/** Makes the storage a fence device for whole hosts. Only `mountClient` needs /vms to answer. */
export interface NativeHosts {
  /**
   * This host's client of /vms. @throws VirtxError conflict: /vms is not on the storage of that pool
   * @param attribute reads an extended attribute of /vms
   */
  mountClient(
    pool: string,
    attribute: (name: string) => Promise<string | undefined>,
    login: { readonly user: string; readonly password: string },
  ): Promise<string>;
  /** Hosts exchange short notes through the pool. */
  read(pool: string, name: string): Promise<string | undefined>;
  write(pool: string, name: string, text: string): Promise<void>;
  /** Whether any guest of these volumes answers the storage. Throws if the storage cannot tell. */
  ping(pool: string, volumes: readonly string[]): Promise<boolean>;
  /** A host's clients of a volume. None unless it has recorded a guest there. */
  clientsOf(path: string, host: string): Promise<readonly string[]>;
  evict(pool: string, clients: readonly string[]): Promise<void>;
}
