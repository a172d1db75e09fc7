// SPDX-License-Identifier: GPL-2.0-or-later
import { type DirectoryEntries, directoryEntries } from "./directory_entries.ts";
import { errnoCode, PosixError } from "./errno.ts";
import { type FileProgram, FilePrograms, type ProgramEnd } from "./file_programs.ts";
import { runSteps } from "./file_steps.ts";
import { allocate, dataExtents, punchZeros, reserve } from "./holes.ts";
import {
  type FileFacts,
  type FileKind,
  type Files,
  type FileStep,
  type FileUse,
  JUST_WRITTEN,
  type JustWritten,
  parentOf,
  type StepResults,
  type Taken,
} from "./files.ts";
import type { FileIdentity, Libc, MountedFile } from "./libc.ts";
import type { FileSystemFacts } from "./structs.ts";
import { writeAll } from "../std/bytes.ts";
import { allInOrder } from "../std/concurrently.ts";

/** The functions that Deno itself lacks. */
type Told =
  & Pick<Libc, "identity" | "mountedFile" | "fileSystem">
  & Partial<
    Pick<
      Libc,
      | "hasNfsClient"
      | "revalidate"
      | "stamper"
      | "readUndelegated"
      | "lock"
      | "isLocked"
      | "close"
      | "findKernelFile"
    >
  >;

/** Each thread revalidates a directory anew, so fewer files are not worth one. */
const STAMPS_PER_THREAD = 4;

const UNTOLD: Told = {
  identity: () => Promise.resolve(undefined),
  mountedFile: () => Promise.resolve(undefined),
  fileSystem: () => Promise.resolve(undefined),
};

/**
 * Carries out file operations on the threads of this isolate, with Deno's own functions, whose errors contain
 * the errno. Closing a file is always synchronous, and can hang, too. If the storage may hang, this must
 * therefore run in a Worker.
 */
export class LocalFiles implements Files {
  readonly #libc: Told;
  readonly #programs = new FilePrograms();
  #spareThreads: number;

  /**
   * @param libc without it, files cannot be told apart or locked, free space is unknown, and NFS caches
   * @param spareThreads how many threads all calls together may take beyond one each, so that their round
   * trips to an NFS server overlap
   */
  constructor(libc: Told = UNTOLD, spareThreads: number = 0) {
    this.#libc = libc;
    this.#spareThreads = spareThreads;
  }

  async lstat(path: string, isParentFresh?: boolean): Promise<FileFacts | undefined> {
    await this.#revalidate(path, isParentFresh);
    const info = await absentAs(undefined, Deno.lstat(path));
    if (info === undefined) return undefined;
    const { isFile, isDirectory, isSymlink, size, blocks, nlink, mtime, uid, gid, mode } = info;
    return {
      isFile,
      isDirectory,
      isSymlink,
      size,
      blocks: blocks ?? 0,
      links: nlink ?? 1,
      modifiedAt: mtime?.getTime() ?? 0,
      uid: uid ?? 0,
      gid: gid ?? 0,
      mode: mode ?? 0,
    };
  }

  async lstatDown(paths: readonly string[]): Promise<(FileKind | undefined)[]> {
    // Two trips to the thread pool instead of one for each directory. NFS needs each one revalidated.
    const [parent = "", last = ""] = paths.slice(-2);
    if (paths.length > 2 && this.#libc.hasNfsClient?.() === false) {
      try {
        const above = paths.slice(1).map((): FileKind => ({ isDirectory: true, isSymlink: false }));
        if (await Deno.realPath(parent) === parent) return [...above, await this.lstat(last)];
      } catch { /* the walk finds the cause */ }
    }
    const quick = await this.#lstatDownAtOnce(paths);
    if (quick) return quick;
    const found: (FileFacts | undefined)[] = [];
    for (const path of paths) {
      const facts = await this.lstat(path, found.at(-1)?.isDirectory);
      found.push(facts);
      if (!facts?.isDirectory && (facts === undefined || found.length > 1)) break;
    }
    return found;
  }

