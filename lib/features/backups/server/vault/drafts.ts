// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A backup is written in a directory whose name is that of no backup, and renamed when it is complete. That
 * fails if the name is taken, so no backup is ever replaced. An interrupted draft stays for the next pull.
 */
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import type { BackupPlace, BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import {
  directoryOf,
  diskFile,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  rootIn,
} from "../../../../storage/backups/layout.ts";
import type { Content } from "../../../../storage/content.ts";
import type { Source } from "../../schema/vaults.ts";

/** Says which images the draft has. It is written once they exist. */
const LAYOUT = "draft.json";

/** The image of a disk in a draft. */
export interface DraftImage {
  readonly bytes: number;
  readonly isCompressed: boolean;
  /** The backup on which it builds, and the position of the disk there. */
  readonly base?: { readonly backup: StoredBackup; readonly disk: number } | undefined;
}

export function draftOf({ id, pool }: Pick<Source, "id" | "pool">, vm: string): BackupPlace {
  return { pool, vm, name: `pulling-${id}` };
}

/** Creates the images. Returns true if an earlier attempt has left the same ones, with some of the data. */
export async function openDraft(
  store: BackupStore,
  draft: BackupPlace,
  images: readonly DraftImage[],
): Promise<boolean> {
  const layout = JSON.stringify(
    images.map((
      { bytes, isCompressed, base },
    ) => [bytes, isCompressed, base?.backup.manifest.id, base?.disk]),
  );
  const directory = store.directory(draft);
  if (new TextDecoder().decode(await directory.read(LAYOUT, MANIFEST_MAX_BYTES)) === layout) {
    const kept = [LAYOUT, ...images.map((_, index) => diskFile(index))];
    for (const name of await directory.names()) {
      if (!kept.includes(name)) await store.removeState(draft, name);
    }
    return true;
  }
  await discardDraft(store, draft);
  for (const [index, { bytes, isCompressed, base }] of images.entries()) {
    const parent = base && store.file(base.backup, diskFile(base.disk));
    await store.createImage(
      draft,
      index,
      bytes,
      parent,
      undefined,
      isCompressed ? { isOrdered: false } : undefined,
    );
  }
  await store.writeState(draft, LAYOUT, new TextEncoder().encode(layout));
  return false;
}

/** The image of a disk in a draft, with its bases. */
export async function draftContent(
  store: BackupStore,
  draft: BackupPlace,
  images: readonly DraftImage[],
  disk: number,
): Promise<Content> {
  const base = images[disk]?.base;
  const below = base && await store.content(base.backup, base.backup.manifest.disks[base.disk]?.path ?? "");
  const bases = below ? [below, ...below.bases ?? []] : [];
  return { file: store.file(draft, diskFile(disk)), format: "qcow2", bases };
}

/** May be repeated. */
export async function discardDraft(store: BackupStore, draft: BackupPlace): Promise<void> {
  if ((await store.tree.missing(directoryOf(draft))).length > 0) return;
  for (const name of [LAYOUT, MANIFEST]) await store.removeState(draft, name);
  await store.discard(draft);
}

/** Gives a finished draft its name. @throws VirtxError conflict: that is taken */
export async function publishDraft(
  store: BackupStore,
  draft: BackupPlace,
  place: BackupPlace,
): Promise<void> {
  const { tree } = store;
  if (await tree.files.lstat(tree.at(directoryOf(place)))) {
    throw new VirtxError("conflict", msg`another backup named ${place.name} was made meanwhile`);
  }
  await store.guard(place, async () => {
    await tree.files.rename(tree.at(directoryOf(draft)), tree.at(directoryOf(place)));
    await tree.files.syncDirectory(tree.at(`${rootIn(place.pool)}/${place.vm}`));
  });
  await store.removeState(place, LAYOUT);
  await store.announceRename(place.pool);
}
