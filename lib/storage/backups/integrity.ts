// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Backup } from "../../model/storage/backup.ts";
import { VirtxError } from "../../model/error.ts";
import { mention, msg } from "../../model/message.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { PARALLEL_READS } from "./backup_history.ts";
import { type Hashing, matchesChecksums, readChecked } from "./checksums.ts";
import type { ReadRange } from "../qcow2_reader.ts";
import {
  type BackupFile,
  type BackupPlace,
  DAMAGED,
  directoryOf,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  rootIn,
  type StoredBackup,
  VERIFIED,
} from "./layout.ts";
import { damageOf, ifDamaged } from "./damage.ts";
import type { BackupCatalog, BackupStoreOptions } from "./catalog.ts";
import { type BackupChains } from "./chains.ts";

/** How many of the newest backups a backup or a verification checks for missing files itself. */
const RECENT_BACKUPS = 10;

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly chains: BackupChains;
}

/** Checks files against their checksums, and records and reports damage. */
export class BackupIntegrity {
  readonly #o: Options;
  /** The VMs whose older backups {@link reviewSome} has left out, by the directory of their backups. */
  readonly #unreviewed = new Map<string, Omit<BackupPlace, "name">>();

  constructor(options: Options) {
    this.#o = options;
  }

  /**
   * Compares backups with their checksums, and records the result. A repaired file loses its marker.
   * @param now UTC milliseconds
   * @returns the backups with the damage that was found
   */
  async verify(
    backups: readonly StoredBackup[],
    now: number,
    hashing: Hashing,
  ): Promise<readonly StoredBackup[]> {
    const results: StoredBackup[] = [];
    for (const backup of backups) results.push(await this.#verifyOne(backup, now, hashing));
    return results;
  }

  async #verifyOne(backup: StoredBackup, now: number, hashing: Hashing): Promise<StoredBackup> {
    const { catalog } = this.#o;
    const damaged: string[] = backup.damaged.filter((name) => name === MANIFEST);
    for (const one of this.filesOf(backup)) {
      if (!await this.matches(one, hashing)) {
        const folded = await catalog.wasFolded(backup) && await catalog.read(backup);
        if (folded) return await this.#verifyOne(folded, now, hashing);
        damaged.push(one.name);
        await this.condemn(one);
      } else if (backup.damaged.includes(one.name)) await catalog.removeState(backup, one.name + DAMAGED);
    }
    await this.#mark(backup, VERIFIED, String(now));
    return { ...backup, damaged, files: backup.files && [...backup.files, VERIFIED] };
  }