  /**
   * Revalidates all levels in one round trip, and then walks down the cache. That is as good as one level
   * after the other if the walk passes the very directories that were revalidated. Otherwise undefined.
   */
  async #lstatDownAtOnce(paths: readonly string[]): Promise<(FileKind | undefined)[] | undefined> {
    if (!this.#libc.hasNfsClient?.()) return undefined;
    const [above, ...inodes] = await this.#revalidateAtOnce([`${parentOf(paths[0] ?? "/")}/.`, ...paths]);
    if (above === undefined) return undefined;
    const found: FileKind[] = [];
    for (const [level, path] of paths.entries()) {
      const info = await absentAs(undefined, Deno.lstat(path));
      if (info === undefined) return [...found, undefined];
      if (!info.isDirectory || info.ino !== Number(inodes[level])) return undefined;
      found.push({ isDirectory: true, isSymlink: false });
    }
    return found;
  }

  async stamps(paths: readonly string[], blocks = false): Promise<string[]> {
    const threads = blocks || !this.#libc.hasNfsClient?.() ? 1 : 1 + this.#spareThreads;
    const size = Math.max(STAMPS_PER_THREAD, Math.ceil(paths.length / threads));
    const shares = Array.from(
      { length: Math.ceil(paths.length / size) },
      (_, at) => paths.slice(at * size, (at + 1) * size),
    );
    return (await this.#overlap(shares, (share) => this.#stampsInTurn(share, blocks))).flat();
  }

  async #stampsInTurn(paths: readonly string[], blocks: boolean): Promise<string[]> {
    const stamps: string[] = [], isCached = this.#libc.hasNfsClient?.() ?? false;
    const stampOf = this.#libc.stamper?.(isCached, blocks);
    let directory: string | undefined;
    for (const path of paths) {
      if (isCached && parentOf(path) !== directory) {
        directory = parentOf(path);
        if (!await stampOf?.(`${directory}/.`)) await this.#revalidate(path);
      }
      // Missing files need Deno's call anyway. One miss is no run: in polls of records, they alternate.
      const isRun = stamps.at(-1) === "-" && stamps.at(-2) === "-";
      const isMissing = isRun && !await absentAs(undefined, Deno.lstat(path));
      const stamp = isMissing ? "-" : await stampOf?.(path);
      if (stamp !== undefined) {
        stamps.push(stamp);
        continue;
      }
      // Only Deno's call tells a missing file from a failure.
      const info = await absentAs(undefined, Deno.lstat(path));
      if (info === undefined) stamps.push("-");
      else if (!(info.isFile || info.isDirectory) || !Number.isSafeInteger(info.ino)) stamps.push("");
      else stamps.push(`${info.ino} ${info.size} ${info.mtime?.getTime()} ${info.ctime?.getTime()}`);
    }
    return stamps;
  }

  async read(path: string, limitBytes: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const info = await this.lstat(path);
    if (!info) return undefined;
    // Opening a FIFO, for example, would block.
    if (!info.isFile) throw new PosixError("EINVAL", `"${path}" is not a regular file`, "storage");
    const whole = info.size <= limitBytes && await this.#libc.readUndelegated?.(path, info.size + 1);
    if (whole && whole.length === info.size) return whole.slice();
    using file = await absentAs(undefined, Deno.open(path, { read: true }));
    if (!file) return undefined;
    // On a network file system the size may be out of date, so request one byte more than allowed.
    const content = await readUpTo(file, limitBytes + 1, info.size + 1);
    if (content.length > limitBytes) {
      throw new PosixError("EFBIG", `"${path}" is larger than ${limitBytes} bytes`, "storage");
    }
    return content;
  }

  async readStart(
    path: string,
    bytes: number,
    offset = 0,
    isFresh = false,
  ): Promise<Uint8Array<ArrayBuffer>> {
    if (!isFresh) await this.#revalidate(path);
    const start = offset === 0 ? await this.#libc.readUndelegated?.(path, bytes) : undefined;
    if (start !== undefined) return start.slice();
    using file = await Deno.open(path, { read: true });
    if (offset > 0) await file.seek(offset, Deno.SeekMode.Start);
    return await readUpTo(file, bytes, bytes);
  }

