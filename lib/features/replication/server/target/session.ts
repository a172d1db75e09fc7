// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import type * as z from "../../../../wire/zod.ts";
import { BATCH_BYTES } from "../../model/pieces.ts";
import { BLOCK_BYTES, type Range } from "../../../../model/storage/disk_ranges.ts";
import { type Frame, parseFrames } from "../../../../model/storage/disk_frames.ts";
import { hasOwnLayer, type ReplicaDisk } from "../../model/points.ts";
import type { Bases, Begin, Extents } from "../../schema/protocol.ts";
import { ImageIoError } from "../../../../storage/nbd/client.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import { requireOpenPool, type Site } from "../common/site.ts";
import { sha256 } from "../../../../std/sha256.ts";
import type { Manifest, ReplicaStore } from "./store.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** One answer covers a disk in such steps, until it has enough extents or steps. */
const WINDOW_BYTES = 1 << 30;
const WINDOWS_MAX = 256;
const EXTENTS_ENOUGH = 1_024;
/** The free space is checked whenever this much was written. */
const ROOM_STEP_MIB = 64;
const CLUSTER_BYTES = 65_536;
/** What one cluster of qcow2's tables maps. */
const TABLE_SPAN_BYTES = 512 << 20;

/**
 * The writes of one sender to the incoming disks of a replica. It only exists in memory: writes that were
 * not flushed may be lost with virtxd, so their sender has to begin anew. Needs the replica's lock.
 */
export class Session implements AsyncDisposable {
  readonly id: string = crypto.randomUUID();
  readonly #site: Site;
  readonly #store: ReplicaStore;
  readonly #images = new Map<string, OpenImage>();
  readonly #promises = new AsyncDisposableStack();
  #manifest: Manifest;
  #uncheckedBytes = Infinity;

  private constructor(site: Site, store: ReplicaStore, manifest: Manifest) {
    this.#site = site;
    this.#store = store;
    this.#manifest = manifest;
  }

  /** Goes on from what earlier sessions have written, or else from the latest point. */
  static async open(
    site: Site,
    store: ReplicaStore,
    wanted: z.DataOf<typeof Begin>["disks"],
    defaultPool: string,
  ): Promise<Session> {
    const manifest = await store.read();
    const existing = [...manifest.incoming ?? [], ...manifest.points.at(-1)?.disks ?? []];
    const incoming: ReplicaDisk[] = [];
    for (const { key, path, bytes, pool = defaultPool } of wanted) {
      const partial = manifest.incoming?.find((disk) => disk.key === key && disk.bytes === bytes);
      // A layer can be larger than its base, but a merge never shrinks that.
      const complete = manifest.points.at(-1)?.disks.find((disk) => disk.key === key && disk.bytes <= bytes);
      const known = await firstIntact(store, [partial, complete]);
      // A disk that the replica has already stays up to date, whatever its pool has become.
      if (!existing.some((disk) => disk.key === key && disk.pool === (known?.pool ?? pool))) {
        await requireOpenPool(site, known?.pool ?? pool);
      }
      incoming.push(
        known?.bytes === bytes
          ? { ...known, path }
          : await store.withLayer({ key, pool, files: [], ...known, path, bytes, basis: "" }),
      );
    }
    const session = new Session(site, store, { ...manifest, incoming });
    await using undo = new AsyncDisposableStack();
    undo.use(session);
    for (const [index, disk] of incoming.entries()) {
      // The sender reports the size of an increment once it has captured that.
      if (disk.files.length > 1 || !hasOwnLayer(session.manifest, disk)) continue;
      await session.#promiseRoom(disk.key, (wanted[index]?.usedMiB ?? 0) - await session.#layerMiB(disk.key));
    }
    undo.move();
    return session;
  }

  /** With the incoming disks as they are now. */
  get manifest(): Manifest {
    return this.#manifest;
  }

