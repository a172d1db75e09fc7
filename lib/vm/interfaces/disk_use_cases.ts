// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type BackupTest,
  type BackupVerification,
  type DiskUsage,
  type Extent,
  type LatestBackups,
  type SnapshotList,
} from "../../model/api.gen.ts";
import type { BackedUpDisk, Backup, BackupOptions } from "../../model/storage/backup.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { Image } from "../../model/storage/image.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import type { GuestFiles } from "../../features/backups/server/guestfs/guest_files.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { Workflow } from "./workflow.ts";

/** A revert with what comes before and after it. */
export interface RevertOptions {
  readonly name: string;
  /** Whether a running guest is stopped by force first. */
  readonly stop?: boolean | undefined;
  readonly start?: boolean | undefined;
  /** False boots the guest even if the snapshot has its memory. */
  readonly memory?: boolean | undefined;
  /** See VmBootOptions. */
  readonly hasQuota?: boolean | undefined;
}

/** The snapshots of this host's VMs. A VM must be off or run, unless something else is said. */
export interface SnapshotUseCases {
  list(uuid: string): Promise<SnapshotList>;
  take(uuid: string, options: SnapshotOptions, control?: OperationControl): Promise<void>;
  /** Returns the disks of a VM that is off to a snapshot. What was written after the last one is lost. */
  revert(uuid: string, name: string, control?: OperationControl): Promise<void>;
  /** The workflow around {@link revert}. It has the dry run. */
  reverting(uuid: string, options: RevertOptions): Promise<Workflow>;
  /** The snapshot is gone at once. If its files cannot be merged now, it warns, and they are merged later. */
  delete(uuid: string, name: string, control?: OperationControl): Promise<void>;
  /** Drops the list of snapshots after other tools have merged their layers. It deletes no file. */
  forget(uuid: string, control?: OperationControl): Promise<void>;
  /** Their dry runs. */
  readonly check: Pick<SnapshotUseCases, "take" | "delete" | "forget">;
}

/** The UUID of a VM, or a test of UUIDs. */
export type BackupOwners = string | ((uuid: string) => boolean);

/** Backups. Only {@link take} needs the VM's host. */
export interface BackupUseCases {
  /** Those of one VM, or of all, also of VMs that are deleted. The oldest first. */
  list(vm?: BackupOwners): Promise<readonly Backup[]>;
  /** The same without the pools that hang, which are `missing`. */
  listPartly(
    vm?: BackupOwners,
  ): Promise<{ readonly items: readonly Backup[]; readonly missing: readonly string[] }>;
  /** The pools whose backups, of one VM or of any, this host cannot list although nothing hangs. */
  outOfSight(vm?: BackupOwners): Promise<readonly string[]>;
  /** When each VM was last backed up. Far cheaper than {@link list}. */
  latest(vms: readonly string[]): Promise<LatestBackups>;
  take(uuid: string, options: BackupOptions, control?: OperationControl): Promise<Backup>;
  /** The dry run of {@link take}. */
  checkTake(uuid: string, options: BackupOptions): Promise<void>;
  delete(vm: string, name: string, mode?: Mode): Promise<void>;
  /** Verifies one backup with its bases, or all. @throws VirtxError conflict: one is damaged */
  verify(vm: string, name?: string, control?: OperationControl): Promise<BackupVerification>;
  /** The dry run of {@link verify}. */
  checkVerify(vm: string, name?: string): Promise<unknown>;
  /** The domain XML, UEFI variables or TPM state in a backup, by file name. */
  readState(vm: string, name: string, file: string): Promise<Uint8Array<ArrayBuffer>>;
  /** Opens the file systems in a backup. The errors only give the reason. */
  browse(vm: string, name: string, filesystem: string | undefined, signal: AbortSignal): Promise<GuestFiles>;
  /** What has data from an offset on, or has changed since another backup. `next` is where to go on. */
  extents(
    disk: BackedUpDisk,
    offset: number,
    since?: string,
  ): Promise<{ readonly items: readonly Extent[]; readonly next?: number }>;
  /** A range, or as much of it as the disk has, with the size of the disk. */
  read(
    disk: BackedUpDisk,
    range: Extent,
  ): Promise<{ readonly bytes: Uint8Array<ArrayBuffer>; readonly size: number }>;
}

/** Restore drills. Any host that has the backup's pool can run one. */
export interface DrillUseCases {
  /** Boots a backup, and records the result. @throws VirtxError conflict: the guest did not come up */
  run(vm: string, name: string, deadlineS: number, control?: OperationControl): Promise<BackupTest>;
  /** The dry run. */
  check(vm: string, name: string): Promise<void>;
}

/** Images that are made from VMs, and the VMs that need an image. */
export interface TemplateUseCases {
  /** Copies a VM of this host that is off into a new image. */
  make(uuid: string, name: string, control?: OperationControl): Promise<Image>;
  /** The dry run of {@link make}. */
  checkMake(uuid: string, name: string): Promise<void>;
  /** The VMs of all hosts that have a disk that is linked to an image. */
  dependents(name: string): Promise<readonly { readonly uuid: string; readonly name: string }[]>;
}

/** The space that the disks of this host's VMs take. */
export interface DiskSpaceUseCases {
  usage(uuid: string): Promise<readonly DiskUsage[]>;
  /** Frees the space of zeros in the thin files of a VM that is off. Tells how many MiB that was. */
  sparsify(uuid: string, control?: OperationControl, mode?: Mode): Promise<{ readonly freed: number }>;
}

/** Few hosts need these all the time, so their code is loaded by the first call. */
export interface DiskUseCases {
  snapshots(): Promise<SnapshotUseCases>;
  backups(): Promise<BackupUseCases>;
  drills(): Promise<DrillUseCases>;
  templates(): Promise<TemplateUseCases>;
  space(): Promise<DiskSpaceUseCases>;
}
