// SPDX-License-Identifier: GPL-2.0-or-later
import type { Disk } from "../model/vm.ts";
import type { CreatedDisk } from "./created_disk.ts";
import type { DiskFacts, DiskSizes } from "./image.ts";
import type { CheckDepth } from "./mount.ts";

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
 * One kind of storage for disks, such as image files. {@link Storage} chooses it by the path of a disk. The
 * errors only give the reason: Storage puts what has failed in front of it.
 */
export interface DiskSource {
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
}

/**
 * A disk to be created. With `isMirror`, it only gets the size of its source: QEMU copies the content.
 * `layers` are those of snapshots over the source, the top first.
 */
export type NewDisk = Disk & { readonly isMirror?: boolean; readonly layers?: readonly string[] };

/**
 * Creates disks in steps that the journal records, so that another process can finish or undo them after a
 * crash: first {@link plan}, which creates nothing, then {@link create}, and then {@link commit} or
 * {@link undo}. The last two may be repeated.
 */
export interface DiskCreator {
  /** @param tag letters, digits, "-" and "."; must be unique */
  plan(disk: Disk, tag: string): Promise<CreatedDisk>;
  create(created: CreatedDisk, disk: NewDisk, signal?: AbortSignal): Promise<void>;
  /** How much of a disk that is being created has been written so far, in MiB. */
  writtenMiB(created: CreatedDisk): Promise<number>;
  commit(created: CreatedDisk): Promise<void>;
  /** Removes whatever was created, and nothing else. */
  undo(created: CreatedDisk): Promise<void>;
}
