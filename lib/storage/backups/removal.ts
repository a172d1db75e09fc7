// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import type { Outline } from "./backup_history.ts";
import { type BackupPlace, directoryOf, MANIFEST, rootIn, type StoredBackup } from "./layout.ts";
import { type BackupCatalog, type BackupStoreOptions, hasOtherName } from "./catalog.ts";
import { type BackupIntegrity } from "./integrity.ts";

/** A delete only trusts outlines within a series of deletes: nobody can undo it if a directory was edited. */
const DELETE_SERIES_MS = 10_000;

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly integrity: BackupIntegrity;
}

/** Deletes backups. */
export class BackupRemoval {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** Deletes a backup for good. @throws VirtxError conflict: another one builds on it */
  async delete(backup: StoredBackup, { isDryRun }: Mode = {}): Promise<void> {
    const { vm, pool, name } = backup;
    const needs = ({ parents }: Outline) =>
      parents.some((parent) =>
        backup.damaged.includes(MANIFEST) ? parent.name === name : parent.id === backup.manifest.id
      );
    const history = await this.#o.catalog.history(vm, pool, { maxAgeMs: DELETE_SERIES_MS });
    for (const child of history.filter(needs)) {
      // It may have lost its manifest since it was outlined.
      if ((await child.read())?.manifest.id !== child.id) continue;
      throw new VirtxError("conflict", `backup ${child.name} builds on it; delete that first`);
    }
    if (isDryRun) return;
    await this.#o.catalog.guard(backup, () => this.#o.catalog.directory(backup).remove(MANIFEST));
    if (hasOtherName(history, backup)) await this.#o.catalog.announceRename(pool);
    await this.discard(backup);
    const alert = await this.#o.integrity.alertText(vm, pool);
    if (alert === "" || alert?.includes(name)) await this.#o.integrity.review(vm, pool);
  }

  /** Removes a directory that has no manifest. May be repeated. */
  async discard(place: BackupPlace): Promise<void> {
    const { tree } = this.#o;
    if (!this.#o.catalog.pools.includes(place.pool) || (await tree.missing(directoryOf(place))).length > 0) {
      return;
    }
    const names = await tree.files.names(tree.at(directoryOf(place)));
    if (names.includes(MANIFEST)) return;
    await this.#o.catalog.guard(place, async () => {
      for (const name of names) await tree.files.unlink(this.#o.catalog.file(place, name));
      await tree.files.rmdirIfEmpty(tree.at(directoryOf(place)));
      await tree.files.rmdirIfEmpty(tree.at(`${rootIn(place.pool)}/${place.vm}`));
    });
  }
}
