// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { FileIdentity } from "../../posix/libc.ts";

/**
 * Identifies the file that a path named at some moment. It can be stored, is valid on all hosts that share
 * the file system, and stays the same when the file is moved within it. 64-bit numbers are strings, since
 * JSON numbers are not exact.
 */
export const FileMark = z.object({
  inode: z.string(),
  bytes: z.int().min(0),
  /** Creation time in nanoseconds since the epoch, if the file system has it. */
  born: z.string().optional(),
  modified: z.string(),
}).readonly();
export type FileMark = z.output<typeof FileMark>;

/** The mark of an existing file. */
export function markOf({ inode, bytes, born, modified }: FileIdentity): FileMark {
  return {
    inode: String(inode),
    bytes: Number(bytes),
    ...(born !== undefined && { born: String(born) }),
    modified: String(modified),
  };
}

/**
 * Whether two marks identify the same file. The inode number alone does not, since it is soon reused. Without
 * a creation time, the last change of the content has to do: a disk that was written to in between then
 * counts as a different file, and is kept.
 */
export function isSameFile(one: FileMark, two: FileMark): boolean {
  if (one.inode !== two.inode || one.bytes !== two.bytes) return false;
  const isBirthTold = one.born !== undefined && two.born !== undefined;
  return isBirthTold ? one.born === two.born : one.modified === two.modified;
}

/**
 * Whether `found` is the marked file, or its copy on storage that was moved or restored. A copy has a new
 * inode, but keeps the size and the modification time, which tar and some file systems truncate.
 */
export function isSameOrCopy(found: FileMark, mark: FileMark): boolean {
  const times = [0, 2, 3, 9].map((digits) =>
    mark.modified.slice(0, mark.modified.length - digits) + "0".repeat(digits)
  );
  return isSameFile(found, mark) || (found.bytes === mark.bytes && times.includes(found.modified));
}
