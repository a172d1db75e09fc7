// SPDX-License-Identifier: GPL-2.0-or-later
import type {
  BackupTest,
  BackupVerification,
  Extent,
  Extents,
  LatestBackups,
} from "../../../model/api.gen.ts";
import type { Mode } from "../../../model/dry_run.ts";
import type { BackedUpDisk, Backup, BackupLabels, BackupOptions } from "../../../model/storage/backup.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { ChangeTracking } from "./change_tracking.ts";
import type { GuestFiles } from "../../../storage/guest_files.ts";
import type { BackupOwners, BackupPage, BackupQuery } from "./listing.ts";
import type { MessageLike } from "../../../model/message.ts";

/** Backups. Only {@link take} needs the VM's host. */
export interface BackupUseCases {
  /** It needs the VM's host, too. */
  readonly tracking: Pick<ChangeTracking, "end" | "expectDeletion">;
  /** Those of one VM, or of all, also of VMs that are deleted. The oldest first. */
  list(vm?: BackupOwners): Promise<readonly Backup[]>;
  /** Some of them. */
  page(query: BackupQuery): Promise<BackupPage>;
  /** The pools whose backups, of one VM or of any, this host cannot list although nothing hangs. */
  outOfSight(vm?: BackupOwners): Promise<readonly string[]>;
  /** When each VM was last backed up. Far cheaper than {@link list}. */
  latest(vms: readonly string[]): Promise<LatestBackups>;
  take(uuid: string, options: BackupOptions, control?: OperationControl): Promise<Backup>;
  /** The dry run of {@link take}. */
  checkTake(uuid: string, options: BackupOptions): Promise<MessageLike | undefined>;
  delete(vm: string, name: string, mode?: Mode): Promise<void>;
  /** Protects a backup or describes it, in each pool that has a copy. */
  label(vm: string, name: string, labels: BackupLabels, mode?: Mode): Promise<void>;
  /** Deletes a backup, after merging it into those that build on it. */
  fold(vm: string, name: string, control?: OperationControl, mode?: Mode): Promise<void>;
  /** Verifies one backup with its bases, or all. @throws VirtxError conflict: one is damaged */
  verify(vm: string, name?: string, control?: OperationControl): Promise<BackupVerification>;
  /** The dry run of {@link verify}. */
  checkVerify(vm: string, name?: string): Promise<unknown>;
  /** The domain XML, UEFI variables or TPM state in a backup, by file name. */
  readState(vm: string, name: string, file: string): Promise<Uint8Array<ArrayBuffer>>;
  /** Lets a restore copy these disks although they are damaged, until the result is disposed. */
  salvage(
    backup: Pick<Backup, "vm" | "name" | "includes">,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<AsyncDisposable & { readonly losses: readonly string[] }>;
  /** Opens the file systems in a backup. The errors only give the reason. */
  browse(vm: string, name: string, filesystem: string | undefined, signal: AbortSignal): Promise<GuestFiles>;
  /** What has data from an offset on, or has changed since another backup. `next` is where to go on. */
  extents(
    disk: BackedUpDisk,
    offset: number,
    since?: string,
  ): Promise<Extents>;
  /** A range, or as much of it as the disk has, with the size of the disk. */
  read(
    disk: BackedUpDisk,
    range: Extent,
  ): Promise<
    { readonly bytes: Uint8Array<ArrayBuffer>; readonly size: number; readonly damaged?: readonly Extent[] }
  >;
}

/** Restore drills. Any host that has the backup's pool can run one. */
export interface DrillUseCases {
  /** Boots a backup, and records the result. @throws VirtxError conflict: the guest did not come up */
  run(vm: string, name: string, deadlineS: number, control?: OperationControl): Promise<BackupTest>;
  /** The dry run. */
  check(vm: string, name: string): Promise<void>;
}

/** Their code is loaded by the first call. */
export interface LazyBackups {
  backups(): Promise<BackupUseCases>;
  drills(): Promise<DrillUseCases>;
}
