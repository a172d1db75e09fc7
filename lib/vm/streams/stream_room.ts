// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import { mention, msg } from "../../model/message.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { DiskStream } from "../../model/disk_stream.ts";
import { ceilSize, floorSize } from "../../model/sizes.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { mountPointOf } from "../../storage/pool_room.ts";

/** With less room than this, a copy could get through the reserve between two polls. */
const TIGHT_MIB = 16_384;
/** Such a copy is slowed down, so that it needs at least this many seconds to reach the reserve. */
const BRAKING_S = 4;
/** How often a tight pool's promises are read. */
const REVIEW_MS = 5_000;
/** A paused copy goes on once this share of the reserve is free above it, so that it does not flap. */
const RESUME_SHARE = 1 / 4;
/** The guest's writes add to a disk's final size. Measuring that takes at most this share of the time. */
const MEASURE_MS = 60_000;
const MEASURE_SHARE = 1 / 100;

/** Dependencies of {@link StreamRoom}. */
export interface StreamRoomOptions {
  readonly storage: Pick<Storage, "layers" | "room" | "streamFiles" | "streamPins">;
  readonly health?: Health | undefined;
  readonly log: Logger;
}

interface Promised {
  readonly pool: string;
  readonly completeMiB: number;
  /** When to measure again, on the monotonic clock. */
  readonly dueMs: number;
}

/** Keeps the room of a VM's streams promised, and keeps them out of their pools' reserves. */
export class StreamRoom {
  /** By stream ID. */
  readonly #promised = new Map<string, Promised>();
  #review = { pool: "", isOverbooked: false, atMs: -Infinity };
  #waitsFor: string | undefined;

  constructor(private readonly o: StreamRoomOptions, private readonly vm: string) {}

  /** For `OperationProgress`. Undefined unless the copy is paused. */
  get waitsFor(): string | undefined {
    return this.#waitsFor;
  }

  /** Pins a stream with the room that it needs, unless that was done lately. */
  async promise(stream: DiskStream): Promise<Promised> {
    const { room, streamFiles, streamPins } = this.o.storage;
    const began = performance.now();
    const known = this.#promised.get(stream.id);
    if (known && began < known.dueMs) return known;
    const completeMiB = await (await streamFiles()).completeMiB(stream);
    const dueMs = began + Math.max(MEASURE_MS, (performance.now() - began) / MEASURE_SHARE);
    if (completeMiB !== known?.completeMiB) await streamPins.add(this.vm, stream, completeMiB);
    const promised = { pool: await room.poolOf(stream.path), completeMiB, dueMs };
    this.#promised.set(stream.id, promised);
    return promised;
  }

  /** How much a stream may write before it has to pause, in MiB. With 0 it is paused, which is reported. */
  async allowedMiB(stream: DiskStream): Promise<number> {
    const { room, layers } = this.o.storage;
    const { pool, completeMiB } = await this.promise(stream);
    const { mib, reserveMiB } = await room.aboveReserve(pool);
    if (mib >= Math.max(1, this.#waitsFor ? RESUME_SHARE * reserveMiB : 0)) {
      return this.#allow(Math.floor(mib));
    }
    const remainingMiB = completeMiB - await layers.physicalMiB(stream.path);
    // What is left may be only holes.
    if (remainingMiB <= Math.max(0, mib)) return this.#allow(Infinity);
    const at = mountPointOf(pool);
    const reason = msg`the copy of "${mention.path(stream.path)}" is paused: it still needs ${
      ceilSize(remainingMiB)
    }, and the
        last ${floorSize(reserveMiB)} of ${mention.pool(at)} are reserved for running guests`;
    if (!this.#waitsFor) {
      this.o.log.warn("a disk copy is paused at its pool's reserve", { vm: this.vm, reason: String(reason) });
    }
    this.#waitsFor = `${ceilSize(Math.ceil(remainingMiB - mib))} more room in ${at}, or the move of the disk`;
    this.o.health?.report(this.#cause, { code: "disk_copy_paused", subject: `vm:${this.vm}`, reason });
    return 0;
  }

  /** The limit for QEMU's job in MiB/s, with 0 for none. Undefined if the copy has to pause. */
  async speedMiB(stream: DiskStream): Promise<number | undefined> {
    const allowedMiB = await this.allowedMiB(stream);
    if (allowedMiB === 0) return undefined;
    if (allowedMiB >= TIGHT_MIB || !await this.#isOverbooked(stream)) return stream.bandwidth;
    // Powers of two keep the limit from changing at each poll.
    const braked = 2 ** Math.floor(Math.log2(Math.max(1, allowedMiB / BRAKING_S)));
    return Math.min(stream.bandwidth || Infinity, braked);
  }

  /** Withdraws the report of a pause, for a stream that has ended or left. */
  endPause(): void {
    this.#allow(0);
  }

  #allow(mib: number): number {
    if (this.#waitsFor) this.o.health?.clear(this.#cause);
    this.#waitsFor = undefined;
    return mib;
  }

  async #isOverbooked(stream: DiskStream): Promise<boolean> {
    const { pool } = await this.promise(stream);
    const atMs = performance.now();
    if (this.#review.pool !== pool || atMs - this.#review.atMs >= REVIEW_MS) {
      this.#review = { pool, atMs, isOverbooked: await this.o.storage.room.isOverbooked(pool) };
    }
    return this.#review.isOverbooked;
  }

  get #cause(): string {
    return `stream room ${this.vm}`;
  }
}
