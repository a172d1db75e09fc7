// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Outline } from "./backup_history.ts";
import {
  type BackupPlace,
  directoryOf,
  EXPIRED,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  PROTECTED,
  rootIn,
  type StoredBackup,
} from "./layout.ts";
import { type BackupCatalog, type BackupStoreOptions, hasOtherName } from "./catalog.ts";
import { type BackupIntegrity } from "./integrity.ts";
import type { BackupHolds } from "./holds.ts";
import { parentsOf } from "./backup_manifest.ts";
import { BACKUP_NAME } from "../../model/storage/backup.ts";

/** A delete only trusts outlines within a series of deletes: nobody can undo it if a directory was edited. */
const DELETE_SERIES_MS = 10_000;

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly integrity: BackupIntegrity;
  readonly holds: BackupHolds;
}

/** Deletes backups. */
export class BackupRemoval {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /**
   * Deletes a backup for good, with the expired backups that only it has needed. See also `releasesBases`.
   * @throws VirtxError conflict: another one builds on it
   */
  async delete(backup: StoredBackup, { isDryRun }: Mode = {}): Promise<void> {
    await this.#o.holds.requireUnprotected(backup);
    const dependents = await this.#dependents(backup);
    const listed = dependents.at(-1);
    if (listed && !listed.isExpired) {
      if (dependents.some(({ manifest }) => manifest.releasesBases)) {
        await this.#o.holds.requireUnpinned(backup);
        if (isDryRun || await this.#markExpired(backup)) return;
      }
      throw new VirtxError(
        "conflict",
        msg`backup ${listed.name} builds on it; delete that first, or use --fold`,
      );
    }
    for (const one of [backup, ...dependents]) await this.#o.holds.requireUnpinned(one);
    if (isDryRun) return;
    for (const orphan of dependents.toReversed()) await this.#remove(orphan);
    await this.#removeWithBases(backup);
  }

  /** Deletes a backup, or marks it as expired if others build on it. Returns false if it has to stay. */
  async expire(backup: StoredBackup): Promise<boolean> {
    if (backup.files?.includes(PROTECTED) || await this.#o.holds.isHeld(backup)) return false;
    if ((await this.#dependents(backup)).every(({ isExpired }) => isExpired)) {
      await this.delete(backup);
      return true;
    }
    return await this.#markExpired(backup);
  }

  async #markExpired(backup: StoredBackup): Promise<boolean> {
    const { catalog, holds } = this.#o;
    await catalog.writeState(backup, EXPIRED, new Uint8Array());
    // A live restore that has pinned it meanwhile could never verify a backup that is not listed.
    if (await holds.restoredDisk(backup) === undefined && !await holds.isProtected(backup)) return true;
    await catalog.removeState(backup, EXPIRED);
    return false;
  }

  /** Deletes the expired backups that nothing needs any more, and what a crash has left of such. */
  async sweep(vm: string, pool: string): Promise<void> {
    const { catalog, holds, tree, fault } = this.#o;
    const backups = await catalog.listWithExpired(vm, pool);
    const needed = new Set<string>();
    for (const [at, backup] of [...backups.entries()].reverse()) {
      // A damaged manifest does not tell its parent, and may yet be repaired.
      const isNeeded = needed.has(backup.manifest.id) || backups[at + 1]?.damaged.includes(MANIFEST);
      if (!backup.isExpired || isNeeded || await holds.isHeld(backup)) {
        for (const { id } of parentsOf(backup.manifest)) needed.add(id);
        continue;
      }
      await this.#remove(backup);
      await fault?.("removed");
    }
    const complete = new Set(backups.map(({ name }) => name));
    for (const name of await tree.directories(`${rootIn(pool)}/${vm}`)) {
      if (complete.has(name) || !BACKUP_NAME.test(name)) continue;
      if (await tree.files.lstat(catalog.file({ vm, pool, name }, EXPIRED))) {
        await this.discard({ vm, pool, name });
      }
    }
  }

  /** The backups that build on one, directly or not, up to the first that has not expired. */
  async #dependents(backup: StoredBackup, ignored?: StoredBackup): Promise<readonly StoredBackup[]> {
    const history = await this.#o.catalog.history(backup.vm, backup.pool, { maxAgeMs: DELETE_SERIES_MS });
    const ids = new Set(history.map(({ id }) => id));
    const found = [backup];
    for (const base of found) {
      const isBase = ({ name, id }: Outline["parents"][number]): boolean =>
        base.damaged.includes(MANIFEST) ? name === base.name : id === base.manifest.id;
      for (const entry of history) {
        if (entry.name === ignored?.name || found.some(({ name }) => name === entry.name)) continue;
        // An outline whose parent is gone may date from before a fold.
        if (!entry.parents.some((parent) => isBase(parent) || !ids.has(parent.id))) continue;
        const child = await entry.read();
        if (child === undefined || !parentsOf(child.manifest).some(isBase)) continue;
        found.push(child);
        if (!child.isExpired) return found.slice(1);
      }
    }
    return found.slice(1);
  }

  async #removeWithBases(backup: StoredBackup): Promise<void> {
    const { catalog } = this.#o;
    const bases: StoredBackup[] = [];
    for (const name of new Set(parentsOf(backup.manifest).map(({ name }) => name))) {
      const base = await catalog.read({ ...backup, name });
      if (!base?.isExpired || (await this.#dependents(base, backup)).length > 0) continue;
      // Listed again, so that a crash leaves nothing that takes space unseen.
      await catalog.removeState(base, EXPIRED);
      bases.push(base);
    }
    await this.#remove(backup);
    for (const base of bases) await this.#removeWithBases(base);
  }

  async #remove(backup: StoredBackup): Promise<void> {
    const { vm, pool, name } = backup;
    const history = this.#o.catalog.remembered(backup);
    const directory = this.#o.catalog.directory(backup);
    const manifest = backup.damaged.includes(MANIFEST)
      ? undefined
      : await directory.read(MANIFEST, MANIFEST_MAX_BYTES);
    await this.#o.catalog.guard(backup, () => directory.remove(MANIFEST));
    // A live restore pins first and then reads the manifest, so one of the two sees the other.
    await this.#o.holds.requireUnpinned(backup).catch(async (error) => {
      if (manifest) await this.#o.catalog.writeState(backup, MANIFEST, manifest);
      throw error;
    });
    if (backup.isExpired) await this.#o.fault?.("unlisted");
    if (!history?.length || hasOtherName(history, backup)) await this.#o.catalog.announceRename(pool);
    await this.discard(backup);
    const alert = await this.#o.integrity.alertText(vm, pool);
    if (alert === "" || alert?.includes(name)) await this.#o.integrity.review(vm, pool);
  }

  /**
   * Removes a directory that has no manifest. May be repeated.
   * @throws VirtxError vm_busy: an abandoned task may still write to it
   */
  async discard(place: BackupPlace): Promise<void> {
    const { tree, catalog } = this.#o;
    if (!catalog.pools.includes(place.pool)) return;
    const isUnsettled = catalog.writes.isUnsettled(place);
    const isMissing = (await tree.missing(directoryOf(place))).length > 0;
    if (isUnsettled) {
      throw new VirtxError(
        "vm_busy",
        msg`pool ${place.pool} has yet to finish a write of backup ${place.name}`,
      );
    }
    if (isMissing) return;
    const names = await tree.files.names(tree.at(directoryOf(place)));
    if (names.includes(MANIFEST)) return;
    await this.#o.catalog.guard(place, async () => {
      // The host that has made it may still be waiting for the pool to rename its manifest.
      if (!await catalog.directory(place).withdraw(MANIFEST)) return;
      // The marker goes last, since `sweep` recognizes the directory by it.
      names.sort((a, b) => Number(a === EXPIRED) - Number(b === EXPIRED));
      for (const name of names) await tree.files.unlink(this.#o.catalog.file(place, name));
      await tree.files.rmdirIfEmpty(tree.at(directoryOf(place)));
      await tree.files.rmdirIfEmpty(tree.at(`${rootIn(place.pool)}/${place.vm}`));
    });
  }
}
