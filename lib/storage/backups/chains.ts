// SPDX-License-Identifier: GPL-2.0-or-later
import { type Backup, BACKUP_NOTE_MAX, FOLDED_CHAIN_MAX, STATE_FILES } from "../../model/storage/backup.ts";
import { judgeBackup } from "../../model/storage/backup_verdict.ts";
import { anomalyText } from "../../model/storage/backup_anomaly.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { parseIfJson } from "../../std/json.ts";
import { PARALLEL_READS } from "./backup_history.ts";
import { StoredTest } from "./backup_manifest.ts";
import { STORED_STATE_FILES, storedName } from "./tpm_files.ts";
import { mispairing } from "./pairing.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import {
  anomalyOf,
  type BackupFile,
  type BackupPlace,
  directoryOf,
  diskFile,
  FETCHED,
  foldedFile,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  NOTE,
  PROTECTED,
  type StoredBackup,
  SUSPECT,
  TESTED,
  VERIFIED,
} from "./layout.ts";
import { ifDamaged, isConflict, requireUndamaged } from "./damage.ts";
import type { BackupCatalog, BackupStoreOptions } from "./catalog.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

const ORIGIN_MAX_BYTES = 256;

type ReadBackup = (place: BackupPlace) => StoredBackup | undefined | Promise<StoredBackup | undefined>;

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
}

