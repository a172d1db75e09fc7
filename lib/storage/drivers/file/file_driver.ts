// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { DiskProvisioning } from "../../../model/enums.ts";
import { errorMessage, isInvalid, VirtxError } from "../../../model/error.ts";
import { CATALOGUE_ROOT, imagePart, isImageFile } from "../../../model/storage/image.ts";
import { inOva, isImportedCd } from "../../../model/storage/ova.ts";
import { isBelow, SEEDS_ROOT } from "../../../model/paths.ts";
import type { Disk } from "../../../model/vm.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { Tree } from "../../../posix/tree.ts";
import type { FaultHook } from "../../../std/fault.ts";
import type { ArrivingDisks } from "./arriving_disks.ts";
import { Creation } from "./creation.ts";
import { type MeasuredContent, rawMismatch } from "../../content.ts";
import type {
  CreatedDisk,
  DiskCreator,
  DiskFacts,
  DiskIdentity,
  DiskPool,
  DiskSizes,
  NewDisk,
  StorageDriver,
} from "../driver.ts";
import type { FileMark } from "../file_mark.ts";
import { Slice } from "../../formats/slice.ts";
import { inspectImage, measureImage, toMiB } from "../../image.ts";
import type { Draft, ImageDrafts } from "../../image_drafts.ts";
import { imageAt, type ImageFiles } from "../../image_files.ts";
import type { Layers } from "../../layers.ts";
import { type ImageFormat, locateDisk, locateImage, nameBelowRoot, splitName } from "../../location.ts";
import { describeFree, mountPointOf, type PoolRoom } from "../../pool_room.ts";
import type { Pools } from "../../pools.ts";
import type { NewImage, QemuImg } from "../../qemu_img.ts";
import type { Trash } from "../../trash.ts";
import type { Removal, RemovalOutcome } from "../../trash_removal.ts";
import { isSnapshotFile } from "../../../model/storage/snapshot.ts";
import { msg, safe } from "../../../model/message.ts";
import { ceilSize, formatSize } from "../../../model/sizes.ts";
import type { StreamPins } from "../../streams/stream_pins.ts";
import type { StreamFiles } from "../../streams/stream_files.ts";

/** The largest size whose MiB fit into an int32. */
const MAX_SIZE_MIB = 0x7fff_ffff;

/** Dependencies of {@link FileDriver}. */
export interface FileDriverOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pools;
  readonly room: PoolRoom;
  readonly qemuImg: QemuImg;
  readonly images: ImageFiles;
  readonly drafts: ImageDrafts;
  readonly trash: Trash;
  readonly layers: Pick<
    Layers,
    "bitmaps" | "removeBrokenBitmaps" | "content" | "copy" | "grow" | "allocate" | "physicalMiB"
  >;
  readonly arriving: Pick<ArrivingDisks, "isUnfinished">;
  readonly streamPins: Pick<StreamPins, "add" | "streamOf">;
  readonly streamFiles: () => Promise<Pick<StreamFiles, "skipZeros">>;
  readonly contentFor: (disk: NewDisk) => Promise<MeasuredContent | undefined>;
  readonly log: Logger;
  /** See {@link Creation}. */
  readonly fault: FaultHook;
}

/**
 * Image files below /vms/ds (on-disk-format.md). It never follows a symbolic link there, never overwrites a
 * file, and never lets the content of an image decide how it is read.
 */
export class FileDriver implements StorageDriver, DiskCreator {
  readonly creator: DiskCreator = this;
  readonly #o: FileDriverOptions;
  readonly #creation: Creation;

  constructor(options: FileDriverOptions) {
    this.#o = options;
    this.#creation = new Creation(options.tree, options.fault);
  }

  async inspect(path: string): Promise<DiskFacts> {
    const { name, directory, format } = locateImage(path);
    await this.#o.tree.missing(directory);
    const facts = await this.#inspectOwn(path, this.#o.tree.at(name), format);
    if (facts.dirty) this.#o.log.info("image is in use or was not closed properly", { path });
    return facts;
  }

