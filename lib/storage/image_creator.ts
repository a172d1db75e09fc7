// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskProvisioning } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { CATALOGUE_ROOT, imagePart } from "../model/image.ts";
import type { Disk } from "../model/vm.ts";
import type { Tree } from "../posix/tree.ts";
import type { FaultHook } from "../std/fault.ts";
import type { CreatedDisk } from "./created_disk.ts";
import { Creation } from "./creation.ts";
import type { MeasuredContent } from "./content.ts";
import type { DiskCreator, NewDisk } from "./disk_source.ts";
import { toMiB } from "./image.ts";
import { locateImage } from "./location.ts";
import type { PoolRoom } from "./pool_room.ts";
import type { Pools } from "./pools.ts";
import type { NewImage, QemuImg } from "./qemu_img.ts";

/** The largest size whose MiB fit into an int32. */
const MAX_SIZE_MIB = 0x7fff_ffff;

/** Dependencies of {@link ImageCreator}. */
export interface ImageCreatorOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pools;
  readonly room: PoolRoom;
  readonly qemuImg: QemuImg;
  /** See Storage.contentFor. */
  readonly contentFor: (disk: NewDisk) => Promise<MeasuredContent | undefined>;
  /** See {@link Creation}. */
  readonly fault: FaultHook;
}

/** Creates images below /vms/ds. No file is ever overwritten, see {@link Creation}. */
export class ImageCreator implements DiskCreator {
  readonly #o: ImageCreatorOptions;
  readonly #creation: Creation;

  constructor(options: ImageCreatorOptions) {
    this.#o = options;
    this.#creation = new Creation(options.tree, options.fault);
  }

  async plan(disk: Disk, tag: string): Promise<CreatedDisk> {
    const { pools } = this.#o;
    newImage(disk);
    await pools.requireMounted(disk.path);
    await pools.requireOnePlace(disk.path);
    return await this.#creation.plan(disk.path, tag);
  }

  async create(created: CreatedDisk, disk: NewDisk, signal?: AbortSignal): Promise<void> {
    const { pools, room, qemuImg, contentFor } = this.#o;
    const content = await contentFor(disk);
    if (content !== undefined && toMiB(content.bytes) > disk.size) {
      throw new VirtxError("conflict", "what it is copied from has grown meanwhile; try again");
    }
    // A partition table has a part at the very end of its disk.
    const isAsLarge = content !== undefined && toMiB(content.bytes) === disk.size;
    const image = { ...newImage(disk), ...isAsLarge && { sizeMiB: content.bytes / 2 ** 20 } };
    await pools.requireMounted(disk.path);
    // A disk in an archive may be compressed, so nobody knows how much space it needs.
    const isBounded = content?.part !== undefined && image.format === "qcow2" && !image.thick;
    const maxMiB = Math.min(
      disk.size,
      isBounded ? await room.spareMiB(await room.poolOf(disk.path)) : Infinity,
    );
    const fill = async (path: string) => {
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
      const isOffloaded = !image.thick && !content.part && pools.copiesItself(content.file, path);
      await qemuImg.fill(content, { ...image, path, maxMiB, isOffloaded }, signal);
    };
    await room.making(image, () => this.#creation.create(created, fill), signal);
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
}

/** @throws VirtxError invalid: the disk cannot be created */
function newImage(disk: Disk): NewImage {
  const { format, extension } = locateImage(disk.path);
  if (extension === "iso") {
    throw new VirtxError("invalid", "an ISO image cannot be created, only used");
  }
  if (disk.prov === DiskProvisioning.none) {
    throw new VirtxError("invalid", "its provisioning must be thin or thick");
  }
  if (!Number.isInteger(disk.size) || disk.size < 1 || disk.size > MAX_SIZE_MIB) {
    throw new VirtxError("invalid", `its size of ${disk.size} MiB is out of bounds`);
  }
  return { path: disk.path, format, sizeMiB: disk.size, thick: disk.prov === DiskProvisioning.thick };
}
