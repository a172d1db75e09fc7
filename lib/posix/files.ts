// SPDX-License-Identifier: GPL-2.0-or-later
import type { VirtxError } from "../model/error.ts";
import type { MessageFields, MessageLike } from "../model/message.ts";
import type { DirectoryEntries } from "./directory_entries.ts";
import type { FileProgram, ProgramEnd } from "./file_programs.ts";
import type { FileIdentity, MountedFile } from "./libc.ts";
import type { FileSystemFacts } from "./structs.ts";

/** The properties of a file that lstat(2) returns. */
export interface FileFacts {
  readonly isFile: boolean;
  readonly isDirectory: boolean;
  readonly isSymlink: boolean;
  /** Bytes. */
  readonly size: number;
  /**
   * The space that it occupies on the storage, in blocks of 512 bytes. 0 if the file system does not report
   * it.
   */
  readonly blocks: number;
  /** The number of its names, which link(2) adds. */
  readonly links: number;
  /**
   * The time of the last write, in UTC milliseconds on the clock of the storage. 0 if the file system does
   * not report it.
   */
  readonly modifiedAt: number;
  /** Its owner, its group and its permission bits. */
  readonly uid?: number;
  readonly gid?: number;
  readonly mode?: number;
}

export type FileKind = Pick<FileFacts, "isDirectory" | "isSymlink">;

/**
 * Marks a small temporary file that the caller has just written, under a name that no other host writes. No
 * cache can be wrong about it, so it is not revalidated.
 */
export const JUST_WRITTEN = "just written";
export type JustWritten = typeof JUST_WRITTEN;

/** What a user wants to do with a file. Writing includes reading. */
export type FileUse = "read" | "write";

/**
 * The result of {@link Files.takeFromRoot}. `usable`: the user could use the file already. `foreign`: it is
 * somebody else's, no regular file, or the storage does not let root give it away.
 */
export type Taken = "taken" | "usable" | "foreign";

/** An error as plain data, which can be sent between threads. */
export interface FileFailure {
  readonly message: string;
  readonly message_fields?: MessageFields | undefined;
  /** The errno's name. */
  readonly code: string | undefined;
  /** The kind of a VirtxError. Undefined for other errors. */
  readonly kind: VirtxError["kind"] | undefined;
}

type StepCall = "mkdir" | "write" | "rename" | "link" | "unlink" | "names" | "syncDirectory";

/** A call in {@link Files.sequence}: its name and its arguments. */
export type FileStep = { [C in StepCall]: readonly [C, ...Parameters<Files[C]>] }[StepCall];

/** The results of the first steps of a sequence, and why the next one failed, if it did. */
export interface StepResults {
  readonly results: readonly unknown[];
  readonly failure?: FileFailure;
}

/**
 * File operations on shared storage. A missing file is a value, not an error, and durability is explicit.
 * Paths are absolute and on one file system. Errors carry the name of an errno, see errnoCode. If the storage
 * does not respond, operations are refused with VirtxError `unavailable`.
 *
 * No answer comes from an outdated cache of NFS: what another host had created, changed or removed before an
 * operation began, the operation sees.
 *
 * Each operation is a single request, so that it can be carried out elsewhere: see RemoteFiles.
 */
