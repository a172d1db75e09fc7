// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isHung, VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import type { BackingFile } from "../../storage/host_paths.ts";
import type { Storage } from "../../storage/host/storage.ts";

/** How many images are looked at at a time. */
const READS = 8;

/** Dependencies of {@link LinkedClones}. */
export interface LinkedClonesOptions {
  readonly storage: Pick<Storage, "paths">;
  readonly log: Logger;
}

/** The backing files of images. */
export interface FoundBases {
  /** Each backing file with a description of the VM that needs it. */
  readonly bases: ReadonlyMap<string, string>;
  /** The images that cannot be read now, or whose backing files cannot, each with the error. */
  readonly unread: ReadonlyMap<string, VirtxError>;
}

/**
 * Finds the backing files of VMs' images, as `qemu-img create -b` makes them. libvirt only knows those of
 * running guests, so the headers of the images are read.
 */
export class LinkedClones {
  readonly #o: LinkedClonesOptions;

  constructor(options: LinkedClonesOptions) {
    this.#o = options;
  }

  /**
   * The backing files of images, and the backing files of those.
   * @param images each image with a description of its VM
   * @param recall tells them for an image in a hung pool, if it can
   * @throws VirtxError if the storage does not answer
   */
  async bases(
    images: ReadonlyMap<string, string>,
    recall?: (image: string) => Promise<readonly string[] | undefined>,
  ): Promise<FoundBases> {
    const bases = new Map<string, string>();
    const unread = new Map<string, VirtxError>();
    await forEachConcurrently(READS, images, async ([image, user]) => {
      try {
        let base = await this.#baseOf(image);
        while (base !== undefined && !bases.has(base.path)) { // many clones can have one base, which is read once
          bases.set(base.path, `${user}, as the backing file of "${image}"`);
          base = base.isRaw ? undefined : await this.#baseOf(base.path);
        }
      } catch (error) {
        const known = isHung(error) ? await recall?.(image) : undefined;
        for (const path of known ?? []) bases.set(path, `${user}, as the backing file of "${image}"`);
        if (known) return;
        if (!(error instanceof VirtxError) || error.kind !== "storage") throw error;
        unread.set(image, error);
      }
    });
    return { bases, unread };
  }

  /**
   * Warns about restored images whose backing files have changed or disappeared. An image in the trash does
   * not protect its backing file, unless that is in the trash with it. Only the time of modification is
   * compared, so a warning may be needless.
   * @param since UTC milliseconds
   */
  async damages(images: readonly string[], since: number): Promise<readonly string[]> {
    const warnings: string[] = [];
    for (const image of images) {
      const { bases, unread } = await this.bases(new Map([[image, ""]]));
      for (const { message } of unread.values()) warnings.push(`"${image}" may be damaged: ${message}`);
      for (const base of bases.keys()) {
        const written = await this.#o.storage.paths.modifiedAt(base);
        if (written === undefined) {
          warnings.push(`"${image}" cannot be used: its backing file "${base}" is gone`);
        } else if (written > since && !images.includes(base)) {
          warnings.push(
            `"${image}" may be damaged: its backing file "${base}" has changed since the deletion; check the data`,
          );
        }
      }
    }
    return warnings;
  }

  /** The backing file of an image. Undefined if there is none, or if the header is damaged. */
  async #baseOf(image: string): Promise<BackingFile | undefined> {
    const { storage, log } = this.#o;
    if (!this.#isLayered(image)) return undefined;
    try {
      return await storage.paths.backingFile(image);
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "invalid") throw error;
      logFailure(log, "warn", "cannot find the backing file of an image", error, { path: image });
      return undefined;
    }
  }

  /**
   * Whether an image may have a backing file. A raw one cannot, and its guest could forge a header.
   * Images on shared storage outside /vms/ds are not read, since it may hang.
   */
  #isLayered(path: string): boolean {
    const { medium, inFilePool } = diskRef(path);
    if (medium !== "file" || /\.(?:raw|iso)$/.test(path)) return false;
    return inFilePool || !this.#o.storage.paths.isOnSharedMount(path);
  }
}

/**
 * Why a disk is not given to a VM that would write to it: it is the backing file of another VM's image.
 * @param clone the description of that VM by {@link LinkedClones}
 */
export function baseOfClone(path: string, clone: string): MessageLike {
  return msg`disk "${path}" must stay as it is for ${clone}; use a copy (qemu-img convert), or by virsh a linked
    clone of its own`;
}
