// SPDX-License-Identifier: GPL-2.0-or-later
import { isInvalid, VirtxError } from "../model/error.ts";
import { type Image, type ImageAddOptions, imageNameProblem } from "../model/image.ts";
import { IMAGES_ROOT, isBelow } from "../model/paths.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Files } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import type { FaultHook } from "../std/fault.ts";
import { contentOf, type MeasuredContent } from "./content.ts";
import { onlyDiskIn } from "./foreign_images.ts";
import { toMiB } from "./image.ts";
import { IMAGE_DIRECTORY_MODE } from "./image_files.ts";
import { nameBelowRoot, splitName } from "./location.ts";
import type { PoolRoom } from "./pool_room.ts";
import type { QemuImg } from "./qemu_img.ts";
import { type Bench, PRIVATE_FILE, type Workshop } from "./workshop.ts";

/** Below /vms/ds. Each image is a directory in it, with these two files. */
const DIRECTORY = ".virtxd/images", DISK = "disk.qcow2", ORIGIN = "origin";
const ORIGIN_MAX_BYTES = 1_024;

/** Dependencies of {@link ImageCatalogue}. */
export interface ImageCatalogueOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly workshop: Workshop;
  readonly room: Pick<PoolRoom, "spareMiB">;
  readonly qemuImg: Pick<QemuImg, "convert">;
  /** Fault points: `converted`, `added`. */
  readonly fault: FaultHook;
}

/** How an addition is followed and cancelled. */
export interface Addition {
  readonly signal?: AbortSignal | undefined;
  /** Told how much has been downloaded, in MiB. */
  readonly progress?: (done: number, total: number) => void;
}

/**
 * The images from which VMs are made, on the shared storage. An image is prepared elsewhere, and then renamed
 * into place. So every host sees all of it or nothing, and of two with the same name only one arrives. No
 * definition can refer to an image, so no guest can change it.
 */
export class ImageCatalogue {
  readonly #o: ImageCatalogueOptions;

  constructor(options: ImageCatalogueOptions) {
    this.#o = options;
  }