  /** The disks of the latest point that could not be built on, and are being copied anew. */
  get damaged(): readonly ReplicaDisk[] {
    const { points, incoming = [] } = this.#manifest;
    return incoming.filter(({ key, bytes, files }) =>
      points.at(-1)?.disks.some((old) => old.key === key && old.bytes <= bytes && old.files[0] !== files[0])
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#promises.disposeAsync();
    for (const image of this.#images.values()) await image[Symbol.asyncDispose]();
    this.#images.clear();
  }

  /** Makes a source that cannot verify the replica compare all disks instead, once. */
  async demandComparison(): Promise<void> {
    if (this.#manifest.wasCompared) return;
    this.#manifest = { ...this.#manifest, wasCompared: true };
    await this.#save((disk) => ({ ...disk, basis: "" }));
  }

  /** The blocks with data, from an offset up to `end`. */
  async extents(key: string, offset: number): Promise<z.DataOf<typeof Extents>> {
    const image = await this.#image(key);
    const items: Range[] = [];
    let end = Math.min(offset, image.bytes);
    for (let count = 0; count < WINDOWS_MAX && end < image.bytes && items.length < EXTENTS_ENOUGH; count++) {
      const length = Math.min(WINDOW_BYTES, image.bytes - end);
      items.push(...await this.#reading(key, image.data({ offset: end, length })));
      end += length;
    }
    return { items, end };
  }

  async digests(key: string, ranges: readonly Range[]): Promise<string[]> {
    const image = await this.#image(key);
    const total = ranges.reduce((sum, { length }) => sum + length, 0);
    if (total > BATCH_BYTES || ranges.some(({ offset, length }) => offset + length > image.bytes)) {
      throw new VirtxError("invalid", "the ranges do not fit the disk, or one request");
    }
    const buffer = new Uint8Array(BLOCK_BYTES);
    return await Array.fromAsync(ranges, async ({ offset, length }) => {
      await this.#reading(key, image.read(buffer.subarray(0, length), offset));
      return sha256(buffer.subarray(0, length));
    });
  }

  /** @param charge gets the most space that the frames can take, and throws to refuse them */
  async write(key: string, body: Uint8Array, charge: (bytes: number) => void): Promise<void> {
    const disk = this.#disk(key);
    const frames = parseFrames(body, disk.bytes);
    const bytes = spaceFor(frames);
    charge(bytes);
    this.#uncheckedBytes += bytes;
    if (this.#uncheckedBytes >= ROOM_STEP_MIB * 2 ** 20) {
      await this.#store.requirePool(disk.pool, ROOM_STEP_MIB, disk);
      this.#uncheckedBytes = 0;
    }
    if (!hasOwnLayer(this.#manifest, disk)) {
      await this.#images.get(key)?.[Symbol.asyncDispose]();
      this.#images.delete(key);
      const layered = await this.#store.withLayer(disk);
      await this.#save((one) => one.key === key ? layered : one);
    }
    const image = await this.#image(key);
    for (const frame of frames) await image.write(frame, frame.data);
  }

  /** Makes all writes durable, and only then records the checkpoints that the disks correspond to. */
  async record({ bases, differs, pendingMiB = {} }: z.DataOf<typeof Bases>): Promise<void> {
    if (differs) this.#suspectPoints();
    await this.#save(await this.#flushed(bases));
    for (const [key, mib] of Object.entries(pendingMiB)) await this.#promiseRoom(key, mib);
  }

  /** The same, but the caller records the disks as a point. */
  async finish(bases: Readonly<Record<string, string>>): Promise<readonly ReplicaDisk[]> {
    const disks = this.#manifest.incoming?.map(await this.#flushed(bases)) ?? [];
    await this[Symbol.asyncDispose]();
    return disks;
  }

  /** Promises the room by which a disk is about to grow, instead of what it was promised before. */
  async #promiseRoom(key: string, mib: number): Promise<void> {
    const before = await this.#layerMiB(key);
    const writtenMiB = async (): Promise<number> => await this.#layerMiB(key) - before;
    this.#promises.use(await this.#store.promiseEstimate(this.#disk(key), { mib, writtenMiB }));
  }

  /** The space that the layer for a disk's writes takes. It is only created by the first one. */
  async #layerMiB(key: string): Promise<number> {
    const disk = this.#disk(key);
    return hasOwnLayer(this.#manifest, disk) ? await this.#store.topMiB(disk) : 0;
  }

  async #flushed(bases: Readonly<Record<string, string>>): Promise<(disk: ReplicaDisk) => ReplicaDisk> {
    for (const disk of this.#manifest.incoming ?? []) {
      if (!hasOwnLayer(this.#manifest, disk)) continue;
      await this.#images.get(disk.key)?.flush();
      // What an earlier session has written, and this one has only compared, may still be in the page cache.
      await this.#store.sync(disk.pool, disk.files.at(-1) ?? "");
    }
    const given = new Map(Object.entries(bases));
    return (disk) => ({ ...disk, basis: given.get(disk.key) ?? disk.basis });
  }

  /** A point's file that cannot be read would fail every comparison from now on. */
  async #reading<T>(key: string, read: Promise<T>): Promise<T> {
    try {
      return await read;
    } catch (error) {
      const disk = this.#disk(key);
      const isFirstCopy = disk.files.length === 1 && hasOwnLayer(this.#manifest, disk);
      if (!(error instanceof ImageIoError) || isFirstCopy) throw error;
      const empty = await this.#store.withLayer({ ...disk, files: [], basis: "" });
      this.#suspectPoints();
      await this.#save((one) => one.key === key ? empty : one);
      const message = `the replica of ${
        quoteIfNeeded(disk.path)
      } cannot be read; the next cycle copies it anew`;
      throw new VirtxError("conflict", message, { cause: error });
    }
  }

  #suspectPoints(): void {
    const points = this.#manifest.points.map((point) => ({ ...point, isSuspect: true }));
    this.#manifest = { ...this.#manifest, points };
  }

  async #save(change: (disk: ReplicaDisk) => ReplicaDisk): Promise<void> {
    const incoming = this.#manifest.incoming?.map(change);
    this.#manifest = await this.#store.write({ ...this.#manifest, incoming });
  }

  async #image(key: string): Promise<OpenImage> {
    const known = this.#images.get(key);
    if (known) return known;
    const disk = this.#disk(key);
    const access = hasOwnLayer(this.#manifest, disk) ? "write" : "read";
    const image = await this.#site.images.open(await this.#store.content(disk), { access });
    this.#images.set(key, image);
    return image;
  }

  #disk(key: string): ReplicaDisk {
    const disk = this.#manifest.incoming?.find((one) => one.key === key);
    if (disk) return disk;
    throw new VirtxError("invalid", `the session has no disk ${key}`);
  }
}

/** A disk whose files were lost or damaged is copied anew. */
async function firstIntact(
  store: ReplicaStore,
  disks: readonly (ReplicaDisk | undefined)[],
): Promise<ReplicaDisk | undefined> {
  for (const disk of disks) {
    if (disk === undefined) continue;
    await store.requirePool(disk.pool);
    try {
      await store.content(disk);
      return disk;
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
    }
  }
}

/** The clusters that the frames touch, and the tables that map them. */
function spaceFor(frames: readonly Frame[]): number {
  const tables = new Set<number>();
  let clusters = 0;
  for (const { offset, length, data } of frames) {
    const end = offset + length;
    for (let table = Math.floor(offset / TABLE_SPAN_BYTES); table * TABLE_SPAN_BYTES < end; table++) {
      tables.add(table);
    }
    const isPartial = offset % CLUSTER_BYTES !== 0 || end % CLUSTER_BYTES !== 0;
    if (data) clusters += Math.ceil(end / CLUSTER_BYTES) - Math.floor(offset / CLUSTER_BYTES);
    else if (isPartial) clusters += 2;
  }
  return (clusters + tables.size) * CLUSTER_BYTES;
}