  async digests(path: string, offset: number, bytes: number): Promise<Uint8Array<ArrayBuffer>> {
    await this.#revalidate(path);
    using file = await Deno.open(path, { read: true });
    await file.seek(offset, Deno.SeekMode.Start);
    return await (await import("./block_sums.ts")).readBlockSums(file, bytes);
  }

  async names(directory: string): Promise<string[]> {
    await this.#revalidate(directory);
    const names: string[] = [];
    for await (const { name, isFile } of Deno.readDir(directory)) if (isFile) names.push(name);
    return names;
  }

  async directories(directory: string): Promise<string[]> {
    await this.#revalidate(directory);
    const names: string[] = [];
    for await (const { name, isDirectory } of Deno.readDir(directory)) if (isDirectory) names.push(name);
    return names;
  }

  async entries(directory: string, only?: readonly string[]): Promise<DirectoryEntries> {
    if (!only) await this.#revalidate(directory);
    return await directoryEntries(directory, only);
  }

  async realPath(path: string): Promise<string | undefined> {
    await this.#revalidate(path);
    return await absentAs(undefined, Deno.realPath(path));
  }

  async identity(path: string, options?: { readonly follow?: boolean }): Promise<FileIdentity | undefined> {
    await this.#revalidate(path);
    return await this.#libc.identity(path, options);
  }

  /** @param isFresh whether it has just been revalidated. The mount never comes from a cache */
  async mountedFile(path: string, isFresh: boolean = false): Promise<MountedFile | undefined> {
    if (!isFresh) await this.#revalidate(path);
    return await this.#libc.mountedFile(path);
  }

  async fileSystem(path: string): Promise<FileSystemFacts | undefined> {
    return await this.#libc.fileSystem(path);
  }

  async create(path: string, mode: number, content?: Uint8Array<ArrayBuffer>): Promise<void> {
    const created = await Deno.open(path, { write: true, createNew: true, mode });
    if (content === undefined) return created.close();
    try {
      using file = created;
      await writeAll(file, content);
      await file.sync();
    } catch (error) {
      await this.unlink(path).catch(() => {}); // the first failure is the one to report
      throw error;
    }
  }

  async probe(path: string): Promise<number | undefined> {
    await this.create(path, 0o640);
    const facts = await this.lstat(path, true);
    await this.unlink(path, JUST_WRITTEN);
    return facts?.modifiedAt;
  }

  async write(path: string, content: Uint8Array<ArrayBuffer>, mode: number): Promise<void> {
    const create = (): Promise<Deno.FsFile> => Deno.open(path, { write: true, createNew: true, mode });
    using file = await create().catch(async (error) => {
      // An existing file is a leftover. It is not written through, as it may be a link.
      if (!["EEXIST", "ENOENT"].includes(errnoCode(error) ?? "")) throw error;
      await this.unlink(path); // it also revalidates a directory that is cached as missing
      return await create();
    });
    // The daemon's umask does not change the mode. So it need not be set by path, where somebody could have
    // replaced the file by a link. After a write, NFS would have to ask its server for it.
    const { mode: made } = await file.stat();
    if (((made ?? 0) & 0o777) !== mode) await Deno.chmod(path, mode);
    await writeAll(file, content);
    await file.sync();
  }

  async writeOnce(path: string, content: Uint8Array<ArrayBuffer>, mode: number): Promise<void> {
    const directory = parentOf(path);
    await this.mkdir(directory, 0o750);
    const temporary = `${directory}/.${crypto.randomUUID()}.tmp`;
    try {
      await this.write(temporary, content, mode);
      await this.link(temporary, path).catch((error) => {
        if (errnoCode(error) !== "EEXIST") throw error;
      });
    } finally {
      // a leftover does no harm, and the first failure is the one to report
      await this.unlink(temporary).catch(() => {});
    }
    await this.syncDirectory(directory);
  }

  async writeAt(
    path: string,
    offset: number,
    content: Uint8Array<ArrayBuffer>,
    consume?: boolean,
  ): Promise<void> {
    using file = await Deno.open(path, { write: true });
    await file.seek(offset, Deno.SeekMode.Start);
    await writeAll(file, content);
    if (consume) content.buffer.transfer(0);
    await file.sync();
  }