export interface Files {
  /**
   * lstat(2): the properties of the file itself; symbolic links are not followed. Undefined if there is none.
   */
  lstat(path: string): Promise<FileFacts | undefined>;
  /**
   * The same for a directory, a directory in it, one in that, and so on. Stops at the first that is missing
   * or not a directory. Only the first may be a link.
   */
  lstatDown(paths: readonly string[]): Promise<(FileKind | undefined)[]>;
  /**
   * For each file or directory, "<inode> <size> <mtime> <ctime>", or "-" if it is missing. Empty for anything
   * else, such as a symbolic link.
   * @param blocks only for a thread that has no other work, see ThriftyWorker
   */
  stamps(paths: readonly string[], blocks?: boolean): Promise<string[]>;
  /**
   * The whole content of a regular file. Fails with EFBIG if it has more than `limitBytes`. Undefined if
   * there is no file.
   */
  read(path: string, limitBytes: number): Promise<Uint8Array<ArrayBuffer> | undefined>;
  /**
   * The first bytes of a file, or those from an offset on. Fewer if it ends before.
   * @param isFresh whether the caller's previous call was an {@link lstat} of it, which has renewed the cache
   */
  readStart(
    path: string,
    bytes: number,
    offset?: number,
    isFresh?: boolean,
  ): Promise<Uint8Array<ArrayBuffer>>;
  /** The block checksums (block_sums.ts) of a range. */
  digests(path: string, offset: number, bytes: number): Promise<Uint8Array<ArrayBuffer>>;
  /** The names of the regular files in a directory. */
  names(directory: string): Promise<string[]>;
  /** The names of the directories in a directory. */
  directories(directory: string): Promise<string[]>;
  /**
   * What a directory has, for reports: on NFS, sizes and times may be a minute old.
   * @param only looks at these files instead of listing the directory
   */
  entries(directory: string, only?: readonly string[]): Promise<DirectoryEntries>;
  /** realpath(3): where a path leads, without symbolic links. Undefined if there is nothing. */
  realPath(path: string): Promise<string | undefined>;
  /** See Libc. */
  identity(path: string, options?: { readonly follow?: boolean }): Promise<FileIdentity | undefined>;
  /** See Libc. */
  mountedFile(path: string): Promise<MountedFile | undefined>;
  /** See Libc. */
  fileSystem(path: string): Promise<FileSystemFacts | undefined>;

  /**
   * Creates a file. The name must be free.
   * @param content is on stable storage when this resolves. If it cannot be written, the file is removed
   */
  create(path: string, mode: number, content?: Uint8Array<ArrayBuffer>): Promise<void>;
  /**
   * Creates and removes a file, which invalidates the cache of its directory. Returns the time on the
   * storage's clock.
   */
  probe(path: string): Promise<number | undefined>;
  /**
   * Creates a file with that content and mode, regardless of the umask, on stable storage. Removes an
   * existing one first.
   */
  write(path: string, content: Uint8Array<ArrayBuffer>, mode: number): Promise<void>;
  /**
   * Creates a file with that content, and its directory, durably. Keeps the file if it already exists. It is
   * written to a temporary file, which is then linked with link(2). So even if several programs do this at
   * the same time, only one content remains.
   */
  writeOnce(path: string, content: Uint8Array<ArrayBuffer>, mode: number): Promise<void>;
  /**
   * Overwrites bytes of an existing file, on stable storage.
   * @param consume takes over the content's whole buffer and frees it, so bulk data leaves no garbage
   */
  writeAt(path: string, offset: number, content: Uint8Array<ArrayBuffer>, consume?: boolean): Promise<void>;
  /** chmod(2), and chown(2) to a group if one is given. */
  setAccess(path: string, mode: number, group: number | undefined): Promise<void>;
  /** utimes(2). @param time as {@link FileFacts.modifiedAt} */
  setModifiedAt(path: string, time: number): Promise<void>;
  /** lchown(2) of a regular file that belongs to root, unless everybody may use it that way. */
  takeFromRoot(path: string, uid: number, gid: number, use: FileUse): Promise<Taken>;
  /** rename(2) */
  rename(path: string, to: string, known?: JustWritten): Promise<void>;
  /** link(2). Unlike rename(2), it never replaces a file. */
  link(path: string, to: string, known?: JustWritten): Promise<void>;
  /** unlink(2). Returns whether the name existed. Fails with EFBIG if it takes more than `limitBytes`. */
  unlink(path: string, limitBytes?: number | JustWritten): Promise<boolean>;
  /** mkdir(2), durable. Returns whether the directory was missing. */
  mkdir(path: string, mode: number): Promise<boolean>;
  /**
   * rmdir(2). Does nothing if the directory is gone or others already use it again. Returns whether it was
   * removed.
   */
  rmdirIfEmpty(path: string): Promise<boolean>;
  /** fsync(2) of a directory: makes earlier changes of the names in it durable. */
  syncDirectory(path: string): Promise<void>;
  /** The same for a directory that may be gone. */
  syncDirectoryIfAny(path: string): Promise<void>;
  /**
   * Makes calls on small files in order, until one fails or they have taken a while; trySteps goes on from
   * there. The mount is checked before each write, but an NFS server is only asked which storage it has
   * before the first. So each later write must need what an earlier one has created.
   * @param directory where the files are
   */
  sequence(directory: string, steps: readonly FileStep[]): Promise<StepResults>;

