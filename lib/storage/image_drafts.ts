// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { VirtxError } from "../model/error.ts";
import type { Pools } from "./pools.ts";
import { PRIVATE_FILE } from "./work_directories.ts";

/** The file of an empty qcow2 image of this size has at most 2 MiB. */
const MAX_MIB = 64 << 20;
const DIRECTORY_MODE = 0o700;

/** The whole file of an empty qcow2 image. */
export type Draft = Uint8Array<ArrayBuffer>;

/** Dependencies of {@link ImageDrafts}. */
export interface ImageDraftsOptions {
  /** A directory in memory, for this process alone. Without it, there are no drafts. */
  readonly directory: string | undefined;
  readonly pools: Pick<Pools, "typeOf">;
  readonly log: Logger;
}

/**
 * Makes empty qcow2 images in memory. On the storage, qemu-img would open such a file five times and sync it
 * four times; a draft takes one write. It also changes nothing that others see, so it can be made while its
 * change is still being recorded.
 */
export class ImageDrafts {
  readonly #o: ImageDraftsOptions;
  #emptied: Promise<void> | undefined;

  constructor(options: ImageDraftsOptions) {
    this.#o = options;
  }

  /**
   * Returns undefined if the image has to be created in its place. That includes failures, such as a full
   * /run: if the cause lasts, the second attempt reports it.
   * @param image with the absolute path that it will get
   * @param create runs qemu-img on an empty file
   */
  async make(
    image: { readonly path: string; readonly sizeMiB: number },
    create: (file: string) => Promise<void>,
  ): Promise<Draft | undefined> {
    const { directory, pools, log } = this.#o;
    if (directory === undefined || image.sizeMiB > MAX_MIB) return undefined;
    const file = `${directory}/${crypto.randomUUID()}`;
    try {
      // There qemu-img also gives the file an extent size hint, against fragmentation.
      if (pools.typeOf(image.path) === "xfs") return undefined;
      // Removes the drafts of a process that was killed. Usually there are none.
      await (this.#emptied ??= Deno.remove(directory, { recursive: true }).catch(() => {}));
      await Deno.mkdir(directory, { recursive: true, mode: DIRECTORY_MODE });
      await Deno.writeFile(file, new Uint8Array(), { createNew: true, mode: PRIVATE_FILE });
      await create(file);
      return await Deno.readFile(file);
    } catch (error) {
      if (error instanceof VirtxError && error.kind === "timeout") throw error; // not worth a second wait
      logFailure(log, "debug", "cannot prepare an image in memory", error, { path: image.path });
      return undefined;
    } finally {
      await Deno.remove(file).catch(() => {}); // it may not have been created
    }
  }
}
