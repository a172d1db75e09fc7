// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, dirname, join, relative } from "node:path/posix";
import { isBelow } from "../model/paths.ts";
import type { Files } from "../posix/files.ts";
import { type Mount, mountOf } from "../posix/mounts.ts";

/**
 * The name that a file has in a directory, if any link or mount of this host leads there. Undefined if the
 * file is elsewhere. It need not exist yet.
 */
export async function nameWithin(
  directory: string,
  path: string,
  { files, mounts }: {
    readonly files: Pick<Files, "identity" | "realPath">;
    readonly mounts: readonly Mount[];
  },
): Promise<string | undefined> {
  const isThere = await files.identity(path, { follow: true }) !== undefined;
  const existing = isThere ? path : dirname(path);
  // Other tools may name anything, even a missing file or an invalid path.
  if (!isThere && await files.identity(existing, { follow: true }) === undefined) return undefined;
  const root = await files.realPath(directory);
  const real = await files.realPath(existing);
  if (root === undefined || real === undefined) return undefined;
  const file = isThere ? real : join(real, basename(path));
  const place = placesOf(file, mounts).find((place) => isBelow(place, root));
  return place && relative(root, place);
}

/** All paths that lead to a file without links. Its file system may be mounted more than once. */
function placesOf(file: string, mounts: readonly Mount[]): readonly string[] {
  const own = mountOf(file, mounts);
  if (own === undefined) return [file];
  const name = join(own.root, relative(own.path, file));
  return mounts
    .filter(({ device, root }) => device === own.device && (root === "/" || isBelow(name, root)))
    .map((mount) => ({ mount, place: join(mount.path, relative(mount.root, name)) }))
    .filter(({ mount, place }) => mountOf(place, mounts) === mount) // nothing is mounted over it
    .map(({ place }) => place);
}
