// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { ceilSize } from "../../../model/sizes.ts";
import { awaitedLater } from "../../../std/background.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { BackupPlace, BackupStore } from "../../../storage/backups/backup_store.ts";

/** How often the pool's free space is checked during a copy. */
const WATCH_MS = 2_000;
/** A copy ends once less than this share of its reservation is free. It began with a quarter to spare. */
const FLOOR_SHARE = 1 / 16;

export interface SpaceReservationsOptions {
  readonly store: Pick<BackupStore, "writtenMiB">;
  /** @throws VirtxError no_space */
  readonly requireFree: (mib: number, pool: string) => Promise<void>;
  readonly watchMs?: number;
}

/**
 * Keeps backups from filling a pool, which would pause its guests. The backups of this host reserve their
 * space. Guests and other hosts cannot be made to, so the free space is also watched.
 */
export class SpaceReservations {
  readonly #o: SpaceReservationsOptions;
  /** The size in MiB that each running backup may reach, by its VM. */
  readonly #reserved = new Map<string, { readonly place: BackupPlace; readonly mib: number }>();
  readonly #pools = new KeyedMutex();

  constructor(options: SpaceReservationsOptions) {
    this.#o = options;
  }

  /** Requires space beside what other VMs' backups have yet to write. @throws VirtxError no_space */
  async require(vm: string, mib: number, pool: string): Promise<void> {
    let pending = 0;
    for (const { place, mib } of this.#reserved.values()) {
      if (place.pool !== pool || place.vm === vm) continue;
      pending += Math.max(0, mib - await this.#o.store.writtenMiB(place));
    }
    await this.#o.requireFree(mib + pending, pool).catch((error) => {
      if (pending === 0 || !isNoSpace(error)) throw error;
      throw VirtxError.wrap(error, `other backups are about to write ${ceilSize(pending)} to ${pool}`);
    });
  }

  /** Requires the space that a backup has yet to write, and holds it until {@link release}. */
  async reserve(place: BackupPlace, mib: number): Promise<void> {
    await this.#pools.run(place.pool, async () => {
      await this.require(place.vm, mib, place.pool);
      this.#reserved.set(place.vm, { place, mib: mib + await this.#o.store.writtenMiB(place) });
    });
  }

  release(vm: string): void {
    this.#reserved.delete(vm);
  }

  /** Runs the copy of a backup, and aborts it before its pool is full. */
  async watching(
    { vm, pool }: BackupPlace,
    copy: (signal: AbortSignal) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { requireFree, watchMs = WATCH_MS } = this.#o;
    const full = new AbortController();
    const stop = alsoAbortedBy(signal, full.signal);
    const copied = awaitedLater(copy(stop));
    while (!stop.aborted && !await settlesWithin(watchMs, copied)) {
      const floor = Math.ceil(FLOOR_SHARE * (this.#reserved.get(vm)?.mib ?? 0));
      // The copy itself notices a pool that fails in another way.
      const isFull = await requireFree(floor, pool).then(() => false, isNoSpace);
      if (isFull) full.abort(new VirtxError("no_space", `pool ${pool} is almost full`));
    }
    await copied.catch((error) => Promise.reject(stop.aborted ? stop.reason : error));
  }
}

export function isNoSpace(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.code === "no_space";
}