  /**
   * Describes a VM's backups in a pool, and updates its alert.
   * @param fresh results that a full or read-only pool may have failed to record
   */
  async review(vm: string, pool: string, fresh: readonly StoredBackup[] = []): Promise<readonly Backup[]> {
    const { alerts, log } = this.#o;
    if (!this.#o.catalog.pools.includes(pool)) return [];
    const known = new Map(fresh.map((backup) => [directoryOf(backup), backup]));
    const stored = [...await this.#o.catalog.list(vm, [pool]), ...fresh.filter((one) => one.isExpired)];
    const backups = await this.#o.chains.describe(
      stored.map((backup) => known.get(directoryOf(backup)) ?? backup),
    );
    await alerts.set(vm, pool, backups).catch((error) =>
      logFailure(log, "warn", "cannot update the alert about damaged backups", error, { vm, pool })
    );
    return backups;
  }

  /**
   * {@link review} of some backups and the newest ones. If any damage is known or found, of all. Otherwise
   * the older ones are left to {@link reviewRest}, so that the caller does not wait for a long history.
   */
  async reviewSome(vm: string, pool: string, fresh: readonly StoredBackup[]): Promise<readonly Backup[]> {
    if (await this.alertText(vm, pool) !== undefined) return await this.review(vm, pool, fresh);
    const history = await this.#o.catalog.history(vm, pool);
    const known = new Map(fresh.map((backup) => [backup.name, backup]));
    const chosen = history.filter(({ name }, at) => known.has(name) || at >= history.length - RECENT_BACKUPS);
    if (chosen.length < history.length) this.#unreviewed.set(`${rootIn(pool)}/${vm}`, { vm, pool });
    const stored = await mapConcurrently(
      PARALLEL_READS,
      chosen,
      async (one) => known.get(one.name) ?? await one.read(),
    );
    const backups = await this.#o.chains.describe(stored.filter((backup) => backup !== undefined));
    return backups.every(({ flaw }) => flaw === "") ? backups : await this.review(vm, pool, fresh);
  }

  /** Reviews what {@link reviewSome} has left out. What fails remains for the next call. */
  async reviewRest(): Promise<void> {
    for (const [directory, { vm, pool }] of [...this.#unreviewed]) {
      this.#unreviewed.delete(directory);
      await this.review(vm, pool).catch((error) => {
        this.#unreviewed.set(directory, { vm, pool });
        logPeriodicFailure(this.#o.log, "cannot look for missing files in backups", error, { vm, pool });
      });
    }
  }

  /** Empty if it cannot be read. */
  async alertText(vm: string, pool: string): Promise<string | undefined> {
    return await this.#o.alerts.text(vm, pool).catch(() => "");
  }

  /** Updates the alert about a backup that an administrator has removed. */
  async reviewIfGone(place: BackupPlace): Promise<void> {
    const { vm, pool } = place;
    // A local pool of another host may have the same path.
    if (!this.#o.catalog.pools.includes(pool) || this.#o.pools.isLocal(`${IMAGES_ROOT}/${rootIn(pool)}`)) {
      return;
    }
    if (await this.#o.catalog.read(place) === undefined) await this.review(vm, pool);
  }

  /** The files that have checksums. */
  filesOf(backup: StoredBackup): readonly BackupFile[] {
    return Object.keys(backup.manifest.checksums ?? {}).map((name) => ({
      backup,
      name,
      file: this.#o.catalog.file(backup, name),
    }));
  }

  async matches({ backup, name, file }: BackupFile, hashing: Hashing): Promise<boolean> {
    const checksum = backup.manifest.checksums?.[name];
    return !checksum ||
      await matchesChecksums(this.#o.tree.files, file, checksum, hashing).catch(ifDamaged(false));
  }

  reader(one: BackupFile): ReadRange {
    const { files } = this.#o.tree;
    return async (bytes, offset) => {
      if (!one.backup.manifest.checksums) return await files.readStart(one.file, bytes, offset);
      const data = await readChecked(files, one.file, bytes, offset).catch(ifDamaged(undefined));
      if (data === undefined) throw await this.condemn(one);
      return data;
    };
  }

  /** Records that a file is damaged, and returns the error that says so. */
  async condemn({ backup, name }: BackupFile): Promise<VirtxError> {
    // This throws if the whole pool fails, which says nothing about the file.
    if (!await this.#o.catalog.directory(backup).read(MANIFEST, MANIFEST_MAX_BYTES)) {
      return new VirtxError("conflict", msg`backup ${backup.name} is gone`);
    }
    if (await this.#o.catalog.wasFolded(backup)) {
      return new VirtxError(
        "conflict",
        msg`older backups were folded into ${mention.value(backup.name)} meanwhile; try again`,
      );
    }
    this.#o.log.warn("a backup is damaged", { vm: backup.vm, backup: backup.name, file: name });
    await this.#mark(backup, name + DAMAGED, "");
    await this.review(backup.vm, backup.pool, [{ ...backup, damaged: [...backup.damaged, name] }]);
    return damageOf(backup, name);
  }

  /** A failure is only logged: backups in a full or read-only pool can still be verified. */
  async #mark(backup: StoredBackup, name: string, text: string): Promise<void> {
    const { log } = this.#o, file = this.#o.catalog.file(backup, name);
    await this.#o.catalog.writeState(backup, name, new TextEncoder().encode(text)).catch((error) =>
      logFailure(log, "warn", "cannot record the verification of a backup", error, { file })
    );
  }
}
