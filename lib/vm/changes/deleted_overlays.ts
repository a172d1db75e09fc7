// SPDX-License-Identifier: GPL-2.0-or-later
/** Keeps the overlays of other tools on their backing files when a deleted VM returns at other paths. */
import { errorDetail } from "../../model/error.ts";
import { mention, type MessageLike, msg } from "../../model/message.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Layers } from "../../storage/layers.ts";
import type { NamedBase, Trash } from "../../storage/trash.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";

/** Backing files by the original paths of their overlays. */
export type MovingOverlays = ReadonlyMap<string, NamedBase>;

/** The overlays whose headers would name another file, perhaps another VM's, once the entry's files move. */
export async function movingOverlays(
  trash: Pick<Trash, "basesIn">,
  entry: TrashEntry,
): Promise<MovingOverlays> {
  const isTrashed = (file: string): boolean => entry.files.some(({ path }) => path === file);
  return new Map(
    [...await trash.basesIn(entry)].filter(([overlay, base]) =>
      !isSnapshotFile(overlay) && (base.isRelative || isTrashed(base.path))
    ),
  );
}

/**
 * Corrects their headers.
 * @param paths the new paths by the original ones
 * @returns a warning for each that has failed
 */
export async function relinkOverlays(
  layers: Pick<Layers, "rebaseOverlay">,
  overlays: MovingOverlays,
  paths: Readonly<Record<string, string>>,
): Promise<readonly MessageLike[]> {
  const warnings: MessageLike[] = [];
  for (const [original, base] of overlays) {
    const overlay = paths[original] ?? original;
    await onStorage(
      msg`"${mention.path(overlay)}" still names its old backing file`,
      () => layers.rebaseOverlay(overlay, paths[base.path] ?? base.path, base.format),
    ).catch((error) => warnings.push(errorDetail(error)));
  }
  return warnings;
}