  async measure(path: string): Promise<DiskSizes> {
    const { name, directory, format } = locateImage(path);
    await this.#o.tree.missing(directory);
    return await measureImage(this.#o.tree.files, this.#o.tree.at(name), format);
  }

  /** Identifies a file by its inode number and time of creation. Also works for cloud-init seeds. */
  async identify(path: string): Promise<DiskIdentity> {
    await this.#o.pools.requireRight(path);
    const { name, format } = isBelow(path, SEEDS_ROOT) ? seedAt(path) : locateImage(path);
    await this.#o.tree.missing(splitName(name).directory);
    const file = this.#o.tree.at(name);
    const { sizeMiB } = await this.#inspectOwn(path, file, format);
    const found = await this.#o.tree.files.identity(file);
    const born = found?.born;
    return {
      identity: found === undefined ? "" : `inode ${found.inode}`,
      ...(born !== undefined && { born: String(born) }),
      sizeMiB,
    };
  }

  async plan(disk: Disk, tag: string): Promise<CreatedDisk> {
    const { pools } = this.#o;
    // The size of an imported CD is only known once it is unpacked.
    if (!isImportedCd(disk) && !isSnapshotFile(disk.path)) newImage(disk);
    await pools.requireMounted(disk.path);
    await pools.requireOnePlace(disk.path);
    await pools.requireSharedLocks(disk.path);
    return await this.#creation.plan(disk.path, tag);
  }

  async draft(disk: NewDisk, signal?: AbortSignal): Promise<Draft | undefined> {
    const { tree, drafts, qemuImg } = this.#o;
    if ((disk.source ?? disk.image ?? disk.backup ?? disk.staged) !== undefined) return undefined;
    const image = newImage(disk);
    if (image.format !== "qcow2" || image.thick) return undefined;
    return await drafts.make(
      { ...image, path: tree.at(nameBelowRoot(disk.path)) },
      (path) => qemuImg.create({ ...image, path }, signal),
    );
  }

  async create(created: CreatedDisk, disk: NewDisk, signal?: AbortSignal): Promise<void> {
    const { pools, room, qemuImg, contentFor } = this.#o;
    const { fileCopy, streamed } = disk;
    if (fileCopy) {
      await pools.requireMounted(disk.path);
      await this.#creation.create(created, async (path) => {
        if (!disk.isMirror) await this.#o.layers.copy(fileCopy, path, signal); // see Mirrors.begin
      });
      if (streamed) await this.#o.streamPins.add(streamed.vm, streamed.stream, disk.staged?.physicalMiB ?? 0);
      return;
    }
    const isImported = inOva(disk.source ?? "") !== undefined && disk.backup === undefined;
    if (isImported && !disk.staged) throw new VirtxError("internal", "its source has not been verified");
    const content = await contentFor(disk);
    if (content !== undefined && toMiB(content.bytes) > disk.size) {
      throw new VirtxError("conflict", msg`what it is copied from has grown meanwhile; try again`);
    }
    // A partition table has a part at the very end of its disk.
    const isAsLarge = content !== undefined && toMiB(content.bytes) === disk.size;
    const image = { ...newImage(disk), ...isAsLarge && { sizeMiB: content.bytes / 2 ** 20 } };
    await pools.requireMounted(disk.path);
    // A disk in an archive may be compressed, so nobody knows how much space it needs.
    const isBounded = isImported && image.format === "qcow2" && !image.thick;
    const maxMiB = Math.min(
      disk.size,
      isBounded ? await room.spareMiB(await room.poolOf(disk.path), disk.path) : Infinity,
    );
    const fill = async (path: string) => {
      // It has no subclusters, because of the defect `qemu_copy_on_read_subclusters`.
      if (streamed) {
        await qemuImg.createOverlay(path, streamed.stream.base, image.sizeMiB * 2 ** 20, false);
        return await (await this.#o.streamFiles()).skipZeros(
          streamed.stream,
          path,
          content?.bytes ?? 0,
          signal,
        );
      }
      if (disk.linked) {
        const { name, file } = imagePart(disk.image ?? "");
        return await qemuImg.createOverlay(
          path,
          `${CATALOGUE_ROOT}/${name}/${file}`,
          image.sizeMiB * 2 ** 20,
        );
      }
      await qemuImg.create({ ...image, path }, signal);
      if (content === undefined || disk.isMirror) return;
      // A thick disk must not share its blocks.
      const isOffloaded = !image.thick && !disk.staged && pools.copiesItself(content.file, path);
      await qemuImg.fill(content, { ...image, path, maxMiB, isOffloaded }, signal);
    };
    await this.#creation.create(created, disk.draft ?? fill);
    if (streamed === undefined) return;
    const completeMiB = await this.writtenMiB(created) + (content?.physicalMiB ?? 0);
    await this.#o.streamPins.add(streamed.vm, streamed.stream, completeMiB);
    await contentFor(disk); // it may have been deleted before it was pinned
  }

  async writtenMiB(created: CreatedDisk): Promise<number> {
    return await this.#creation.writtenMiB(created);
  }

  async commit(created: CreatedDisk): Promise<void> {
    await this.#o.pools.requireMounted(created.path);
    await this.#creation.commit(created);
  }

  async undo(created: CreatedDisk): Promise<void> {
    await this.#o.pools.requireMounted(created.path);
    await this.#creation.undo(created);
  }

  async mark(path: string): Promise<FileMark | undefined> {
    const mark = await this.#o.trash.mark(path);
    await this.#o.pools.requireMounted(path);
    return mark;
  }

  async poolOf(path: string): Promise<DiskPool> {
    const { room } = this.#o, pool = await room.poolOf(path);
    return {
      path: mountPointOf(pool),
      freeMiB: () => room.freeMiB(pool),
      trashHint: () => room.trashHint(pool),
    };
  }

  /** A thick disk takes its new blocks at once. */
  async resize({ path, size, prov, layers: overlays = [] }: NewDisk, { isDryRun }: Mode): Promise<void> {
    const { layers, room, qemuImg } = this.#o, thick = prov === DiskProvisioning.thick;
    if (overlays.length > 0) return isDryRun ? undefined : await layers.grow([...overlays, path], size);
    if (isDryRun && !thick) return;
    const { file, bytes, physicalMiB } = await layers.content([path]);
    const needed = size - toMiB(bytes);
    if (thick) {
      const pool = await room.poolOf(path);
      const promised = await room.promises.promisedMiB(mountPointOf(pool));
      const free = await room.freeMiB(pool) ?? Infinity;
      if (needed > Math.max(0, free - promised)) {
        throw new VirtxError(
          "no_space",
          msg`it needs ${ceilSize(needed)}, but ${safe(describeFree(free, promised))}`,
        );
      }
    }
    if (isDryRun) return;
    await layers.removeBrokenBitmaps(path);
    // QEMU would preallocate the freed clusters at the end of the file with their old content, which no
    // bitmap marks. Such a file gets its space below.
    const preallocates = thick && (await layers.bitmaps(path)).length === 0;
    const image = { path: file, format: locateImage(path).format, sizeMiB: size, thick: preallocates };
    // QEMU does not expect the reserve of Layers.allocate: it refuses, or uses that up for the new blocks.
    await qemuImg.grow(image).catch((error) => {
      if (!errorMessage(error).includes("preallocation for shrinking files")) throw error;
      return qemuImg.grow({ ...image, thick: false });
    });
    if (!thick || physicalMiB < toMiB(bytes) || await layers.physicalMiB(path) >= size) return;
    await layers.allocate(path).catch(unlessDefect(this.#o.log, "cannot reserve a disk's space", { path }));
  }

  /**
   * Checks the content of a disk that has passed {@link inspect}, and that a VM is about to get. A raw file
   * only causes a warning, since a guest may write anything to it.
   * @throws VirtxError invalid: it is a truncated qcow2 image
   */
  async checkContent(path: string): Promise<string | undefined> {
    const location = locateDisk(path);
    if (location.kind !== "file") return undefined;
    const { tree, tree: { files } } = this.#o, { name, format } = location, file = tree.at(name);
    const warning = await onStorage(msg`Cannot use disk "${path}"`, async () => {
      const { requireWhole } = await import("../../formats/probe.ts");
      try {
        await requireWhole(new Slice(files, name, file, (await files.lstat(file))?.size ?? 0), format);
      } catch (error) {
        if (format === "raw" && isInvalid(error)) return `seems damaged: ${errorMessage(error)}`;
        throw error;
      }
      return format === "raw" ? await rawMismatch(files, file) : undefined;
    });
    return warning && msg`disk "${path}" ${warning}`.text;
  }

  /**
   * Makes sure that an existing file has only one path before a VM begins to write to it. Another VM could
   * use it by a second path.
   * @throws VirtxError storage
   */
  async requireSoleName(path: string): Promise<void> {
    await onStorage(msg`Cannot use disk "${path}"`, async () => {
      await this.#o.pools.requireRight(path);
      await this.#o.pools.requireOnePlace(path);
      if (await this.#o.arriving.isUnfinished(path)) {
        throw new VirtxError("storage", msg`it is an unfinished copy from a migration`);
      }
      const { links = 1 } = await this.#o.tree.files.lstat(this.#o.tree.at(nameBelowRoot(path))) ?? {};
      if (links === 1 || links - await this.#ownLinks(path) <= 1) return;
      throw new VirtxError(
        "storage",
        msg`it has another name (a hard link), by which another VM could get it; remove that, or use a copy`,
      );
    });
  }

  /** Whether there is a file at the path of a disk below /vms/ds. Far cheaper than {@link mark}. */
  async exists(path: string): Promise<boolean> {
    return await onStorage(
      msg`Cannot look for disk "${path}"`,
      async () => await this.#o.tree.files.lstat(this.#o.tree.at(imageAt(path).name)) !== undefined,
    );
  }

  /** Removes exactly the files that a change has decided on. May be repeated. See {@link Trash.put}. */
  async discard(removal: Removal): Promise<RemovalOutcome> {
    return await onStorage(msg`Cannot delete the disks of VM "${removal.name}"`, async () => {
      for (const { path } of removal.files) await this.#o.pools.requireMounted(path);
      return await this.#o.trash.put(removal);
    });
  }

  /** Accepts only the backing files that virtxd gives to disks. */
  async #inspectOwn(path: string, file: string, format: ImageFormat): Promise<DiskFacts> {
    const { tree: { files }, streamPins } = this.#o;
    return await inspectImage(files, file, format, isImageFile).catch(async (error) => {
      const stream = isInvalid(error) && await streamPins.streamOf(path);
      if (!stream) throw error;
      return await inspectImage(files, file, format, (base) => base === stream.base);
    });
  }

  /** How many further names virtxd itself has given a file, while it is created or restored. */
  async #ownLinks(path: string): Promise<number> {
    const { directory, base } = splitName(nameBelowRoot(path));
    const at = directory === "" ? this.#o.tree.root : this.#o.tree.at(directory);
    let links = await this.#o.trash.isBusyWith(path) ? 1 : 0;
    for (const name of await this.#o.tree.files.names(at)) {
      if (!name.startsWith(`.${base}.`) || !name.endsWith(".tmp")) continue;
      if (await this.#o.images.isOne(`${at}/${name}`, `${at}/${base}`)) links++;
    }
    return links;
  }
}

/** @throws VirtxError invalid: the disk cannot be created */
function newImage(disk: Disk): NewImage {
  const { format, extension } = locateImage(disk.path);
  if (extension === "iso" && !isImportedCd(disk)) {
    throw new VirtxError("invalid", msg`an ISO image cannot be created, only used`);
  }
  if (disk.prov === DiskProvisioning.none) {
    throw new VirtxError("invalid", msg`its provisioning must be thin or thick`);
  }
  if (!Number.isInteger(disk.size) || disk.size < 1 || disk.size > MAX_SIZE_MIB) {
    throw new VirtxError("invalid", msg`its size of ${formatSize(disk.size)} is out of bounds`);
  }
  return { path: disk.path, format, sizeMiB: disk.size, thick: disk.prov === DiskProvisioning.thick };
}

function seedAt(path: string): { readonly name: string; readonly format: ImageFormat } {
  return { name: nameBelowRoot(path), format: "raw" };
}
