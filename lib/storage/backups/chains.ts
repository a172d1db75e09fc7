// SPDX-License-Identifier: GPL-2.0-or-later
import { type Backup, BACKUP_CHAIN_MAX, STATE_FILES } from "../../model/storage/backup.ts";
import { VirtxError } from "../../model/error.ts";
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { parseIfJson } from "../../std/json.ts";
import { PARALLEL_READS } from "./backup_history.ts";
import { StoredTest } from "./backup_manifest.ts";
import { mispairing } from "./pairing.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import {
  type BackupFile,
  type BackupPlace,
  directoryOf,
  diskFile,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  type StoredBackup,
  TESTED,
  VERIFIED,
} from "./layout.ts";
import { ifDamaged, isConflict, requireUndamaged } from "./damage.ts";
import type { BackupCatalog, BackupStoreOptions } from "./catalog.ts";

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
}

/** Follows backups to their bases, and tells whether they can be restored. */
export class BackupChains {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** Backups as the API shows them. Bases that are not among them are read. */
  async describe(backups: readonly StoredBackup[], signal?: AbortSignal): Promise<readonly Backup[]> {
    const known = new Map<string, StoredBackup | Promise<StoredBackup | undefined>>(
      backups.map((backup) => [directoryOf(backup), backup]),
    );
    const readOnce = (place: BackupPlace): StoredBackup | Promise<StoredBackup | undefined> => {
      const backup = known.get(directoryOf(place)) ?? this.#o.catalog.read(place);
      known.set(directoryOf(place), backup);
      return backup;
    };
    const latest = new Map<string, Promise<StoredBackup | undefined>>();
    const latestOnce = ({ vm, pool }: BackupPlace): Promise<StoredBackup | undefined> | undefined => {
      if (!latest.has(vm)) latest.set(vm, this.#o.catalog.latest(vm, pool, Date.now()));
      return latest.get(vm);
    };
    const lengths = new Map<string, Promise<number | undefined>>();
    return await mapConcurrently(PARALLEL_READS, backups, async (backup): Promise<Backup> => {
      const { vm, name, pool, manifest: { taken, consistency, job, vmdef, disks } } = backup;
      const scheduled = backup.manifest.scheduled || job !== undefined;
      let flaw = "", checksums = backup.manifest.checksums !== undefined;
      let doubt: string | undefined;
      for (const { path } of disks) {
        try {
          const chain = await this.chain(backup, path, readOnce, lengths);
          checksums &&= chain.every((link) => link.backup.manifest.checksums);
          doubt ??= chain.find((link) => link.doubt)?.doubt;
        } catch (error) {
          if (!isConflict(error)) throw error;
          flaw = error.message;
        }
      }
      const def = storedVmdef(
        vmdef ?? backups.findLast((one) => one.vm === vm && one.manifest.vmdef)?.manifest.vmdef ??
          (await latestOnce(backup))?.manifest.vmdef,
      ) ?? normaliseVmdef({ name: vm });
      const time = await this.#readMarker(backup, VERIFIED, 32);
      const verified = Number(/^\d{1,13}$/.exec(new TextDecoder().decode(time))?.[0] ?? 0);
      const shown = disks.map(({ path, id, bytes, physical, parent, why }) => {
        return { path, ...id && { id }, bytes, physical, parent: parent?.name ?? "", why };
      });
      const tested = await this.#readMarker(backup, TESTED, MANIFEST_MAX_BYTES);
      const test = tested && StoredTest.safeParse(parseIfJson(tested)).data;
      const includes = STATE_FILES.filter((name) => backup.manifest.checksums?.[name]);
      const state = { flaw, checksums, verified, includes, job, ...doubt && { doubt }, ...test && { test } };
      return { vm, name, pool, taken, consistency, scheduled, vmdef: def, disks: shown, ...state };
    }, signal);
  }

  async #readMarker(backup: StoredBackup, name: string, limitBytes: number): Promise<Uint8Array | undefined> {
    if (backup.files?.includes(name) === false) return undefined;
    return await this.#o.tree.files.read(this.#o.catalog.file(backup, name), limitBytes).catch(
      ifDamaged(undefined),
    );
  }

  /**
   * The files from which a disk is restored, the latest first.
   * @param lengths of the files that were looked at already
   * @throws VirtxError conflict: one is missing, damaged or mispaired; invalid: the backup lacks the disk
   */
  async chain(
    backup: StoredBackup,
    path: string,
    read: (place: BackupPlace) => StoredBackup | undefined | Promise<StoredBackup | undefined> = (place) =>
      this.#o.catalog.read(place),
    lengths = new Map<string, Promise<number | undefined>>(),
  ): Promise<readonly BackupFile[]> {
    const chain: BackupFile[] = [];
    let doubt: string | undefined;
    for (const name of [MANIFEST, ...STATE_FILES]) requireUndamaged(backup, name);
    for (let at = backup; chain.length < BACKUP_CHAIN_MAX;) {
      const index = at.manifest.disks.findIndex((disk) => disk.path === path);
      const [disk, file] = [at.manifest.disks[index], this.#o.catalog.file(at, diskFile(index))];
      if (disk === undefined && at === backup) throw new VirtxError("invalid", "it has no such disk");
      if (!lengths.has(file)) {
        lengths.set(
          file,
          this.#o.tree.files.lstat(file).then((facts) => facts?.isFile ? facts.size : undefined),
        );
      }
      const length = await lengths.get(file);
      if (disk === undefined || length !== disk.length) {
        throw new VirtxError("conflict", `a file of backup ${at.name} is missing or damaged`);
      }
      requireUndamaged(at, diskFile(index));
      chain.push({ backup: at, name: diskFile(index), file, doubt });
      if (disk.parent === undefined) return chain;
      const parent = await read({ pool: at.pool, vm: at.vm, name: disk.parent.name });
      if (parent) requireUndamaged(parent, MANIFEST);
      if (parent?.manifest.id !== disk.parent.id) {
        throw new VirtxError("conflict", `backup ${disk.parent.name} is gone`);
      }
      const mispaired = mispairing(at.name, disk, parent);
      if (mispaired?.isCertain) throw new VirtxError("conflict", mispaired.reason);
      doubt = mispaired?.reason;
      at = parent;
    }
    throw new VirtxError("conflict", "its backups have a circular dependency");
  }
}
