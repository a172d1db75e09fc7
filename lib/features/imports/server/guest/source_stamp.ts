// SPDX-License-Identifier: GPL-2.0-or-later
/** An original has no checksums, so its size and modification time tell whether it has changed. */
import type { DiskStream } from "../../../../model/disk_stream.ts";
import { VirtxError } from "../../../../model/error.ts";
import type { FileFacts } from "../../../../posix/files.ts";
import type { Tree } from "../../../../posix/tree.ts";
import { nameBelowRoot } from "../../../../storage/location.ts";

/** The DiskStream.source of imports. Their `origin` is the {@link stampOf} their base. */
export const IMPORT_SOURCE = "import";

/** @param tree /vms @throws VirtxError storage */
export async function factsOf(tree: Tree, base: string): Promise<FileFacts> {
  const facts = await tree.files.lstat(tree.at(`ds/${nameBelowRoot(base)}`));
  if (facts) return facts;
  throw new VirtxError("storage", `its data is still in "${base}", which is missing on this host`);
}

/** Leaves out the inode, which may differ between hosts, and the ctime, which a chmod changes. */
export function stampOf({ size, modifiedAt }: FileFacts): string {
  return `${size} ${modifiedAt}`;
}

/** See StreamSource.verify. */
export async function changeOf(tree: Tree, { base, origin }: DiskStream): Promise<string | undefined> {
  if (stampOf(await factsOf(tree, base)) === origin) return undefined;
  return `"${base}" has changed since the import began, so the original may be running`;
}
