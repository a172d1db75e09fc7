// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { openLibc } from "./open_libc.ts";
import { cString, O_CLOEXEC, O_DIRECT, O_RDONLY, O_RDWR } from "./symbols.ts";

/** From <fcntl.h>. The first one differs between architectures. */
const O_NOFOLLOW = Deno.build.arch === "aarch64" ? 0o100000 : 0o400000;
const O_DSYNC = 0o10000;
/** O_DIRECT needs memory that begins at such a boundary. */
const ALIGNMENT = 4_096;

const SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize", nonblocking: true },
  pwrite: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/**
 * Reads and writes sectors of files past all caches (O_DIRECT), for files in which other hosts write other
 * sectors. Through the page cache, NFS would write a whole page back, with old copies of its neighbours.
 * Offsets and lengths are multiples of the sector size. A call keeps a thread while the storage hangs.
 */
export class DirectFiles {
  /** It is never unloaded, because a call may still hang in it. */
  readonly #libc = openLibc(SYMBOLS).symbols;

  /** @throws VirtxError storage, also if the file is too short */
  async read(path: string, offset: number, length: number): Promise<Uint8Array<ArrayBuffer>> {
    return await this.#with(path, O_RDONLY, (file) => this.#read(file, path, offset, length));
  }

  /**
   * Reads sectors, and at once replaces them on stable storage. That is not atomic.
   * @param edit returns as many bytes as it gets, or undefined to write nothing
   * @returns whether something was written
   * @throws VirtxError storage
   */
  async replace(
    path: string,
    offset: number,
    length: number,
    edit: (bytes: Uint8Array<ArrayBuffer>) => Uint8Array | undefined,
  ): Promise<boolean> {
    return await this.#with(path, O_RDWR | O_DSYNC, async (file) => {
      const bytes = await this.#read(file, path, offset, length);
      const edited = edit(bytes.slice());
      if (edited === undefined) return false;
      bytes.set(edited);
      const written = await this.#libc.pwrite(file, bytes, BigInt(length), BigInt(offset));
      if (Number(written) === length) return true;
      throw new VirtxError("storage", `"${path}" cannot be written`);
    });
  }

  async #read(file: number, path: string, offset: number, length: number): Promise<Uint8Array<ArrayBuffer>> {
    const room = new Uint8Array(length + ALIGNMENT);
    const address = BigInt(Deno.UnsafePointer.value(Deno.UnsafePointer.of(room)));
    const start = ALIGNMENT - Number(address % BigInt(ALIGNMENT));
    const bytes = room.subarray(start, start + length);
    if (Number(await this.#libc.pread(file, bytes, BigInt(length), BigInt(offset))) === length) return bytes;
    throw new VirtxError("storage", `"${path}" cannot be read`);
  }

  async #with<T>(path: string, flags: number, work: (file: number) => Promise<T>): Promise<T> {
    const file = await this.#libc.open(cString(path), flags | O_DIRECT | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) throw new VirtxError("storage", `"${path}" cannot be opened`);
    try {
      return await work(file);
    } finally {
      await this.#libc.close(file);
    }
  }
}