  /** fsync(2) of a file that may be large. */
  sync(path: string): Promise<void>;

  /** See Libc. The result is for {@link unlock}, which has to be called exactly once. */
  lock(path: string): Promise<number | undefined>;
  unlock(path: string, descriptor: number): Promise<void>;
  /** See dataExtents. */
  dataExtents(path: string, from: number): Promise<{ readonly offset: number; readonly length: number }[]>;
  /** See punchZeros. @param descriptor from {@link lock} */
  punchZeros(path: string, descriptor: number, from: number): Promise<number | undefined>;
  /** See allocate. @param descriptor from {@link lock} */
  allocate(path: string, descriptor: number, bytes: number): Promise<void>;
  /** See reserve. */
  reserve(path: string, bytes: number): Promise<boolean>;
  /** See Libc. */
  isLocked(path: string): Promise<boolean | undefined>;

  /**
   * Runs a program on an existing file until it ends. It gets the file that has the name now, even if another
   * one or a symbolic link takes its place.
   * @param id for {@link stop}; must be unique
   */
  run(path: string, id: string, program: FileProgram): Promise<ProgramEnd>;
  /** Kills the running program with this id, if there is one. */
  stop(id: string): Promise<void>;
  /**
   * A text that changes while the program that runs on this file reads, writes or allocates.
   * @param sparesFile leaves out allocations, and so does not ask the storage
   */
  activity(path: string, id: string, sparesFile?: boolean): Promise<string>;

  /**
   * The reason why the storage cannot be used at the moment, or undefined if it can, as far as is known.
   * Returns at once, without asking the storage.
   */
  refusal(): VirtxError | undefined;
}

/** Tells code that waits for a storage whether the storage responds. */
export interface Responsive {
  /** See {@link Files.refusal}. */
  refusal(): VirtxError | undefined;
  /**
   * Settles like the task. If the storage turns out to hang, it throws VirtxError `timeout` instead, and the
   * task continues on its own.
   * @param describe turns the reason into the message of that error
   */
  whileAnswering<T>(task: Promise<T>, describe?: (reason: string) => MessageLike): Promise<T>;
}

/** Storage that always responds. */
export const ALWAYS_RESPONSIVE: Responsive = {
  refusal: () => undefined,
  whileAnswering: (task) => task,
};

/** The operations of {@link Files} that access the storage. */
export type FileCall = Exclude<keyof Files, "refusal">;

/**
 * How to treat an operation that does not return. A read can be given up, because it has no effect. A write
 * cannot, because it may take effect at any time. The duration of a bulk write says nothing about the
 * storage.
 */
export type CallKind = "read" | "write" | "bulk" | "program";

export const CALL_KINDS: Readonly<Record<FileCall, CallKind>> = {
  lstat: "read",
  lstatDown: "read",
  stamps: "read",
  read: "read",
  readStart: "read",
  digests: "read",
  names: "read",
  directories: "read",
  entries: "read",
  realPath: "read",
  identity: "read",
  mountedFile: "read",
  fileSystem: "read",
  create: "write",
  probe: "write",
  write: "write",
  writeOnce: "write",
  writeAt: "write",
  setAccess: "write",
  setModifiedAt: "write",
  takeFromRoot: "write",
  rename: "write",
  link: "write",
  unlink: "write",
  mkdir: "write",
  rmdirIfEmpty: "write",
  syncDirectory: "write",
  syncDirectoryIfAny: "write",
  sequence: "write",
  sync: "bulk",
  run: "program",
  activity: "bulk", // NFS flushes a file before it tells its size
  dataExtents: "bulk",
  punchZeros: "bulk",
  allocate: "bulk",
  reserve: "bulk",
  // Locks wait for the whole grace period of an NFS server that has restarted.
  lock: "bulk",
  unlock: "bulk",
  isLocked: "bulk",
  stop: "read", // it has to get through while programs run
};

/** The parent directory of a path other than "/". */
export function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/")) || "/";
}
