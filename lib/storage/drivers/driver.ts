// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import { DiskProvisioning } from "../../model/enums.ts";
import type { Disk } from "../../model/vm.ts";
import type { MeasuredContent } from "./content.ts";
import type { FileMark } from "./file_mark.ts";
import type { NativeDisks } from "./native.ts";
import type { DiskStream } from "../../model/disk_stream.ts";
import { inOva } from "../../model/storage/ova.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";

/** Identifies a disk on every host that shares it. */
export interface DiskIdentity {
  /** A text that differs between any two disks. Empty if the disk cannot be identified. */
  readonly identity: string;
  /**
   * When a file was created, in nanoseconds since the epoch, if the file system records it. Two file systems
   * can give two files the same inode number.
   */
  readonly born?: string;
  /** Virtual size. */
  readonly sizeMiB: number;
}

/**
 * One kind of storage (adding-a-driver.md). It has the optional parts that its traits declare. Errors only
 * give the reason: Disks puts what has failed in front of it.
 */
export interface StorageDriver {
  /**
   * Inspects an existing disk.
   * @throws VirtxError invalid: there is none, or QEMU must not open it; denied: it is not for VMs
   */
  inspect(path: string): Promise<DiskFacts>;
  /** The sizes of an existing disk, whatever else is wrong with it. */
  measure(path: string): Promise<DiskSizes>;
  /** Identifies an existing disk on every host that shares it. Throws as {@link inspect}. */
  identify(path: string, depth?: CheckDepth): Promise<DiskIdentity>;
  /** Creates disks of this kind. Undefined if only an administrator can do that. */
  readonly creator?: DiskCreator;
  /** Only for network pools. */
  readonly native?: NativeDisks;
  /**
   * Enlarges a block device, or another disk that no guest has open. That cannot be undone.
   * @throws VirtxError no_space
   */
  resize?(disk: Disk, mode: ResizeMode): Promise<void>;
  /** Permanently deletes the disk that was marked, and no later one of its name. May be repeated. */
  destroy?(path: string, mark: FileMark): Promise<void>;
  /** Makes a disk a device of this host. After disposal, it stays one only while QEMU has it open. */
  activate?(path: string): Promise<AsyncDisposable>;
}

/** A driver that has to write the added space tells its progress, and can be cancelled. */
export interface ResizeMode extends Mode {
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: (doneMiB: number, totalMiB: number) => void;
}

/**
 * A disk to be created. With `isMirror`, it only gets the size of its source: QEMU copies the content.
 * `layers` are those of snapshots over the source, the top first. `staged` is a source from outside the
 * pools that has been checked already.
 */
export type NewDisk = Disk & {
  readonly staged?: MeasuredContent;
  readonly isMirror?: boolean;
  /** Whether that mirror discards the holes of its source, instead of writing zeros. */
  readonly skipsHoles?: boolean | undefined;
  readonly fileCopy?: ExactCopy;
  /** Set if it begins as an empty overlay on its content. */
  readonly streamed?: { readonly vm: string; readonly stream: DiskStream };
  readonly layers?: readonly string[];
  /** Set if the source is read without QEMU's locks. The caller then checks that it has not changed. */
  readonly isSourceUnlocked?: boolean;
  /** The result of {@link DiskCreator.draft}. */
  readonly draft?: Uint8Array<ArrayBuffer> | undefined;
};

/** The last check before a volume is filled. @throws VirtxError conflict */
export function requireCopyable(disk: NewDisk, content: MeasuredContent | undefined): void {
  const isImported = inOva(disk.source ?? "") !== undefined && disk.backup === undefined;
  if (isImported && !disk.staged) throw new VirtxError("internal", "its source has not been verified");
  if (content !== undefined && toMiB(content.bytes) > disk.size) {
    throw new VirtxError("conflict", msg`what it is copied from has grown meanwhile; try again`);
  }
}

/** A file of a disk with snapshots that is copied byte for byte. */
export interface ExactCopy {
  readonly from: string;
  /** For a layer: the backing file of the copy. */
  readonly base: string | undefined;
  /** Whether the layer only gets the size of its original. */
  readonly isEmpty: boolean;
  readonly growToMiB: number | undefined;
}

/**
 * Creates disks in steps that the journal records, so that another process can finish or undo them after a
 * crash: first {@link plan}, which creates nothing, then {@link create}, and then {@link commit} or
 * {@link undo}. The last two may be repeated.
 */
export interface DiskCreator {
  /** @param tag letters, digits, "-" and "."; must be unique */
  plan(disk: Disk, tag: string): Promise<CreatedDisk>;
  /** Prepares an empty disk in memory, if that speeds up {@link create}. It leaves nothing to undo. */
  draft?(disk: NewDisk, signal?: AbortSignal): Promise<Uint8Array<ArrayBuffer> | undefined>;
  create(created: CreatedDisk, disk: NewDisk, signal?: AbortSignal): Promise<void>;
  /** How much of a disk that is being created has been written so far, in MiB. */
  writtenMiB(created: CreatedDisk): Promise<number>;
  commit(created: CreatedDisk): Promise<void>;
  /** Removes whatever was created, and nothing else. */
  undo(created: CreatedDisk): Promise<void>;
  /** Identifies a disk when its deletion is decided. Undefined if there is none. */
  mark(path: string): Promise<FileMark | undefined>;
  /** The pool of a disk, which need not exist yet. */
  poolOf(path: string): Promise<DiskPool>;
}

/** Where new disks take their space. */
export interface DiskPool {
  readonly path: string;
  freeMiB(): Promise<number | undefined>;
  /** See PoolRoom.trashHint. */
  trashHint?(): Promise<MessageLike>;
}

/**
 * The names of a disk while it is created. It is prepared under a temporary name and then linked to its path.
 * The temporary name stays until the disk is committed: both names have the same inode, which proves that the
 * file at the path is ours. All paths are as in the definition (below /vms/ds).
 */
export interface CreatedDisk {
  readonly path: string;
  readonly temp: string;
  /** The directories that did not exist when it was planned, the outermost first. */
  readonly directories: readonly string[];
}

/** What was found out about an existing disk. */
export interface DiskFacts {
  /** Virtual size, rounded up. */
  readonly sizeMiB: number;
  /** The same in bytes, for image files. */
  readonly bytes?: number;
  /**
   * Thick if all blocks are allocated that the guest can write; none for a block device, where it is unknown.
   */
  readonly prov: DiskProvisioning;
  readonly format: "qcow2" | "raw";
  /** The space it takes on the storage, rounded up. */
  readonly physicalMiB: number;
  /**
   * Whether a qcow2 image was not closed properly, or is in use with lazy refcounts. QEMU repairs it when it
   * opens it.
   */
  readonly dirty: boolean;
}

/** The sizes of a disk in bytes, as libvirt reports them for a domain that is off. */
export interface DiskSizes {
  /** The size that the guest sees. */
  readonly capacity: number;
  /** The space that it uses on the storage. */
  readonly allocation: number;
  /** The length of its file. */
  readonly physical: number;
}

/** Converts bytes to MiB, rounded up: 0 would mean "unset". */
export function toMiB(bytes: number): number {
  return Math.ceil(bytes / (1 << 20));
}

/** How closely the storage is checked. */
export interface CheckDepth {
  /**
   * The last check counts if it has found no fault, and the storage is still mounted as it was. That takes
   * two calls instead of twenty. It is meant for periodic work, not for the changes that users ask for.
   */
  readonly atGlance?: boolean;
}
