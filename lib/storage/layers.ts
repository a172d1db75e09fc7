// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../model/api.gen.ts";
import { ignoring, isNoSpace, VirtxError } from "../model/error.ts";
import { mention, msg } from "../model/message.ts";
import { isOwnBitmap } from "../model/storage/bitmap_names.ts";
import { isHostFile } from "../model/storage/disk_ref.ts";
import { isImageFile } from "../model/storage/image.ts";
import { isSnapshotFile } from "../model/storage/snapshot.ts";
import { systemReason } from "../posix/errno.ts";
import { type Files, parentOf } from "../posix/files.ts";
import { PUNCH_STEP_BYTES } from "../posix/holes.ts";
import type { Tree } from "../posix/tree.ts";
import { allInOrder } from "../std/concurrently.ts";
import { contentOf, type MeasuredContent } from "./content.ts";
import { isDiskFull } from "./disk_full.ts";
import { inspectImage, toMiB } from "./image.ts";
import type { ImageDrafts } from "./image_drafts.ts";
import { findLayers } from "./layer_search.ts";
import { locateImage, nameBelowRoot, splitName } from "./location.ts";
import { bytesToAllocate } from "./merge_size.ts";
import type { PoolRoom } from "./pool_room.ts";
import type { Pools } from "./pools.ts";
import { Qcow2Reader } from "./qcow2_reader.ts";
import type { QemuImg } from "./qemu_img.ts";
import { PRIVATE_FILE } from "./work_directories.ts";
import { hasDataFile, hasInternalSnapshots, isVersion2, QCOW2_HEADER_BYTES } from "./formats/qcow2.ts";
import { BitmapReader, readBitmaps, type StoredBitmap } from "./formats/qcow2_bitmaps.ts";
import type { ExactCopy } from "./drivers/driver.ts";

/** What a full qcow2 image takes beside its data, with room for bitmaps. */
const TABLES_SHARE = 1 / 4_096;
const HEADERS_BYTES = 4 << 20;

const SECTOR_BYTES = 512;
/** How much of a disk one list of changes covers. */
const CHANGES_WINDOW_BYTES = 2 ** 30;

/** The largest that the file of a qcow2 image gets, in MiB. */
export function fullImageMiB(diskBytes: number): number {
  return toMiB(fullImageBytes(diskBytes));
}

function fullImageBytes(diskBytes: number): number {
  return diskBytes + Math.ceil(diskBytes * TABLES_SHARE) + HEADERS_BYTES;
}

/** Lists the changed parts of a disk, window by window. Within a window they may overlap. */
export type RecordedChanges = () => AsyncGenerator<readonly Extent[]>;

/** Dependencies of {@link Layers}. */
export interface LayersOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "requireRight" | "requireMounted" | "copiesItself">;
  readonly room: Pick<PoolRoom, "poolOf" | "promise" | "requireSpare">;
  readonly qemuImg: QemuImg;
  readonly drafts: ImageDrafts;
}

/** See {@link Layers.prepare}. */
export interface PreparedLayer {
  /** The image of a linked clone. */
  readonly image: string | undefined;
  /** Creates the layer, on stable storage. */
  readonly create: () => Promise<void>;
}

/**
 * The files of snapshots. A chain is a list of paths from a layer down to the disk's own file. The caller
 * says what it is: the backing files that headers name are only written for other tools, and never opened.
 * The errors only give the reason.
 */
export class Layers {
  readonly #o: LayersOptions;

  constructor(options: LayersOptions) {
    this.#o = options;
  }

