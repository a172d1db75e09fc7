// SPDX-License-Identifier: GPL-2.0-or-later
import * as fs from "node:fs";

/** The opcodes of fuse(4) that are served. The kernel does without the others, or emulates them. */
export const OPERATIONS: Readonly<Record<number, string>> = {
  1: "LOOKUP",
  3: "GETATTR",
  4: "SETATTR",
  9: "MKDIR",
  10: "UNLINK",
  11: "RMDIR",
  12: "RENAME",
  13: "LINK",
  14: "OPEN",
  15: "READ",
  16: "WRITE",
  17: "STATFS",
  18: "RELEASE",
  20: "FSYNC",
  26: "INIT",
  27: "OPENDIR",
  28: "READDIR",
  29: "RELEASEDIR",
  35: "CREATE",
};
export const WRITE_MAX_BYTES = 128 << 10;
/** How long the kernel caches names and attributes, as with acdirmax of nfs(5). */
const CACHE_S = 60;
const FUSE_BIG_WRITES = 1 << 5;
const FUSE_PARALLEL_DIROPS = 1 << 18;
const FATTR = { mode: 1, uid: 2, gid: 4, size: 8 };
const ENTRY_BYTES = 128;

/** Answers FUSE requests (protocol 7.31) from a directory. It has no symbolic links and syncs nothing. */
export class FusePassthrough {
  /** Each name has its own node, also those of one file. */
  readonly #paths = new Map<number, string>();
  readonly #nodes = new Map<string, number>();
  readonly #listings = new Map<number, readonly fs.Dirent[]>();
  #lastId = 1;

  constructor(root: string) {
    this.#paths.set(1, root);
  }

  pathOf(node: number): string {
    return this.#paths.get(node) ?? "";
  }

  /** Returns the parts of the reply. @throws the errors of node:fs */
  answer(operation: string, node: number, body: Buffer): readonly Uint8Array[] {
    const path = this.pathOf(node);
    const word = (at: number): number => body.readUInt32LE(at);
    const long = (at: number): number => Number(body.readBigUInt64LE(at));
    const names = (at: number): string[] => body.toString("utf8", at).split("\0");
    const child = (at: number): string => `${path}/${names(at)[0]}`;
    switch (operation) {
      case "INIT": {
        const flags = FUSE_BIG_WRITES | FUSE_PARALLEL_DIROPS;
        return [words(7, 31, word(8), flags, 0, WRITE_MAX_BYTES, 1), new Uint8Array(36)];
      }
      case "LOOKUP":
        return this.#entry(child(0));
      case "SETATTR":
        if (word(0) & FATTR.size) fs.truncateSync(path, long(16));
        if (word(0) & FATTR.mode) fs.chmodSync(path, word(68) & 0o7777);
        if (word(0) & FATTR.uid) Deno.chownSync(path, word(76), null);
        if (word(0) & FATTR.gid) Deno.chownSync(path, null, word(80));
        return this.answer("GETATTR", node, body);
      case "GETATTR":
        return [longs(CACHE_S, 0), ...attributes(fs.lstatSync(path))];
      case "MKDIR":
        fs.mkdirSync(child(8), word(0) & 0o7777);
        return this.#entry(child(8));
      case "UNLINK":
      case "RMDIR":
        Deno.removeSync(child(0));
        this.#nodes.delete(child(0));
        return [];
      case "RENAME":
        this.#rename(child(8), `${this.pathOf(long(0))}/${names(8)[1]}`);
        return [];
      case "LINK":
        fs.linkSync(this.pathOf(long(0)), child(8));
        return this.#entry(child(8));
      case "CREATE": {
        const descriptor = fs.openSync(child(16), "wx+", word(4) & 0o7777);
        return [...this.#entry(child(16)), longs(descriptor, 0)];
      }
      case "OPEN":
        return [longs(fs.openSync(path, "r+"), 0)];
      case "READ": {
        const data = new Uint8Array(word(16));
        return [data.subarray(0, fs.readSync(long(0), data, 0, data.length, long(8)))];
      }
      case "WRITE":
        return [words(fs.writeSync(long(0), body, 40, word(16), long(8)), 0)];
      case "RELEASE":
        fs.closeSync(long(0));
        return [];
      case "STATFS": {
        const { blocks, bfree, bavail, files, ffree, bsize } = fs.statfsSync(this.pathOf(1));
        return [longs(blocks, bfree, bavail, files, ffree), words(bsize, 255, bsize), new Uint8Array(28)];
      }
      case "OPENDIR":
        return [longs(++this.#lastId, 0)];
      case "READDIR":
        if (long(8) === 0) this.#listings.set(long(0), fs.readdirSync(path, { withFileTypes: true }));
        return directoryEntries(this.#listings.get(long(0)) ?? [], long(8), word(16));
      case "RELEASEDIR":
        this.#listings.delete(long(0));
        return [];
      default:
        return [];
    }
  }

  /** struct fuse_entry_out. Node 0 makes the kernel cache that the name is missing. */
  #entry(path: string): readonly Uint8Array[] {
    const stats = fs.lstatSync(path, { throwIfNoEntry: false });
    if (!stats) return [longs(0, 0, CACHE_S), new Uint8Array(ENTRY_BYTES - 24)];
    const node = this.#nodes.get(path) ?? ++this.#lastId;
    this.#nodes.set(path, node);
    this.#paths.set(node, path);
    return [longs(node, 0, CACHE_S, CACHE_S, 0), ...attributes(stats)];
  }

  #rename(from: string, to: string): void {
    fs.renameSync(from, to);
    const inside = fs.lstatSync(to).isDirectory()
      ? this.#nodes.keys().filter((path) => path.startsWith(`${from}/`))
      : [];
    for (const path of [from, ...inside]) {
      const node = this.#nodes.get(path) ?? 0;
      const moved = to + path.slice(from.length);
      this.#nodes.delete(path);
      this.#nodes.set(moved, node);
      this.#paths.set(node, moved);
    }
  }
}

/** struct fuse_attr. */
function attributes(stats: fs.Stats): readonly Uint8Array[] {
  const times = [stats.atimeMs, stats.mtimeMs, stats.ctimeMs];
  return [
    longs(stats.ino, stats.size, stats.blocks, ...times.map((ms) => Math.floor(ms / 1_000))),
    words(...times.map((ms) => ms % 1_000 * 1e6), stats.mode, stats.nlink, stats.uid, stats.gid, 0, 4_096, 0),
  ];
}

/** As many of struct fuse_dirent as fit. */
function directoryEntries(all: readonly fs.Dirent[], first: number, bytes: number): readonly Uint8Array[] {
  const parts: Uint8Array[] = [];
  let room = bytes;
  for (const [at, entry] of all.slice(first).entries()) {
    const length = Buffer.byteLength(entry.name);
    const name = Buffer.alloc(8 * Math.ceil(length / 8));
    name.write(entry.name);
    room -= 24 + name.length;
    if (room < 0) break;
    const type = (entry.isDirectory() ? fs.constants.S_IFDIR : fs.constants.S_IFREG) >> 12;
    parts.push(longs(1, first + at + 1), words(length, type), name);
  }
  return parts;
}

export function words(...values: readonly number[]): Uint8Array {
  return new Uint8Array(Uint32Array.from(values).buffer);
}

function longs(...values: readonly number[]): Uint8Array {
  return new Uint8Array(BigUint64Array.from(values, BigInt).buffer);
}
