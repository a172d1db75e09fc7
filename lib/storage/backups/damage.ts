// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { errnoCode } from "../../posix/errno.ts";
import { type BackupPlace, MANIFEST, type StoredBackup } from "./layout.ts";

/** Errors that a damaged file causes. ZFS and Btrfs report corruption as EIO. */
const DAMAGE_ERRNOS: readonly (string | undefined)[] = ["ENOENT", "EIO", "EFBIG", "EISDIR"];

export function damageOf(backup: BackupPlace, file: string): VirtxError {
  const why = file === MANIFEST ? msg`is damaged` : msg`is damaged (checksum mismatch)`;
  return new VirtxError("conflict", msg`${safe(file)} of backup ${backup.name} ${why}`);
}

export function requireUndamaged(backup: StoredBackup, file: string): void {
  if (backup.damaged.includes(file)) throw damageOf(backup, file);
}

export function isConflict(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.kind === "conflict";
}

/** Turns the error of a damaged file into a value. A hung pool remains an error. */
export function ifDamaged<T>(value: T): (error: unknown) => T | Promise<T> {
  return (error) => DAMAGE_ERRNOS.includes(errnoCode(error)) ? value : Promise.reject(error);
}
