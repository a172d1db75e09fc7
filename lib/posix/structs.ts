// SPDX-License-Identifier: GPL-2.0-or-later
/** sizeof(struct statx), statx(2); the same on every architecture. */
export const STATX_SIZE = 256;
/** STATX_BASIC_STATS: everything that stat(2) returns. */
export const STATX_BASIC = 0x7ff;
/** STATX_BTIME: the time of creation, which not every file system records. */
export const STATX_BTIME = 0x800;
/** STATX_MNT_ID, since Linux 5.8: the mount through which the file was reached. */
export const STATX_MOUNT_ID = 0x1000;
/** STATX_ATTR_MOUNT_ROOT, since Linux 5.8: something is mounted here. */
const ATTR_MOUNT_ROOT = 0x2000n;
/** STATX_ATTR_IMMUTABLE and STATX_ATTR_APPEND. */
const ATTR_IMMUTABLE = 0x30n;
/** sizeof(struct statvfs) on 64-bit glibc is 112. */
export const STATVFS_SIZE = 112;

/** ST_RDONLY of statvfs(3). */
const ST_RDONLY = 1n;

const S_IFMT = 0o170000;
const S_IFDIR = 0o040000, S_IFBLK = 0o060000, S_IFREG = 0o100000;

/** The fields of struct statx that are needed. */
export class Statx {
  readonly #view: DataView;

  constructor(buffer: Uint8Array<ArrayBuffer>) {
    this.#view = new DataView(buffer.buffer, buffer.byteOffset, buffer.byteLength);
  }

  /** Whether it is the root of a mount. Always false on older kernels. */
  get isMountRoot(): boolean {
    return (this.#view.getBigUint64(8, true) & ATTR_MOUNT_ROOT) !== 0n;
  }

  get isImmutable(): boolean {
    return (this.#view.getBigUint64(8, true) & ATTR_IMMUTABLE) !== 0n;
  }

  /** stx_mnt_id, or 0 on older kernels. */
  get mountId(): bigint {
    return this.#view.getBigUint64(144, true);
  }

  /** stx_mode: S_ISBLK. */
  get isBlockDevice(): boolean {
    return (this.#view.getUint16(28, true) & S_IFMT) === S_IFBLK;
  }

  /** stx_ino. */
  get inode(): bigint {
    return this.#view.getBigUint64(32, true);
  }

  /** stx_size, in bytes. */
  get bytes(): bigint {
    return this.#view.getBigUint64(40, true);
  }

  /**
   * stx_btime in nanoseconds since the epoch, or undefined if the file system does not record it (see
   * stx_mask).
   */
  get born(): bigint | undefined {
    return (this.#view.getUint32(0, true) & STATX_BTIME) === 0 ? undefined : this.#time(80);
  }

  /** stx_mtime in nanoseconds since the epoch. */
  get modified(): bigint {
    return this.#time(112);
  }

  /** stx_rdev_major:stx_rdev_minor, the device that a device node represents. */
  get deviceNumber(): string {
    return `${this.#view.getUint32(128, true)}:${this.#view.getUint32(132, true)}`;
  }

  /** stx_dev_major:stx_dev_minor, the file system that contains the file. */
  get fileSystem(): string {
    return `${this.#view.getUint32(136, true)}:${this.#view.getUint32(140, true)}`;
  }

  /** See Files.stamps. */
  get stamp(): string {
    const type = this.#view.getUint16(28, true) & S_IFMT;
    if (type !== S_IFREG && type !== S_IFDIR) return "";
    const changed = this.#view.getBigInt64(96, true) * 1_000n; // stx_ctime in whole seconds, as Deno has it
    return `${this.inode} ${this.bytes} ${this.modified / 1_000_000n} ${changed}`;
  }

  /** struct statx_timestamp { __s64 tv_sec; __u32 tv_nsec; … }. */
  #time(offset: number): bigint {
    return this.#view.getBigInt64(offset, true) * 1_000_000_000n +
      BigInt(this.#view.getUint32(offset + 8, true));
  }
}

/** What statvfs(3) tells of a file system. */
export interface FileSystemFacts {
  /** Its size, in bytes. */
  readonly capacity: number;
  /** How many bytes this process may still use. */
  readonly available: number;
  /** Missing if it has no fixed number of them, like Btrfs and CephFS. */
  readonly inodes?: { readonly total: number; readonly free: number };
  /** Whether the mount or the file system is read-only. */
  readonly readOnly: boolean;
}

/**
 * Reads struct statvfs. On 64-bit systems its fields have 8 bytes each: f_bsize, f_frsize, f_blocks, f_bfree,
 * f_bavail, f_files, f_ffree, …
 */
export function fileSystemFacts(buffer: Uint8Array<ArrayBuffer>): FileSystemFacts {
  const view = new DataView(buffer.buffer, buffer.byteOffset, buffer.byteLength);
  const fragment = view.getBigUint64(8, true);
  const inodes = { total: Number(view.getBigUint64(40, true)), free: Number(view.getBigUint64(48, true)) };
  return {
    ...inodes.total > 0 && inodes.free <= inodes.total && { inodes },
    capacity: Number(fragment * view.getBigUint64(16, true)),
    available: Number(fragment * view.getBigUint64(32, true)),
    readOnly: (view.getBigUint64(72, true) & ST_RDONLY) !== 0n,
  };
}

/** Whether less than 2 % of the inodes are free, and fewer than 10,000. */
export function lacksInodes({ inodes }: FileSystemFacts): boolean {
  return inodes !== undefined && inodes.free < Math.min(10_000, 0.02 * inodes.total);
}

/** struct flock of fcntl(2) has 32 bytes, and begins with `short l_type`. Zeros mean the whole file. */
const FLOCK_SIZE = 32;
const F_WRLCK = 1, F_UNLCK = 2;

/** A struct flock for an exclusive lock on a whole file. */
export function writeLock(): Int16Array<ArrayBuffer> {
  const lock = new Int16Array(FLOCK_SIZE / 2);
  lock[0] = F_WRLCK;
  return lock;
}

/** Whether F_OFD_GETLK has found another lock in the way of this one. */
export function isConflict([type]: Int16Array): boolean {
  return type !== F_UNLCK;
}
