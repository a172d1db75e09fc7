// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets a restore copy damaged disks. qemu-img cannot be trusted with their files, so what is left of each is
 * first written to a raw image.
 */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { isAllZero, joinedRanges, type Range, splitRange } from "../../model/storage/disk_ranges.ts";
import type { MeasuredContent } from "../content.ts";
import { toMiB } from "../image.ts";
import type { PoolRoom } from "../pool_room.ts";
import { SECTOR_BYTES } from "../qcow2_reader.ts";
import { WORK, type WorkDirectories } from "../work_directories.ts";
import type { BackupStoreOptions } from "./catalog.ts";
import type { BackupChains } from "./chains.ts";
import type { BackupContents } from "./contents.ts";
import { isConflict } from "./damage.ts";
import type { BackupHolds } from "./holds.ts";
import { type BackupFile, directoryOf, type StoredBackup } from "./layout.ts";
import { salvagedBytes, salvagedExtents } from "./salvage.ts";

const CHUNK_BYTES = 8 << 20;

export interface SalvageTools {
  readonly room: Pick<PoolRoom, "poolOf" | "promise">;
  readonly workDirectories: Pick<WorkDirectories, "open">;
}

interface Options extends BackupStoreOptions, SalvageTools {
  readonly chains: BackupChains;
  readonly contents: BackupContents;
  readonly holds: BackupHolds;
}

/** Damaged disks can be copied until it is disposed. */
export interface Salvage extends AsyncDisposable {
  /** The ranges that have become zeros, by the path of their disk. */
  readonly lost: ReadonlyMap<string, readonly Range[]>;
}

interface Remains extends Pick<MeasuredContent, "bytes" | "physicalMiB"> {
  readonly chain: readonly BackupFile[];
}

export class SalvagedDisks {
  readonly #o: Options;
  /** By the directory of the backup, and the path of the disk. */
  readonly #images = new Map<string, Map<string, MeasuredContent>>();

  constructor(options: Options) {
    this.#o = options;
  }

  /** BackupContents.content, also of a damaged disk. Outside a {@link Salvage}, that can only be measured. */
  async content(backup: StoredBackup, path: string): Promise<MeasuredContent> {
    try {
      return this.#images.get(directoryOf(backup))?.get(path) ?? await this.#o.contents.content(backup, path);
    } catch (error) {
      if (!isConflict(error)) throw error;
      const { chain, ...size } = await this.#remainsOf(backup, path);
      return { ...size, file: chain[0]?.file ?? "", format: "qcow2", hold: () => Promise.reject(error) };
    }
  }

  /**
   * Verifies some disks of a backup, and reads what is left of the damaged ones.
   * @throws VirtxError conflict: a base is gone, or another restore does the same; no_space
   */
  async begin(backup: StoredBackup, paths: readonly string[], signal: AbortSignal): Promise<Salvage> {
    const { holds, room, workDirectories } = this.#o;
    const key = directoryOf(backup);
    if (this.#images.has(key)) throw new VirtxError("conflict", msg`another restore is salvaging it`);
    await using held = new AsyncDisposableStack();
    const images = new Map<string, MeasuredContent>();
    this.#images.set(key, images);
    held.defer(() => void this.#images.delete(key));
    held.use(await holds.hold(backup));
    const lost = new Map<string, readonly Range[]>();
    for (const path of paths) {
      if (await this.#isIntact(backup, path, signal)) continue;
      const remains = await this.#remainsOf(backup, path);
      const bench = held.use(await workDirectories.open());
      const file = await bench.file("salvaged.raw");
      const request = { key: file, mib: remains.physicalMiB, writtenMiB: () => bench.writtenMiB(file) };
      await using _room = await room.promise(await room.poolOf(`${IMAGES_ROOT}/${WORK}`), request);
      lost.set(path, await this.#write(remains, file, signal));
      images.set(path, { file, format: "raw", bytes: remains.bytes, physicalMiB: remains.physicalMiB });
    }
    return Object.assign(held.move(), { lost });
  }

  async #isIntact(backup: StoredBackup, path: string, signal: AbortSignal): Promise<boolean> {
    try {
      await (await this.#o.contents.content(backup, path)).verify?.(signal);
      return true;
    } catch (error) {
      if (!isConflict(error)) throw error;
      return false;
    }
  }

  /** The sizes come from the manifests, since the images' headers may be lost. */
  async #remainsOf(backup: StoredBackup, path: string): Promise<Remains> {
    const chain = await this.#o.chains.remains(backup, path);
    const bytes = backup.manifest.disks.find((disk) => disk.path === path)?.bytes ?? 0;
    let dataMiB = 0;
    for (const { backup: { manifest } } of chain) {
      const disk = manifest.disks.find((one) => one.path === path);
      dataMiB += disk?.dataMiB ?? disk?.physical ?? 0;
      path = disk?.parent?.path ?? path;
    }
    return { chain, bytes, physicalMiB: Math.min(toMiB(bytes), dataMiB) };
  }

  /** Fills an empty file, which stays sparse. Returns the ranges that are lost. */
  async #write({ chain, bytes }: Remains, file: string, signal: AbortSignal): Promise<readonly Range[]> {
    const { files } = this.#o.tree;
    await files.writeAt(file, bytes - SECTOR_BYTES, new Uint8Array(SECTOR_BYTES));
    const extents = await salvagedExtents(files, chain, { offset: 0, length: bytes });
    const lost = [...extents.damaged];
    for (const chunk of extents.items.values().flatMap((extent) => splitRange(extent, CHUNK_BYTES))) {
      if (signal.aborted) throw new VirtxError("cancelled", msg`it was cancelled`, { cause: signal.reason });
      const read = await salvagedBytes(files, chain, chunk);
      lost.push(...read.damaged);
      if (!isAllZero(read.bytes)) await files.writeAt(file, chunk.offset, read.bytes, true);
    }
    return joinedRanges(lost);
  }
}