  /** Checks and measures a chain, with the image that its last file is linked to. */
  async content(chain: readonly string[]): Promise<MeasuredContent> {
    return (await this.#inspect(chain)).content;
  }

  async #inspect(chain: readonly string[]): Promise<{ content: MeasuredContent; image: string | undefined }> {
    let image: string | undefined;
    const parts = await allInOrder(chain.map(async (path, index): Promise<MeasuredContent[]> => {
      const [{ format }, file] = [locateImage(path), await this.#at(path)];
      // The last one must be complete, whatever its name: other tools may have cut the chain short.
      const isLayer = index < chain.length - 1;
      const facts = await inspectImage(this.#files, file, format, isLayer ? () => true : isImageFile);
      const part = { file, format, bytes: facts.bytes, physicalMiB: facts.physicalMiB };
      if (isLayer || !facts.base) return [part];
      image = facts.base;
      return [part, await contentOf(this.#files, await this.#at(image), "qcow2")];
    })).then((found) => found.flat());
    const [top, ...bases] = parts;
    if (top === undefined) throw new VirtxError("internal", "a chain has no file");
    const physicalMiB = Math.min(toMiB(top.bytes), parts.reduce((sum, part) => sum + part.physicalMiB, 0));
    return { content: bases.length === 0 ? top : { ...top, bases, physicalMiB }, image };
  }

  /** Prepares an empty layer over a chain. It writes nothing to the storage. */
  async prepare(path: string, chain: readonly string[], subclusters: boolean): Promise<PreparedLayer> {
    const { tree, drafts, qemuImg } = this.#o;
    const { content: { bytes }, image } = await this.#inspect(chain);
    const write = (file: string): Promise<void> =>
      qemuImg.createOverlay(file, chain[0] ?? "", bytes, subclusters);
    const draft = await drafts.make({ path: tree.at(nameBelowRoot(path)), sizeMiB: toMiB(bytes) }, write);
    const create = async (): Promise<void> => {
      if (draft === undefined) return await this.fill(path, write);
      const file = await this.#own(path);
      await this.#files.create(file, PRIVATE_FILE, draft).catch((cause) => {
        throw isDiskFull(cause) ? new VirtxError("no_space", systemReason(cause), { cause }) : cause;
      });
      await this.#files.syncDirectory(parentOf(file));
    };
    return { image, create };
  }

  /** Creates a file of a snapshot, whose name must be free. It is on stable storage when this resolves. */
  async fill(path: string, write: (file: string) => Promise<void>): Promise<void> {
    const file = await this.#own(path);
    await this.#files.create(file, PRIVATE_FILE);
    await write(file);
    await this.#files.sync(file);
    await this.#files.syncDirectory(parentOf(file));
  }

  /** Whether nothing has been written to a layer. */
  async isEmpty(path: string): Promise<boolean> {
    return (await Qcow2Reader.open(this.#files, await this.#own(path))).isEmpty;
  }

  /** The real path of a file of a snapshot, or undefined if it does not exist. */
  async find(path: string): Promise<string | undefined> {
    const file = await this.#own(path);
    return (await this.#files.lstat(file))?.isFile ? file : undefined;
  }

  /** See {@link findLayers}. */
  over(disk: string, isKnown?: (id: string) => boolean): Promise<readonly string[]> {
    return findLayers(this.#o.tree, disk, isKnown);
  }

  /** The space that a file takes. 0 if it does not exist. */
  async physicalMiB(path: string): Promise<number> {
    return toMiB(512 * ((await this.#files.lstat(await this.#at(path)))?.blocks ?? 0));
  }

  /** The length of a file in bytes. 0 unless it is a regular file. */
  async length(path: string): Promise<number> {
    const facts = await this.#files.lstat(await this.#at(path));
    return facts?.isFile ? facts.size : 0;
  }

  /** Bytes of a file as they are stored. */
  async read(path: string, offset: number, bytes: number): Promise<Uint8Array<ArrayBuffer>> {
    return await this.#files.readStart(await this.#at(path), bytes, offset);
  }

  /** The parts of a file that are not holes. */
  async *extents(path: string): AsyncGenerator<{ readonly offset: number; readonly length: number }> {
    const file = await this.#at(path);
    for (let from = 0;;) {
      const extents = await this.#files.dataExtents(file, from);
      const last = extents.at(-1);
      if (last === undefined) return;
      yield* extents;
      from = last.offset + last.length;
    }
  }

  /** See PoolRoom.requireSpare. @throws no_space */
  async requireRoom(beside: string, neededMiB: number): Promise<void> {
    const { room } = this.#o;
    await room.requireSpare(await room.poolOf(beside), neededMiB);
  }

  /** Promises the room by which a file is about to grow. It need not exist yet. @throws no_space */
  async promiseRoom(path: string, mib: number): Promise<AsyncDisposable> {
    const { room } = this.#o;
    const before = await this.physicalMiB(path);
    const writtenMiB = async (): Promise<number> => await this.physicalMiB(path) - before;
    return await room.promise(await room.poolOf(path), { key: path, mib: Math.max(0, mib), writtenMiB });
  }

  /** Promises the room that {@link merge} may take, also if a guest does it. */
  async promiseRoomToMerge([layer = "", ...bases]: readonly string[]): Promise<AsyncDisposable> {
    const [parent = ""] = bases;
    const [{ bytes }, parentMiB, layerMiB] = await allInOrder([
      this.content([layer, ...bases]),
      this.physicalMiB(parent),
      this.physicalMiB(layer),
    ]);
    return await this.promiseRoom(parent, Math.min(layerMiB, toMiB(bytes) - parentMiB));
  }

  /**
   * The same for a layer whose room is reserved, so that its size says little. If that size does not fit,
   * only the clusters count that its parent lacks. The merge of rewritten data then needs no room at all.
   */
  async promiseRoomToMergeReserved(chain: readonly string[]): Promise<AsyncDisposable> {
    try {
      return await this.promiseRoomToMerge(chain);
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      const { file, bases: [parent] = [] } = await this.content(chain);
      const bytes = parent && await bytesToAllocate(this.#files, file, parent).catch(ignoring("invalid"));
      if (bytes === undefined) throw error;
      return await this.promiseRoom(chain[1] ?? "", toMiB(bytes));
    }
  }

  /**
   * Allocates the start of a layer, which a guest may have open. It never shrinks, and its data stays.
   * @returns false if its file system does not do that
   */
  async reserve(path: string, mib: number): Promise<boolean> {
    const file = await this.find(path);
    return file !== undefined && await this.#files.reserve(file, mib * 2 ** 20);
  }

  /** Writes the first layer of a chain into the second. The first reads the same at every moment. */
  async merge(chain: readonly string[], signal?: AbortSignal): Promise<void> {
    // Only the first layer's data is copied.
    const [whole, physicalMiB] = await allInOrder([this.content(chain), this.physicalMiB(chain[0] ?? "")]);
    const content = { ...whole, physicalMiB };
    await this.#o.qemuImg.commit(content, signal);
    const [layer = "", parent = ""] = chain;
    const file = await this.#at(parent);
    const takesBitmaps = parent.endsWith(".qcow2") &&
      !isVersion2(await this.read(parent, 0, QCOW2_HEADER_BYTES));
    const own = takesBitmaps ? await this.bitmaps(layer) : [];
    // Those that the parent has too have recorded the commit.
    const shared = own.length > 0 ? (await this.bitmaps(parent)).map(({ name }) => name) : [];
    for (const { name, isInUse, isEnabled } of own) {
      if (isEnabled && !isInUse && !shared.includes(name)) {
        await this.#o.qemuImg.copyBitmap(content.file, file, name);
      }
    }
    await this.#files.sync(file);
  }

  /**
   * virtxd's dirty bitmaps in a file. QEMU only stores them when it stops writing to it.
   * @param path outside the pools, only a file that its VM reads as qcow2
   */
  async bitmaps(path: string): Promise<readonly StoredBitmap[]> {
    if (!path.endsWith(".qcow2") && !isHostFile(path)) return [];
    const stored = await readBitmaps(this.#files, await this.#withBitmaps(path));
    return stored.filter(({ name }) => isOwnBitmap(name));
  }

  /** The first of these qcow2 files that has internal snapshots. QEMU applies none once it has a bitmap. */
  async firstWithInternalSnapshots(paths: readonly string[]): Promise<string | undefined> {
    for (const path of paths) {
      if (hasInternalSnapshots(await this.read(path, 0, QCOW2_HEADER_BYTES))) return path;
    }
    return undefined;
  }

  /**
   * What a bitmap has recorded until now in these files, which no guest has open. They may differ in size.
   * Undefined unless each has its unbroken part.
   */
  async changes(paths: readonly string[], name: string): Promise<RecordedChanges | undefined> {
    const parts: BitmapReader[] = [];
    for (const path of paths) {
      const part = await BitmapReader.open(this.#files, await this.#at(path), name).catch(
        ignoring("invalid"),
      );
      if (part === undefined) return undefined;
      parts.push(part);
    }
    const bytes = Math.max(...parts.map((part) => part.bytes));
    return async function* () {
      for (let start = 0; start < bytes; start += CHANGES_WINDOW_BYTES) {
        yield parts.flatMap((part) => part.marked(start, start + CHANGES_WINDOW_BYTES));
      }
    };
  }

  /** Has a file that no guest has open record its changes from now on. It is on stable storage afterwards. */
  async addBitmap(path: string, name: string): Promise<void> {
    await this.#changeBitmap(path, "add", name);
  }

  /**
   * The file keeps its time, since its data stays the same. Jobs, clones and replicas take a new time for a
   * write.
   */
  async #changeBitmap(path: string, action: "add" | "remove", name: string): Promise<void> {
    const file = await this.#withBitmaps(path);
    // qemu-img would open whatever file the header names.
    if (hasDataFile(await this.#files.readStart(file, QCOW2_HEADER_BYTES))) {
      throw new VirtxError("invalid", msg`"${mention.path(path)}" has an external data file`);
    }
    const before = await this.#files.lstat(file);
    await this.#o.qemuImg.bitmap(file, action, name);
    // Only its owner may do that where NFS squashes root.
    if (before) await this.#files.setModifiedAt(file, before.modifiedAt).catch(() => {});
  }

  /** Has a new, empty layer continue the unbroken bitmaps of its parent, as libvirt does in a guest. */
  async continueBitmaps([layer = "", parent = ""]: readonly string[]): Promise<void> {
    for (const { name, isEnabled, isInUse } of await this.bitmaps(parent)) {
      if (isEnabled && !isInUse) await this.#o.qemuImg.bitmap(await this.#own(layer), "add", name);
    }
  }

  /** Removes those of these bitmaps that a file has. No guest may have it open. */
  async removeBitmaps(path: string, names: readonly string[]): Promise<void> {
    for (const { name } of await this.bitmaps(path)) {
      if (names.includes(name)) await this.#changeBitmap(path, "remove", name);
    }
  }

  /**
   * Removes virtxd's bitmaps from the files of a disk that no guest has open. The top goes first, and a
   * failure ends the work, since the later part of a bitmap would look whole without its first.
   */
  async removeFromChain(chain: readonly string[], isUnwanted: (name: string) => boolean): Promise<void> {
    for (const path of chain) {
      for (const { name } of await this.bitmaps(path)) {
        if (isUnwanted(name)) await this.#changeBitmap(path, "remove", name);
      }
    }
  }

  /** QEMU does not enlarge a file whose bitmaps a crash has broken. No guest may have it open. */
  async removeBrokenBitmaps(path: string): Promise<void> {
    for (const { name, isInUse } of await this.bitmaps(path)) {
      if (isInUse) await this.#changeBitmap(path, "remove", name);
    }
  }

  /** @param path the real path of a new, empty file */
  async copy(
    { from, base, isEmpty, growToMiB }: ExactCopy,
    path: string,
    signal?: AbortSignal,
  ): Promise<void> {
    const { qemuImg, pools } = this.#o;
    const file = await this.#at(from);
    const layer = base === undefined ? undefined : await inspectImage(this.#files, file, "qcow2", () => true);
    if (layer && isEmpty) return await qemuImg.createOverlay(path, base, layer.bytes);
    const content = await contentOf(this.#files, file, "raw");
    const sizeMiB = SECTOR_BYTES * Math.ceil(content.bytes / SECTOR_BYTES) / 2 ** 20;
    await qemuImg.create({ path, format: "raw", sizeMiB, thick: false }, signal);
    await qemuImg.fill(content, {
      path,
      format: "raw",
      maxMiB: sizeMiB,
      isOffloaded: pools.copiesItself(file, path),
    }, signal);
    if (base !== undefined) await qemuImg.rebase(path, base);
    if (growToMiB) await qemuImg.grow({ path, format: "qcow2", sizeMiB: growToMiB, thick: false });
  }

  /** Enlarges the top layer of a chain that no guest has open. The others keep their sizes. */
  async grow(chain: readonly string[], sizeMiB: number): Promise<void> {
    const { file } = await this.content(chain);
    await this.removeBrokenBitmaps(chain[0] ?? "");
    await this.#o.qemuImg.grow({ path: file, format: "qcow2", sizeMiB, thick: false });
  }

  /**
   * Frees the space of zeros in a disk's own file or in a layer, and yields how many MiB each step has read.
   * Its lock keeps QEMU out, and ends with this process. A file that does not exist is left out.
   */
  async *sparsify(path: string): AsyncGenerator<number> {
    const file = await this.#at(path);
    if (!(await this.#files.lstat(file))?.isFile) return;
    const lock = await this.#lock(path, file);
    try {
      for (let at: number | undefined = 0; at !== undefined;) {
        at = await this.#files.punchZeros(file, lock, at);
        yield PUNCH_STEP_BYTES / 2 ** 20;
      }
    } finally {
      await this.#files.unlock(file, lock);
    }
  }

  /** Makes a disk without layers thick. qcow2 puts new clusters into the unused end of its file. */
  async allocate(path: string): Promise<void> {
    const { file, bytes, format } = await this.content([path]);
    const total = format === "qcow2" ? fullImageBytes(bytes) : bytes;
    await this.requireRoom(path, toMiB(total) - await this.physicalMiB(path));
    const lock = await this.#lock(path, file);
    try {
      await this.#files.allocate(file, lock, total);
    } finally {
      await this.#files.unlock(file, lock);
    }
  }

  async #lock(path: string, file: string): Promise<number> {
    const lock = await this.#files.lock(file);
    if (lock !== undefined) return lock;
    throw new VirtxError("disk_in_use", msg`a guest or another program has "${mention.path(path)}" open`);
  }

  /** Names another backing file in the header of a layer that no guest has open. */
  async rebase(path: string, base: string): Promise<void> {
    const file = await this.#own(path);
    await inspectImage(this.#files, file, "qcow2", () => true);
    await this.#o.qemuImg.rebase(file, base);
  }

  /** The same for an overlay of another tool, whose backing file may have any name. */
  async rebaseOverlay(path: string, base: string, format: "qcow2" | "raw"): Promise<void> {
    const file = await this.#at(path);
    await inspectImage(this.#files, file, "qcow2", () => true);
    await this.#o.qemuImg.rebase(file, base, format);
  }

  /** Deletes a file of a snapshot for good. May be repeated. */
  async remove(path: string): Promise<void> {
    const file = await this.#own(path);
    await this.#o.pools.requireMounted(path);
    await this.#files.unlink(file);
    await this.#files.syncDirectoryIfAny(parentOf(file));
  }

  async #own(path: string): Promise<string> {
    if (!isSnapshotFile(path)) throw new VirtxError("internal", `"${path}" is not a file of a snapshot`);
    return await this.#at(path);
  }

  /** The backup of a running guest also gives bitmaps to its files outside the pools. */
  async #withBitmaps(path: string): Promise<string> {
    return isHostFile(path) ? await this.#files.realPath(path) ?? path : await this.#at(path);
  }

  async #at(path: string): Promise<string> {
    const { tree, pools } = this.#o;
    const name = nameBelowRoot(path);
    await pools.requireRight(path);
    await tree.missing(splitName(name).directory); // it refuses symbolic links
    return tree.at(name);
  }

  get #files(): Files {
    return this.#o.tree.files;
  }
}
