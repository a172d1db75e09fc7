// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { UPLOAD_DAYS, UPLOADS_ROOT } from "../model/ova.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import { awaitedLater } from "../std/background.ts";
import { toMiB } from "./image.ts";
import { IMAGE_DIRECTORY_MODE } from "./image_files.ts";
import { nameBelowRoot } from "./location.ts";
import type { PoolRoom } from "./pool_room.ts";
import { PRIVATE_FILE } from "./workshop.ts";

/** A folder of uploaded files. Sizes are the bytes that have arrived. */
export interface Upload {
  readonly path: string;
  readonly files: readonly { readonly name: string; readonly size: number }[];
}

/** Files on their way to an image or an import. They are on shared storage, so any host can resume them. */
export class Uploads {
  constructor(private readonly tree: Tree, private readonly room: Pick<PoolRoom, "spareMiB">) {}

  /** An upload that has not begun has no files. */
  async get(id: string): Promise<Upload> {
    const files = await onStorage("Cannot read the upload", () => this.#files(id));
    return { path: `${UPLOADS_ROOT}/${id}`, files: files.map(({ name, size }) => ({ name, size })) };
  }

  /**
   * Writes a part of a file. A part may be repeated, but must leave no gap.
   * @param size of the whole file
   * @param pieces without them, it is a dry run
   */
  async write(
    id: string,
    { file, offset, size }: { readonly file: string; readonly offset: number; readonly size: number },
    pieces?: AsyncIterable<Uint8Array<ArrayBuffer>>,
  ): Promise<void> {
    const { tree, tree: { files } } = this;
    await onStorage(`Cannot upload "${file}"`, async () => {
      const path = tree.at(`${folder(id)}/${file}`), facts = await files.lstat(path), has = facts?.size ?? 0;
      if (facts && !facts.isFile) throw new VirtxError("conflict", "it is not a regular file");
      if (offset > has) throw new VirtxError("conflict", `only ${has} bytes have arrived; resume from there`);
      if (!facts && pieces) await this.sweep();
      const [needed, spare] = [toMiB(size - has), await this.room.spareMiB()];
      if (needed > spare) {
        throw new VirtxError("no_space", `it needs ${needed} MiB, and /vms can spare ${spare}`);
      }
      if (!pieces) return;
      await tree.make(folder(id), IMAGE_DIRECTORY_MODE);
      if (!facts) await files.create(path, PRIVATE_FILE);
      // Writes stay in order, so the file's size tells where to resume. The next piece arrives meanwhile.
      let writing: Promise<void> | undefined;
      try {
        for await (const piece of pieces) {
          if (offset + piece.length > size) throw new VirtxError("invalid", `it has more than ${size} bytes`);
          await writing;
          writing = awaitedLater(files.writeAt(path, offset, piece));
          offset += piece.length;
        }
      } finally {
        await writing;
      }
    });
  }

  async delete(id: string): Promise<void> {
    await onStorage("Cannot delete the upload", async () => {
      for (const { path } of await this.#files(id)) await this.tree.files.unlink(path);
      await this.tree.files.rmdirIfEmpty(this.tree.at(folder(id)));
    });
  }

  /** Deletes abandoned uploads. */
  async sweep(): Promise<void> {
    const limit = Date.now() - UPLOAD_DAYS * 86_400_000;
    for (const id of await this.tree.directories(nameBelowRoot(UPLOADS_ROOT))) {
      const files = await this.#files(id);
      if (files.length > 0 && files.every(({ modifiedAt }) => modifiedAt < limit)) await this.delete(id);
    }
  }

  async #files(id: string): Promise<{ name: string; path: string; size: number; modifiedAt: number }[]> {
    const { tree } = this, found = [];
    if ((await tree.missing(folder(id))).length > 0) return [];
    for (const name of await tree.files.names(tree.at(folder(id)))) {
      const path = tree.at(`${folder(id)}/${name}`), facts = await tree.files.lstat(path);
      if (facts) found.push({ name, path, ...facts });
    }
    return found;
  }
}

function folder(id: string): string {
  if (/^[\w-]{1,64}$/.test(id)) return nameBelowRoot(`${UPLOADS_ROOT}/${id}`);
  throw new VirtxError("invalid", "the name of an upload must be at most 64 of A-Z a-z 0-9 _ -");
}