  async setAccess(path: string, mode: number, group: number | undefined): Promise<void> {
    if (group !== undefined) await Deno.chown(path, null, group);
    await Deno.chmod(path, mode);
  }

  async setModifiedAt(path: string, time: number): Promise<void> {
    await Deno.utime(path, new Date(), new Date(time));
  }

  async takeFromRoot(path: string, uid: number, gid: number, use: FileUse): Promise<Taken> {
    await this.#revalidate(path);
    const info = await Deno.lstat(path);
    if (!info.isFile) return "foreign";
    const forAll = use === "write" ? 0o006 : 0o004;
    if (info.uid === uid || ((info.mode ?? 0) & forAll) === forAll) return "usable";
    if (info.uid !== 0 || info.gid !== 0) return "foreign";
    const { lchown } = await import("node:fs/promises"); // Deno.chown follows links
    try {
      await lchown(path, uid, gid);
    } catch (error) {
      // The server squashes root, does not know the user, or exports a backing file for reading only.
      if (["EPERM", "EINVAL", "EROFS"].includes(errnoCode(error) ?? "")) return "foreign";
      throw error;
    }
    return "taken";
  }

  async rename(path: string, to: string, known?: JustWritten): Promise<void> {
    if (!known) await this.#revalidate(path);
    await Deno.rename(path, to);
  }

  async link(path: string, to: string, known?: JustWritten): Promise<void> {
    if (!known) await this.#revalidate(path);
    await Deno.link(path, to);
  }

  async unlink(path: string, limitBytes?: number | JustWritten): Promise<boolean> {
    if (limitBytes === undefined) await this.#revalidate(path);
    else if (limitBytes !== JUST_WRITTEN && 512 * ((await this.lstat(path))?.blocks ?? 0) > limitBytes) {
      throw new PosixError("EFBIG", `"${path}" is larger than ${limitBytes} bytes`, "storage");
    }
    return await absentAs(false, Deno.remove(path).then(() => true));
  }

  async mkdir(path: string, mode: number): Promise<boolean> {
    try {
      await Deno.mkdir(path, { mode });
    } catch (error) {
      if (errnoCode(error) === "EEXIST") return false;
      throw error;
    }
    await this.syncDirectory(parentOf(path));
    return true;
  }

  async rmdirIfEmpty(path: string): Promise<boolean> {
    const info = await this.lstat(path);
    if (!info?.isDirectory) return false; // Deno.remove would remove a file of that name
    try {
      await Deno.remove(path);
    } catch (error) {
      if (["ENOENT", "ENOTEMPTY", "EEXIST", "EBUSY"].includes(errnoCode(error) ?? "")) return false;
      throw error;
    }
    await this.syncDirectory(parentOf(path));
    return true;
  }

  async syncDirectory(path: string): Promise<void> {
    using directory = await Deno.open(path, { read: true });
    await directory.sync();
  }

  async syncDirectoryIfAny(path: string): Promise<void> {
    await this.#revalidate(path);
    await absentAs(undefined, this.syncDirectory(path));
  }

  async sequence(_directory: string, steps: readonly FileStep[]): Promise<StepResults> {
    return await runSteps(steps, ([call, ...args]) => Reflect.apply(this[call], this, args));
  }

  async sync(path: string): Promise<void> {
    using file = await Deno.open(path, { write: true });
    await file.sync();
  }

  async lock(path: string): Promise<number | undefined> {
    return await this.#libc.lock?.(path);
  }

  async unlock(_path: string, descriptor: number): Promise<void> {
    await this.#libc.close?.(descriptor);
  }

  async allocate(_path: string, descriptor: number, bytes: number): Promise<void> {
    await allocate(descriptor, bytes);
  }

  async reserve(path: string, bytes: number): Promise<boolean> {
    return await reserve(path, bytes);
  }

  async dataExtents(path: string, from: number): ReturnType<Files["dataExtents"]> {
    return await dataExtents(path, from);
  }

  async punchZeros(_path: string, descriptor: number, from: number): Promise<number | undefined> {
    return await punchZeros(descriptor, from);
  }

  async isLocked(path: string): Promise<boolean | undefined> {
    return await this.#libc.isLocked?.(path);
  }