/** Follows backups to their bases, and tells whether they can be restored. */
export class BackupChains {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /**
   * Backups as the API shows them. Bases that are not among them are read. Expired backups are left out, and
   * so are those that only lack files because they were deleted since they were read.
   */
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
    const listed = backups.filter(({ isExpired }) => !isExpired);
    const described = await mapConcurrently(PARALLEL_READS, listed, async (backup): Promise<Backup[]> => {
      const { vm, name, pool, manifest: { taken, consistency, job, charged, vmdef, disks } } = backup;
      const scheduled = backup.manifest.scheduled || job !== undefined;
      let flaw = "", checksums = backup.manifest.checksums !== undefined;
      const { pulled } = backup.manifest;
      const anomaly = anomalyOf(backup);
      let doubt = anomaly ? anomalyText(anomaly) : pulled?.doubt;
      const chains = new Map<string, readonly BackupFile[]>();
      const problems = new Map<string, string>();
      for (const { path } of disks) {
        try {
          const chain = await this.chain(backup, path, readOnce, lengths);
          chains.set(path, chain);
          checksums &&= chain.every((link) => link.backup.manifest.checksums);
          doubt ??= chain.find((link) => link.doubt)?.doubt;
        } catch (error) {
          if (!isConflict(error)) throw error;
          flaw = error.message;
          problems.set(path, flaw);
        }
      }
      if (flaw !== "" && !await this.#isListed(backup)) return [];
      const def = storedVmdef(
        vmdef ?? backups.findLast((one) => one.vm === vm && one.manifest.vmdef)?.manifest.vmdef ??
          (await latestOnce(backup))?.manifest.vmdef,
      ) ?? normaliseVmdef({ name: vm });
      const verified = await this.verifiedAt(backup);
      const shown = shownDisks(backup, chains).map((disk) =>
        problems.has(disk.path) ? { ...disk, flaw: problems.get(disk.path) } : disk
      );
      const tested = await this.#readMarker(backup, TESTED, MANIFEST_MAX_BYTES);
      const test = tested && StoredTest.safeParse(parseIfJson(tested)).data;
      const includes = STATE_FILES.filter((name) =>
        backup.manifest.checksums?.[storedName(backup.manifest, name)]
      );
      const state = { flaw, checksums, verified, includes, job, ...doubt && { doubt }, ...test && { test } };
      const note = new TextDecoder().decode(await this.#readMarker(backup, NOTE, 4 * BACKUP_NOTE_MAX));
      const origin = new TextDecoder().decode(await this.#readMarker(backup, FETCHED, ORIGIN_MAX_BYTES));
      const { omittedFiles } = backup.manifest;
      const lacksDisks = vmdef !== undefined && judgeBackup({ vmdef: def, disks }).omitted.length > 0;
      return [{
        vm,
        name,
        pool,
        taken,
        consistency,
        scheduled,
        vmdef: def,
        disks: shown,
        ...state,
        ...includes.some((file) => storedName(backup.manifest, file) !== file) && { tpm_encrypted: true },
        ...charged && { charged },
        ...pulled && { pulled: { source: pulled.sourceName, arrived: pulled.arrived } },
        ...origin && { origin },
        ...backup.files?.includes(PROTECTED) && { protected: true },
        ...note && { description: note },
        ...(lacksDisks || omittedFiles) && { partial: true },
        ...omittedFiles && { omitted_files: omittedFiles },
      }];
    }, signal);
    return described.flat();
  }

  /** A delete or a prune on any host unlists a backup before it removes any file that the backup needs. */
  async #isListed(place: BackupPlace): Promise<boolean> {
    const current = await this.#o.catalog.read(place);
    return current !== undefined && !current.isExpired;
  }

  /** UTC milliseconds. 0 if it was never verified. */
  async verifiedAt(backup: StoredBackup): Promise<number> {
    const time = await this.#readMarker(backup, VERIFIED, 32);
    return Number(/^\d{1,13}$/.exec(new TextDecoder().decode(time))?.[0] ?? 0);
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
    read: ReadBackup = (place) => this.#o.catalog.read(place),
    lengths = new Map<string, Promise<number | undefined>>(),
  ): Promise<readonly BackupFile[]> {
    const { catalog } = this.#o;
    const seen = [backup];
    const readBase: ReadBackup = async (place) => {
      const base = await read(place);
      if (base) seen.push(base);
      return base;
    };
    try {
      return await this.#follow(backup, path, readBase, lengths);
    } catch (error) {
      // A fold on any host can make what was read before it look like damage.
      const isUnexplained = isConflict(error) && seen.every(({ damaged }) => damaged.length === 0);
      for (const one of isUnexplained ? seen : []) {
        if (!await catalog.wasFolded(one)) continue;
        const fresh = await catalog.read(backup); // undefined if it is still being made
        return await this.chain(fresh?.manifest.id === backup.manifest.id ? fresh : backup, path);
      }
      throw error;
    }
  }

  /** {@link chain}, also with files that are damaged or cut short. */
  async remains(backup: StoredBackup, path: string): Promise<readonly BackupFile[]> {
    const read: ReadBackup = (place) => this.#o.catalog.read(place);
    return await this.#follow(backup, path, read, new Map(), { acceptsDamage: true });
  }

  async #follow(
    backup: StoredBackup,
    path: string,
    read: ReadBackup,
    lengths: Map<string, Promise<number | undefined>>,
    { acceptsDamage = false } = {},
  ): Promise<readonly BackupFile[]> {
    const chain: BackupFile[] = [];
    let doubt: string | undefined;
    for (const name of [MANIFEST, ...acceptsDamage ? [] : STORED_STATE_FILES]) requireUndamaged(backup, name);
    for (let at = backup; chain.length < FOLDED_CHAIN_MAX;) {
      const index = at.manifest.disks.findIndex((disk) => disk.path === path);
      const disk = at.manifest.disks[index];
      const name = disk?.formerParent ? foldedFile(index) : diskFile(index);
      const file = this.#o.catalog.file(at, name);
      if (disk === undefined && at === backup) throw new VirtxError("invalid", msg`it has no such disk`);
      if (!lengths.has(file)) {
        lengths.set(
          file,
          this.#o.tree.files.lstat(file).then((facts) => facts?.isFile ? facts.size : undefined),
        );
      }
      const length = await lengths.get(file);
      if (disk === undefined || length !== disk.length && !acceptsDamage) {
        throw new VirtxError("conflict", msg`a file of backup ${at.name} is missing or damaged`);
      }
      if (!acceptsDamage) requireUndamaged(at, name);
      if (at.files?.includes(diskFile(index) + SUSPECT)) {
        doubt ??= `the increments of ${quoteIfNeeded(path)} were found to differ from the disk`;
      }
      chain.push({ backup: at, name, file, doubt });
      if (disk.parent === undefined) return chain;
      const parent = await read({ pool: at.pool, vm: at.vm, name: disk.parent.name });
      if (parent) requireUndamaged(parent, MANIFEST);
      if (parent?.manifest.id !== disk.parent.id) {
        throw new VirtxError("conflict", msg`backup ${disk.parent.name} is gone`);
      }
      const mispaired = mispairing(at.name, disk, parent);
      if (mispaired?.isCertain) throw new VirtxError("conflict", mispaired.reason);
      doubt = mispaired?.reason;
      at = parent;
      path = disk.parent.path ?? path;
    }
    throw new VirtxError("conflict", msg`its backups have a circular dependency`);
  }
}

/** Expired bases count as a part of the backup above them, with all the space that they still take. */
function shownDisks(
  { manifest }: StoredBackup,
  chains: ReadonlyMap<string, readonly BackupFile[]>,
): Backup["disks"] {
  const absorbed = new Map<string, StoredBackup>();
  const shown = manifest.disks.map(({ path, id, bytes, physical, parent, why, increments }) => {
    let base = parent;
    let basePath = path;
    for (const { backup } of chains.get(path)?.slice(1) ?? []) {
      if (!backup.isExpired) break;
      absorbed.set(backup.name, backup);
      basePath = base?.path ?? basePath;
      base = backup.manifest.disks.find((disk) => disk.path === basePath)?.parent;
    }
    const reason = !base && (parent || increments) ? "older backups were folded into it" : why;
    return { path, ...id && { id }, bytes, physical, parent: base?.name ?? "", why: reason };
  });
  for (const { path, physical } of absorbed.values().flatMap((backup) => backup.manifest.disks)) {
    const heir = shown.find((disk) => disk.path === path) ?? shown[0];
    if (heir) heir.physical += physical;
  }
  return shown;
}
