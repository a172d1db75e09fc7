// SPDX-License-Identifier: GPL-2.0-or-later
import { isNoSpace, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../../model/paths.ts";
import { awaitedLater } from "../../../std/background.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { BackupPlace, BackupStore } from "../../../storage/backups/backup_store.ts";
import type { PoolRoom } from "../../../storage/pool_room.ts";
import type { RoomRequest } from "../../../storage/room_promises.ts";

/** How often the pool's free space is checked during a copy. */
const WATCH_MS = 2_000;
/** A copy ends once less than this share of its reservation is free. It began with a quarter to spare. */
const FLOOR_SHARE = 1 / 16;

export interface SpaceReservationsOptions {
  readonly store: Pick<BackupStore, "stagedMiB" | "writtenMiB">;
  readonly room: Pick<PoolRoom, "poolOf" | "promise" | "requireLeft" | "requireSpare">;
  readonly watchMs?: number;
}

interface Reservation {
  /** The size in MiB that the backup's files in the pool may reach. */
  readonly mib: number;
  readonly promise: AsyncDisposable;
}

/**
 * Keeps backups from filling a pool, which would pause its guests. Backups have their space promised. Guests
 * cannot be made to, so the free space is also watched. All errors are VirtxError no_space.
 */
export class SpaceReservations {
  readonly #o: SpaceReservationsOptions;
  /** By the VM, and then by the pool. */
  readonly #reserved = new Map<string, Map<string, Reservation>>();

  constructor(options: SpaceReservationsOptions) {
    this.#o = options;
  }

  /** Requires space beside what other copies have yet to write. */
  async require(vm: string, mib: number, pool: string): Promise<void> {
    await this.#o.room.requireSpare(await this.#mountOf(pool), mib, keyOf(vm));
  }

  /** Requires space for a copy that is under way. */
  async requireLeft(mib: number, pool: string): Promise<void> {
    await this.#o.room.requireLeft(await this.#mountOf(pool), mib);
  }

  /** Promises space to work other than the backup of a VM, until the result is disposed. */
  async promise(pool: string, request: RoomRequest): Promise<AsyncDisposable> {
    return await this.#o.room.promise(await this.#mountOf(pool), request);
  }

  /**
   * Requires the space that a backup has yet to write, and holds it until {@link release}.
   * @param pool another one than the backup's own for its stages
   */
  async reserve(place: BackupPlace, mib: number, pool: string = place.pool): Promise<void> {
    const { store } = this.#o;
    const sizeMiB = (): Promise<number> =>
      pool === place.pool ? store.writtenMiB(place) : store.stagedMiB(place.vm, pool);
    const before = await sizeMiB();
    const writtenMiB = async (): Promise<number> => await sizeMiB() - before;
    const promise = await this.promise(pool, { key: keyOf(place.vm), mib, writtenMiB });
    const pools = this.#reserved.get(place.vm) ?? new Map<string, Reservation>();
    this.#reserved.set(place.vm, pools.set(pool, { mib: before + mib, promise }));
  }

  async release(vm: string): Promise<void> {
    const reservations = this.#reserved.get(vm)?.values() ?? [];
    this.#reserved.delete(vm);
    for (const { promise } of reservations) await promise[Symbol.asyncDispose]();
  }

  #mountOf(pool: string): Promise<string> {
    return this.#o.room.poolOf(`${pool === SHARED_ROOT ? IMAGES_ROOT : pool}/backup`);
  }

  /**
   * Runs the copy of a backup, and aborts it before its pool is full.
   * @param watchOthers throws no_space if another pool is too full for it to go on
   */
  async watching<T>(
    { vm, pool }: BackupPlace,
    copy: (signal: AbortSignal) => Promise<T>,
    signal: AbortSignal,
    watchOthers?: () => Promise<void>,
  ): Promise<T> {
    const { watchMs = WATCH_MS } = this.#o;
    const full = new AbortController();
    const stop = alsoAbortedBy(signal, full.signal);
    const copied = awaitedLater(copy(stop));
    while (!stop.aborted && !await settlesWithin(watchMs, copied)) {
      const floor = Math.ceil(FLOOR_SHARE * (this.#reserved.get(vm)?.get(pool)?.mib ?? 0));
      // The copy itself notices a pool that fails in another way.
      const isFull = await this.requireLeft(floor, pool).then(() => false, isNoSpace);
      if (isFull) full.abort(new VirtxError("no_space", msg`pool ${pool} is almost full`));
      await watchOthers?.().catch((error) => isNoSpace(error) && full.abort(error));
    }
    return await copied.catch((error) => Promise.reject(stop.aborted ? stop.reason : error));
  }
}

function keyOf(vm: string): string {
  return `backup of ${vm}`;
}
