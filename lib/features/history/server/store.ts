// SPDX-License-Identifier: GPL-2.0-or-later
import { OWN_DIRECTORY } from "../../../model/paths.ts";
import { errnoCode } from "../../../posix/errno.ts";
import type { Tree } from "../../../posix/tree.ts";
import {
  COMPACT_LAYOUT,
  fileBytes,
  HistoryFile,
  type Layout,
  minutesPatch,
  type Point,
} from "../model/history_file.ts";
import { isGuestKey } from "../model/subjects.ts";

const DIRECTORY = `${OWN_DIRECTORY}/history`;
/** A later format may be larger. */
const READ_LIMIT_BYTES = 1 << 20;
/** Of a file that is too large, or not a regular one. */
const FOREIGN_ERRNOS: readonly (string | undefined)[] = ["EFBIG", "EINVAL"];

/** The history files in /vms/.virtxd/history, by their keys. */
export class HistoryStore {
  readonly #tree: Tree;

  /** @param tree /vms */
  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /** A missing or foreign file is an empty history. */
  async read(key: string): Promise<HistoryFile> {
    return new HistoryFile(await this.#content(key), layoutOf(key));
  }

  /**
   * Stores minutes with one write.
   * @param foldedDay the day in which this process has last written the whole file. Within that day, it only
   * writes the new slots
   * @returns false if a later version owns the file
   */
  async write(
    key: string,
    points: readonly Point[],
    nowMinute: number,
    foldedDay?: number,
  ): Promise<boolean> {
    const { files } = this.#tree;
    const path = this.#pathOf(key);
    const layout = layoutOf(key);
    const patch = foldedDay === undefined ? undefined : minutesPatch(points, foldedDay);
    const facts = patch && await files.lstat(path);
    if (patch && facts?.isFile && facts.size === fileBytes(layout)) {
      await files.writeAt(path, patch.offset, patch.content);
      return true;
    }
    const old = await this.#content(key);
    const file = new HistoryFile(old, layout);
    if (file.isLater) return false;
    file.add(points, nowMinute);
    // In place, most slots get the bytes that they have. So an interrupted write loses none of those.
    if (old?.length === fileBytes(layout)) await files.writeAt(path, 0, file.encode());
    else {
      await this.#tree.make(DIRECTORY, 0o750);
      await files.write(path, file.encode(), 0o640);
    }
    return true;
  }

  async keys(): Promise<readonly string[]> {
    if ((await this.#tree.missing(DIRECTORY)).length > 0) return [];
    return await this.#tree.files.names(this.#tree.at(DIRECTORY));
  }

  /** When a file was last written. Undefined if there is none. */
  async modifiedAt(key: string): Promise<number | undefined> {
    return (await this.#tree.files.lstat(this.#pathOf(key)))?.modifiedAt;
  }

  async remove(key: string): Promise<void> {
    await this.#tree.files.unlink(this.#pathOf(key));
  }

  async #content(key: string): Promise<Uint8Array | undefined> {
    try {
      return await this.#tree.files.read(this.#pathOf(key), READ_LIMIT_BYTES);
    } catch (error) {
      if (!FOREIGN_ERRNOS.includes(errnoCode(error))) throw error;
      return undefined;
    }
  }

  #pathOf(key: string): string {
    return this.#tree.at(`${DIRECTORY}/${key}`);
  }
}

function layoutOf(key: string): Layout | undefined {
  return isGuestKey(key) ? COMPACT_LAYOUT : undefined;
}