  /** All images, by name. One that is damaged has the size 0. */
  async list(): Promise<readonly Image[]> {
    return await onStorage("Cannot list the images", async () => {
      const names = (await this.#o.tree.directories(DIRECTORY)).filter((name) => !imageNameProblem(name));
      return await Promise.all(names.sort().map((name) => this.#describe(name)));
    });
  }

  /** @throws VirtxError no_such_image; invalid: it is damaged */
  async content(name: string): Promise<MeasuredContent> {
    const { tree } = this.#o;
    return await contentOf(tree.files, `${await this.#require(name)}/${DISK}`, "qcow2");
  }

  /** @throws VirtxError duplicate, invalid, no_space, unreachable, cancelled, storage */
  async add({ name, from, checksum }: ImageAddOptions, addition: Addition = {}): Promise<Image> {
    const { tree, workshop, room, qemuImg, fault } = this.#o;
    const { files } = tree;
    const taken = () => new VirtxError("duplicate", "there is one of that name; delete it first");
    return await onStorage(`Cannot add image "${name}" from ${withoutSecrets(from)}`, async () => {
      if (await this.#exists(name)) throw taken();
      await using fetched = await workshop.open();
      const file = await this.#fetch(fetched, from, checksum, addition);
      const before = await stateOf(files, file);
      const content = await onlyDiskIn(files, file);
      await using made = await workshop.open();
      const path = await made.file(DISK);
      await qemuImg.convert(
        content,
        { path, format: "qcow2", maxMiB: await room.spareMiB() },
        addition.signal,
      );
      // Another header could have made qemu-img read another file.
      if (await stateOf(files, file) !== before) throw new VirtxError("conflict", "it has changed meanwhile");
      await contentOf(files, path, "qcow2");
      await files.sync(path);
      const origin = new TextEncoder().encode(withoutSecrets(from)).slice(0, ORIGIN_MAX_BYTES);
      await files.write(`${made.directory}/${ORIGIN}`, origin, PRIVATE_FILE);
      await files.syncDirectory(made.directory);
      await fault("converted");
      await tree.make(DIRECTORY, IMAGE_DIRECTORY_MODE);
      // rename(2) does not replace a directory that has files.
      await files.rename(made.directory, tree.at(`${DIRECTORY}/${name}`)).catch((error) => {
        throw ["ENOTEMPTY", "EEXIST"].includes(errnoCode(error) ?? "") ? taken() : error;
      });
      await fault("added");
      await files.syncDirectory(tree.at(DIRECTORY));
      return await this.#describe(name);
    });
  }

  /** Deletes an image for good. @throws VirtxError no_such_image; conflict: a disk is being made from it */
  async delete(name: string): Promise<void> {
    const { tree, workshop } = this.#o;
    await onStorage(`Cannot delete image "${name}"`, async () => {
      const directory = await this.#require(name);
      if (await tree.files.isLocked(`${directory}/${DISK}`)) {
        throw new VirtxError("conflict", "a disk is being made from it; try again later");
      }
      await using bin = await workshop.open();
      await tree.files.rename(directory, bin.directory);
      await tree.files.syncDirectory(tree.at(DIRECTORY));
    });
  }

  /** Returns the real path of the file. */
  async #fetch(
    bench: Bench,
    from: string,
    checksum: string,
    { signal, progress }: Addition,
  ): Promise<string> {
    const { tree, room } = this.#o;
    if (isBelow(from, IMAGES_ROOT)) {
      await tree.missing(splitName(nameBelowRoot(from)).directory); // it refuses symbolic links
      return tree.at(nameBelowRoot(from));
    }
    const file = await bench.file("download");
    const { download } = await import("./download.ts");
    await download({
      url: from,
      checksum,
      maxBytes: await room.spareMiB() * 2 ** 20,
      write: (offset, bytes) => tree.files.writeAt(file, offset, bytes),
      progress: (done, total) => progress?.(toMiB(done), toMiB(total)),
      signal,
    });
    return file;
  }

  async #describe(name: string): Promise<Image> {
    const { files } = this.#o.tree;
    const at = this.#o.tree.at(`${DIRECTORY}/${name}`);
    const content = await contentOf(files, `${at}/${DISK}`, "qcow2").catch((error) => {
      if (!isInvalid(error) && errnoCode(error) !== "ENOENT") throw error;
    });
    const note = await files.lstat(`${at}/${ORIGIN}`);
    const isSound = note?.isFile && note.size <= ORIGIN_MAX_BYTES;
    return {
      name,
      size: toMiB(content?.bytes ?? 0),
      physical: content?.physicalMiB ?? 0,
      added: Math.round(note?.modifiedAt ?? 0),
      origin: new TextDecoder().decode(
        isSound ? await files.read(`${at}/${ORIGIN}`, ORIGIN_MAX_BYTES) : undefined,
      ),
    };
  }

  /** Returns the real path of its directory. */
  async #require(name: string): Promise<string> {
    if (await this.#exists(name)) return this.#o.tree.at(`${DIRECTORY}/${name}`);
    throw new VirtxError("no_such_image", `there is no image "${name}"; virtx image list shows them`);
  }

  async #exists(name: string): Promise<boolean> {
    return !imageNameProblem(name) && (await this.#o.tree.missing(`${DIRECTORY}/${name}`)).length === 0;
  }
}

/** What changes when somebody writes to a file. @throws VirtxError disk_in_use */
async function stateOf(files: Files, file: string): Promise<string> {
  const facts = await files.lstat(file);
  if (facts?.isFile && await files.isLocked(file)) {
    throw new VirtxError("disk_in_use", "a guest or another program has it open");
  }
  return `${facts?.size} ${facts?.modifiedAt}`;
}

/** A URL may have a password, or a token in its query. */
function withoutSecrets(from: string): string {
  const url = URL.parse(from);
  return url === null ? from : url.origin + url.pathname;
}
