// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../diagnostics/log.ts";
import { isImageFile } from "../model/image.ts";
import { isBelow, SEEDS_ROOT } from "../model/paths.ts";
import type { Tree } from "../posix/tree.ts";
import type { DiskIdentity, DiskSource } from "./disk_source.ts";
import { type DiskFacts, type DiskSizes, inspectImage, measureImage } from "./image.ts";
import type { ImageCreator } from "./image_creator.ts";
import { type ImageFormat, locateImage, nameBelowRoot, splitName } from "./location.ts";

/** Dependencies of {@link ImageDisks}. */
export interface ImageDisksOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly creator: ImageCreator;
  readonly log: Logger;
}

/** The disks that are image files below /vms/ds. */
export class ImageDisks implements DiskSource {
  readonly creator: ImageCreator;
  readonly #tree: Tree;
  readonly #log: Logger;

  constructor({ tree, creator, log }: ImageDisksOptions) {
    this.creator = creator;
    this.#tree = tree;
    this.#log = log;
  }

  async inspect(path: string): Promise<DiskFacts> {
    const { name, directory, format } = locateImage(path);
    await this.#tree.missing(directory);
    const facts = await inspectImage(this.#tree.files, this.#tree.at(name), format, isImageFile);
    if (facts.dirty) this.#log.info("image is in use or was not closed properly", { path });
    return facts;
  }

  async measure(path: string): Promise<DiskSizes> {
    const { name, directory, format } = locateImage(path);
    await this.#tree.missing(directory);
    return await measureImage(this.#tree.files, this.#tree.at(name), format);
  }

  /** Identifies a file by its inode number and time of creation. Also works for cloud-init seeds. */
  async identify(path: string): Promise<DiskIdentity> {
    const { name, format } = isBelow(path, SEEDS_ROOT) ? seedAt(path) : locateImage(path);
    await this.#tree.missing(splitName(name).directory);
    const file = this.#tree.at(name);
    const { sizeMiB } = await inspectImage(this.#tree.files, file, format, isImageFile);
    const found = await this.#tree.files.identity(file);
    const born = found?.born;
    return {
      identity: found === undefined ? "" : `inode ${found.inode}`,
      ...(born !== undefined && { born: String(born) }),
      sizeMiB,
    };
  }
}

function seedAt(path: string): { readonly name: string; readonly format: ImageFormat } {
  return { name: nameBelowRoot(path), format: "raw" };
}