  async run(path: string, id: string, program: FileProgram): Promise<ProgramEnd> {
    return await this.#programs.run(path, id, program);
  }

  async activity(path: string, id: string, sparesFile: boolean = false): Promise<string> {
    const pid = this.#programs.pidOf(id);
    const io = pid && this.#libc.findKernelFile?.(`/proc/${pid}/io`);
    if (sparesFile) return `${io}`;
    const { blocks, modifiedAt } = await this.lstat(path) ?? {}; // fallocate(2) counts as no I/O
    return `${io} ${blocks} ${modifiedAt}`;
  }

  stop(id: string): Promise<void> {
    this.#programs.stop(id);
    return Promise.resolve();
  }

  /** Whether the storage responds is unknown here. */
  refusal(): undefined {
    return undefined;
  }

  /**
   * Runs a check, and a call that does no harm if the check fails. On NFS their round trips overlap.
   * @throws the failure of the check, or else that of the call
   */
  async beside(check: () => Promise<void>, call: () => Promise<unknown>): Promise<unknown> {
    if (this.#spareThreads > 0 && this.#libc.hasNfsClient?.()) {
      return (await this.#overlap([check, call], (task) => task()))[1];
    }
    await check();
    return await call();
  }

  /**
   * Brings the kernel's cache of a file up to date, for this process and for QEMU. An NFS client believes for
   * up to a minute that a name is missing or present, and that size and times are as they were (nfs(5)). It
   * only doubts a name when it learns that the directory has changed. That directory may be cached as
   * missing, too. So the nearest one that is found is revalidated first.
   * @param isParentFresh whether its directory has just been revalidated
   */
  async #revalidate(path: string, isParentFresh: boolean = false): Promise<void> {
    if (!this.#libc.hasNfsClient?.()) return;
    if (!isParentFresh) {
      // If the name has come to mean another file, the next look-up fetches that with its attributes.
      const [parent] = await this.#revalidateAtOnce([`${parentOf(path)}/.`, path]);
      if (parent !== undefined) return;
    }
    for (let at = path; at !== "/" && !isParentFresh;) {
      at = parentOf(at);
      // The "." follows a symbolic link, which the root of the storage may be.
      if (await this.#libc.revalidate?.(`${at}/.`) !== undefined || !at.includes("/")) break;
    }
    await this.#libc.revalidate?.(path);
  }

  /** The inodes of those that were found. Empty, with nothing done, if too few threads are spare. */
  async #revalidateAtOnce(paths: readonly string[]): Promise<readonly (bigint | undefined)[]> {
    if (paths.length > 1 + this.#spareThreads) return [];
    return await this.#overlap(paths, async (path) => await this.#libc.revalidate?.(path));
  }

  /** Runs all tasks but one on spare threads. A failure waits for the rest, which still hold theirs. */
  async #overlap<T, R>(items: readonly T[], task: (item: T) => Promise<R>): Promise<R[]> {
    const taken = Math.max(0, items.length - 1);
    this.#spareThreads -= taken;
    try {
      return await allInOrder(items.map(task));
    } finally {
      this.#spareThreads += taken;
    }
  }
}

/**
 * Reads from the current position until the end of the file or `limitBytes`.
 * @param likelyBytes the expected number of bytes
 */
async function readUpTo(
  file: Deno.FsFile,
  limitBytes: number,
  likelyBytes: number,
): Promise<Uint8Array<ArrayBuffer>> {
  let content = new Uint8Array(Math.min(limitBytes, likelyBytes));
  let length = 0;
  while (length < limitBytes) {
    if (length === content.length) {
      const larger = new Uint8Array(Math.min(limitBytes, 2 * length));
      larger.set(content);
      content = larger;
    }
    const count = await file.read(content.subarray(length));
    if (count === null) break;
    length += count;
  }
  return length === content.length ? content : content.slice(0, length);
}

async function absentAs<T, A>(absent: A, attempt: Promise<T>): Promise<T | A> {
  try {
    return await attempt;
  } catch (error) {
    if (errnoCode(error) === "ENOENT") return absent;
    throw error;
  }
}
