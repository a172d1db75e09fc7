// SPDX-License-Identifier: GPL-2.0-or-later
import { isAway } from "../model/error.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Tree } from "../posix/tree.ts";
import { type FaultHook, noFault } from "../std/fault.ts";

const DIRECTORY = ".virtxd/access";
/** A copy of the latest list, see {@link AccessDirectory}. */
const LATEST = "latest.json";
const LIST_NAME = /^([1-9]\d{0,14})\.json$/;
/** Far more than the largest list has. */
const LIMIT_BYTES = 4 << 20;
const DIRECTORY_MODE = 0o750, FILE_MODE = 0o600;

export interface NumberedList {
  readonly number: number;
  /** The list with its signature. */
  readonly text: string;
}

/**
 * The signed lists on the shared storage. Each has a file with its number, which is made by link(2): if two
 * writers make the same one, only one of them succeeds.
 *
 * Hosts read a copy whose name stays the same. A client of NFS asks the server each time it opens a file that
 * it knows (close-to-open consistency), but may not notice a new name in a directory for a minute. The copy
 * is a file of its own and not another link, because the client would consider the old one current as long as
 * it exists under any name.
 */
export class AccessDirectory {
  readonly #tree: Tree;
  readonly #fault: FaultHook;

  /**
   * @param tree the shared storage, /vms
   * @param fault gets the points `access.written` and `access.named`, for each file
   */
  constructor(tree: Tree, fault = noFault) {
    this.#tree = tree;
    this.#fault = fault;
  }

  /** The path of the copy, for messages. */
  get path(): string {
    return this.#at(LATEST);
  }

  /** The copy of the latest list, or undefined if there is none. */
  async latest(): Promise<string | undefined> {
    const text = await this.#read(LATEST);
    if (text !== undefined) return text;
    // That fails below a missing mount, where nobody has removed the list.
    await this.#tree.missing(DIRECTORY).catch((error) => {
      if (isAway(error)) throw error;
    });
    return undefined;
  }

  /** Replaces the copy of the latest list. */
  async publish(text: string): Promise<void> {
    const { files } = this.#tree;
    const latest = this.#at(LATEST);
    await this.#write(text, async (temp) => {
      try {
        await files.rename(temp, latest);
      } catch (error) {
        if (errnoCode(error) !== "EISDIR") throw error;
        // nothing of virtxd is a directory there
        await files.rename(latest, this.#at(`.${crypto.randomUUID()}.found`));
        await files.rename(temp, latest);
      }
    });
  }

  /** The list with the highest number, with that number. Undefined if there is none above `known`. */
  async newest(known = 0): Promise<NumberedList | undefined> {
    for (let last = 0;;) {
      const number = Math.max(0, ...await this.#numbers());
      if (number <= known) return undefined;
      const text = await this.#read(`${number}.json`);
      // A missing list has just been replaced by a later one.
      if (text !== undefined || number <= last) return { number, text: text ?? "" };
      last = number;
    }
  }

  /**
   * Makes the list with that number, and removes older ones.
   * @returns false if there is such a list or a later one already. The later one may build on this one
   */
  async add({ number, text }: NumberedList): Promise<boolean> {
    const { files } = this.#tree;
    const name = `${number}.json`;
    try {
      await this.#write(text, (temp) => files.link(temp, this.#at(name)));
    } catch (error) {
      if (errnoCode(error) === "ENOENT") return false; // another signer has started, and swept the file
      if (errnoCode(error) !== "EEXIST") throw error;
      // It is ours if the answer to the first attempt was lost, and the client of NFS repeated it.
      if (await this.#read(name) !== text) return false;
    }
    const numbers = await this.#numbers();
    if (Math.max(...numbers) > number) {
      // The number was free because others have gone on since, and removed it.
      await files.unlink(this.#at(name));
      return false;
    }
    for (const older of numbers) if (older < number) await files.unlink(this.#at(`${older}.json`));
    return true;
  }

  /** Removes the temporary files of writers that were killed. They may have secrets that were never set. */
  async sweep(): Promise<void> {
    for (const name of await this.#names()) {
      if (name.endsWith(".tmp")) await this.#tree.files.unlink(this.#at(name));
    }
  }

  async #numbers(): Promise<number[]> {
    return (await this.#names()).flatMap((name) => LIST_NAME.exec(name)?.slice(1).map(Number) ?? []);
  }

  async #names(): Promise<readonly string[]> {
    if ((await this.#tree.missing(DIRECTORY)).length > 0) return [];
    return await this.#tree.files.names(this.#tree.at(DIRECTORY));
  }

  async #read(name: string): Promise<string | undefined> {
    try {
      const bytes = await this.#tree.files.read(this.#at(name), LIMIT_BYTES);
      return bytes && new TextDecoder().decode(bytes);
    } catch (error) {
      // It is too long, or not even a file: no list, but something that a list can replace.
      if (["EFBIG", "EINVAL"].includes(errnoCode(error) ?? "")) return "";
      throw error;
    }
  }

  /** Writes a file completely before it gets its name. */
  async #write(text: string, name: (temp: string) => Promise<void>): Promise<void> {
    const { files } = this.#tree;
    await this.#tree.make(DIRECTORY, DIRECTORY_MODE);
    const temp = this.#at(`.${crypto.randomUUID()}.tmp`);
    try {
      await files.write(temp, new TextEncoder().encode(text), FILE_MODE);
      await this.#fault("access.written");
      await name(temp);
      await this.#fault("access.named");
    } finally {
      await files.unlink(temp).catch(() => {}); // an earlier error matters more
    }
    await files.syncDirectory(this.#tree.at(DIRECTORY));
  }

  #at(name: string): string {
    return this.#tree.at(`${DIRECTORY}/${name}`);
  }
}
