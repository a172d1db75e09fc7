// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The error for a storage that is full. wire/failure_kinds.ts gives it the status 507.
 * host/io_errors.ts reports the guests that a full storage has paused.
 */
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { floorSize } from "../model/sizes.ts";
import { errnoCode } from "../posix/errno.ts";

/**
 * Whether an error reports a lack of space. Only its code and errno count. Its message does not, because a
 * file name in it could contain any words.
 */
export function isDiskFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(errnoCode(error) ?? "") ||
    (error instanceof VirtxError && error.code === "no_space");
}

/**
 * The answer to a request that has found the storage full.
 * @param cause says what could not be done, and ends with the reason as qemu-img or the kernel gives it
 */
export function diskFull(cause: VirtxError, freeMiB: number, hint: MessageLike): VirtxError {
  return new VirtxError("no_space", msg`${cause.detail} (${floorSize(freeMiB)} are free)${hint}`, { cause });
}
