// SPDX-License-Identifier: GPL-2.0-or-later
import { SHARED_ROOT } from "../model/paths.ts";
import { Libc } from "../posix/libc.ts";
import { LocalFiles } from "../posix/local_files.ts";
import { Tree } from "../posix/tree.ts";

/** Far more than the files of the setup have. */
const LIMIT_BYTES = 65_536;

/**
 * Does work on the shared storage as its server has it now. An NFS client believes for up to a minute that a
 * file is missing, such as the one that `virtxd init` has just written on another host.
 */
export async function onSharedStorage<T>(work: (tree: Tree) => Promise<T>): Promise<T> {
  using libc = Libc.open();
  return await work(new Tree(SHARED_ROOT, new LocalFiles(libc)));
}

/** Reads a small text file in that way. Undefined if there is none. @throws the errors of the storage */
export async function readShared(path: string): Promise<string | undefined> {
  const bytes = await onSharedStorage(({ files }) => files.read(path, LIMIT_BYTES));
  return bytes && new TextDecoder().decode(bytes);
}
