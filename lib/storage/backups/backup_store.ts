// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { type BackupTest, type Extent } from "../../model/api.gen.ts";
import {
  type Backup,
  BACKUP_CHAIN_MAX,
  BACKUP_NAME,
  DRILL_PICTURE,
  STATE_FILES,
} from "../../model/storage/backup.ts";
import { inOrder, isAhead, nextName, timeOf } from "../../model/storage/backup_order.ts";
import type { Mode } from "../../model/dry_run.ts";
import { isHung, VirtxError } from "../../model/error.ts";
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { IMAGES_ROOT, isBelow, OWN_DIRECTORY, SHARED_ROOT } from "../../model/paths.ts";
import { isUuid } from "../../model/uuid.ts";
import { AtomicDirectory } from "../../posix/atomic_directory.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { Tree } from "../../posix/tree.ts";
import { awaitedLater } from "../../std/background.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { parseIfJson } from "../../std/json.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { BackupAlerts } from "./backup_alerts.ts";
import { BackupHistories, type Outline, PARALLEL_READS, vmNameIn } from "./backup_history.ts";
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
  placeholderManifest,
  StoredTest,
} from "./backup_manifest.ts";
import { BackupNames, type NameSearch, type VmNames } from "./backup_names.ts";
import { type Checksum, type Hashing, matchesChecksums, readChecked, writeChecksums } from "./checksums.ts";
import { mispairing } from "./pairing.ts";
import { contentOf, type MeasuredContent } from "../content.ts";
import { inspectImage, toMiB } from "../image.ts";
import { makeForGuests } from "../image_files.ts";
import { nameBelowRoot } from "../location.ts";
import type { Pools } from "../pools.ts";
import { Qcow2Reader, type ReadRange } from "../qcow2_reader.ts";
import type { QemuImg } from "../qemu_img.ts";
import { copyRanges } from "../range_copy.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import { PRIVATE_FILE } from "../work_directories.ts";

export const MANIFEST = "backup.json", MANIFEST_MAX_BYTES = 1 << 20;
/** Twice the largest UEFI variables. */
const STATE_MAX_BYTES = 128 << 20;
const TESTED = "drill.json";
/** A write fails after so many probes in a row have found its pool hung. */
const HUNG_PROBES = 10, PROBE_MS = 2_000;
/** Markers that verification leaves: `<file>.damaged`, and the time of its last run. */
export const DAMAGED = ".damaged", VERIFIED = "verified";
/** `offsite.<repository ID>` marks a backup that an off-site target has. */
export const UPLOADED = "offsite.";
/** Marks a backup that came from a target, so that its `offsite.` marker does not prove who uploaded it. */
export const FETCHED = "fetched";
/** Errors that a damaged file causes. ZFS and Btrfs report corruption as EIO. */
const DAMAGE_ERRNOS: readonly (string | undefined)[] = ["ENOENT", "EIO", "EFBIG", "EISDIR"];

/** A delete only trusts outlines within a series of deletes: nobody can undo it if a directory was edited. */
const DELETE_SERIES_MS = 10_000;
/** How many of the newest backups a backup or a verification checks for missing files itself. */
const RECENT_BACKUPS = 10;

/** Where a backup is, or will be. */
export interface BackupPlace {
  readonly pool: string;
  readonly vm: string;
  readonly name: string;
}

/** A complete backup. */
export interface StoredBackup extends BackupPlace {
  readonly manifest: Manifest;
  /** The names of the files that are known to be damaged. */
  readonly damaged: readonly string[];
  /** The IDs of the repositories to which it was uploaded. */
  readonly uploaded?: readonly string[];
  /** The names of its files when it was read. */
  readonly files?: readonly string[] | undefined;
}

/** A backup that may not have been read yet. */
export interface HistoryEntry extends BackupPlace, Outline {
  /** Undefined if it is gone. */
  read(): Promise<StoredBackup | undefined>;
}

/** Where QEMU writes a disk before it is copied into its backup. Holes cost 32 times less if it is coarse. */
export interface Stage {
  readonly pool: string;
  readonly isCoarse: boolean;
}

/** The image of a disk in a backup that is being made. */
export interface NewBackupImage {
  /** The real path that QEMU writes to: the stage, if there is one. */
  readonly file: string;
  /** Copies a disk that no guest has open into the image. */
  fill(content: MeasuredContent, signal: AbortSignal, bandwidthMiB?: number): Promise<void>;
  /** Copies only the clusters with these ranges, for an increment. */
  fillRanges(
    content: MeasuredContent,
    ranges: AsyncIterable<readonly Extent[]>,
    signal: AbortSignal,
    bandwidthMiB?: number,
  ): Promise<void>;
  /** Moves the stage, if any, into the image. */
  unstage(signal: AbortSignal, bandwidthMiB?: number): Promise<void>;
}

/** A file of a backup, by name and by real path. */
interface BackupFile {
  readonly backup: StoredBackup;
  readonly name: string;
  readonly file: string;
  /** In a chain: why this may be the wrong base for the file before it. */
  readonly doubt?: string | undefined;
}

/** Dependencies of {@link BackupStore}. */
export interface BackupStoreOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "mounted" | "requireRight" | "isLocal" | "recorded">;
  readonly qemuImg: QemuImg;
  readonly alerts: BackupAlerts;
  readonly log: Logger;
}

/**
 * The backups in the pools of files. Each is a directory with a qcow2 image of each disk, and a manifest.
 * That is written last and removed first, so a directory without it is no backup. An incremental image names
 * its parent by a relative path: a copy of a VM's directory can be read by qemu-img alone. The errors only
 * give the reason.
 */
export class BackupStore {
  readonly #o: BackupStoreOptions;
  readonly #histories = new BackupHistories();
  readonly #vmNames: BackupNames;

  /** The VMs whose older backups {@link reviewSome} has left out, by the directory of their backups. */
  readonly #unreviewed = new Map<string, Omit<BackupPlace, "name">>();

  constructor(options: BackupStoreOptions) {
    this.#o = options;
    this.#vmNames = new BackupNames(options.tree);
  }

  /** The backups of one VM or of all, the oldest first. */
  async list(
    vm?: string | ((uuid: string) => boolean),
    pools?: readonly string[],
    signal?: AbortSignal,
  ): Promise<readonly StoredBackup[]> {
    const places: BackupPlace[][][] = [];
    for (const pool of this.pools.filter((pool) => pools?.includes(pool) ?? true)) {
      const vms = typeof vm === "string"
        ? [vm]
        : [...await this.vms([pool])].filter((one) => vm?.(one) ?? true);
      const placesOf = async (vm: string): Promise<BackupPlace[]> =>
        (await this.#names(vm, pool)).map((name) => ({ pool, vm, name }));
      places.push(await mapConcurrently(PARALLEL_READS, vms, placesOf, signal));
    }
    const found = await mapConcurrently(
      PARALLEL_READS,
      places.flat(2),
      (one) => this.#readListed(one),
      signal,
    );
    return oldestFirst(found.filter((backup) => backup !== undefined));
  }

  /** A VM's backups in a pool, the oldest first. It only reads the new ones; see BackupHistories. */
  async history(
    vm: string,
    pool: string,
    { maxAgeMs, signal }: { readonly maxAgeMs?: number; readonly signal?: AbortSignal | undefined } = {},
  ): Promise<readonly HistoryEntry[]> {
    if (!this.pools.includes(pool)) return [];
    const fresh = new Map<string, StoredBackup | undefined>();
    const read = async (name: string): Promise<StoredBackup | undefined> => {
      signal?.throwIfAborted();
      if (!fresh.has(name)) fresh.set(name, await this.#readListed({ pool, vm, name }));
      return fresh.get(name);
    };
    const outlines = await this.#histories.outlines({
      directory: `${rootIn(pool)}/${vm}`,
      names: await this.#names(vm, pool),
      read: async (name) => (await read(name))?.manifest,
    }, maxAgeMs);
    const entries = outlines.map((outline) => ({ ...outline, pool, vm, read: () => read(outline.name) }));
    return inOrder(entries, ({ follows }) => follows);
  }

  /** For each VM, the names that its newest readable backup records. */
  async vmNames(vms: readonly string[], pool: string, search?: NameSearch): Promise<(VmNames | undefined)[]> {
    return await this.#vmNames.of(vms, rootIn(pool), async (vm) => {
      for (const [skipped, backup] of (await this.#names(vm, pool)).sort().reverse().entries()) {
        const manifest = (await this.#readListed({ pool, vm, name: backup }))?.manifest;
        const name = storedVmdef(manifest?.vmdef)?.name;
        if (name !== undefined) return { name, formerNames: manifest?.formerNames, isNewest: skipped === 0 };
      }
    }, search);
  }

  /** Tells all hosts that {@link vmNames} may have changed in a pool. A full pool must not fail a delete. */
  async announceRename(pool: string): Promise<void> {
    await this.guard({ pool }, () => this.#vmNames.announce(rootIn(pool))).catch((error) =>
      logFailure(this.#o.log, "warn", "cannot tell other hosts of a change of backups", error, { pool })
    );
  }

  /** The UUIDs of the VMs that may have backups. */
  async vms(pools: readonly string[]): Promise<ReadonlySet<string>> {
    const names = await Promise.all(pools.map((pool) => this.#o.tree.directories(rootIn(pool))));
    return new Set(names.flat().filter(isUuid));
  }

  /** The latest backup of a VM in a pool whose own files have no known damage. It reads no earlier one. */
  async latest(vm: string, pool: string, now: number): Promise<StoredBackup | undefined> {
    const names = (await this.#o.tree.directories(`${rootIn(pool)}/${vm}`)).toSorted().reverse();
    if (isAhead(names[0] ?? "", now)) {
      return (await this.list(vm, [pool])).findLast(({ damaged }) => damaged.length === 0);
    }
    for (const name of names) {
      const backup = BACKUP_NAME.test(name) ? await this.read({ pool, vm, name }) : undefined;
      if (backup?.damaged.length === 0) return backup;
    }
  }

  /**
   * The pools that may have backups which this host cannot see: it has not mounted them, or each host has its
   * own file system there.
   * @param used pools to which backups go, and whether another host makes those
   */
  async outOfSight(
    used: readonly { readonly pool: string; readonly isElsewhere: boolean }[],
  ): Promise<string[]> {
    const { pools } = this.#o;
    const mounted = this.pools;
    const local = used.filter(({ pool, isElsewhere }) => isElsewhere && pools.isLocal(`${pool}/backup`));
    const known = [...await pools.recorded(), ...used.map(({ pool }) => pool)];
    return [
      ...new Set([...known.filter((pool) => !mounted.includes(pool)), ...local.map(({ pool }) => pool)]),
    ];
  }

  /** Sorts the pools by whether they answer. */
  async probe(
    pools: readonly string[] = this.pools,
  ): Promise<{ readonly answering: string[]; readonly hung: string[] }> {
    const { tree } = this.#o;
    const hangs = await Promise.all(
      pools.map((pool) =>
        tree.files.fileSystem(pool === SHARED_ROOT ? tree.root : tree.at(nameBelowRoot(pool))).then(
          () => false,
          isHung,
        )
      ),
    );
    return { answering: pools.filter((_, at) => !hangs[at]), hung: pools.filter((_, at) => hangs[at]) };
  }

  /**
   * Runs a task that writes to a pool. Unlike reads, writes never time out. So if the pool hangs, this aborts
   * the task and does not wait for its end. The store's own writes come through here.
   */
  async guard<T>(
    { pool }: Pick<BackupPlace, "pool">,
    task: (signal: AbortSignal) => Promise<T>,
    signal?: AbortSignal,
    probeMs: number = PROBE_MS,
  ): Promise<T> {
    const hung = new AbortController(), result = awaitedLater(task(alsoAbortedBy(signal, hung.signal)));
    for (let probes = 0; !await settlesWithin(probeMs, result);) {
      probes = (await this.probe([pool])).hung.length > 0 ? probes + 1 : 0;
      if (probes < HUNG_PROBES) continue;
      hung.abort(new VirtxError("storage_unavailable", `pool ${pool} has stopped answering`));
      throw hung.signal.reason;
    }
    return await result;
  }

  /** Undefined if it is not complete, or of a later version. */
  async read(place: BackupPlace): Promise<StoredBackup | undefined> {
    if ((await this.#o.tree.missing(directoryOf(place))).length > 0) return undefined;
    return await this.#readListed(place);
  }

  /** The names of a VM's backups, complete or not. None of them is a symbolic link, or below one. */
  async #names(vm: string, pool: string): Promise<string[]> {
    return (await this.#o.tree.directories(`${rootIn(pool)}/${vm}`)).filter((name) => BACKUP_NAME.test(name));
  }

  /** {@link read} for a directory whose path has just been checked. */
  async #readListed(place: BackupPlace): Promise<StoredBackup | undefined> {
    const { tree } = this.#o;
    const names = await tree.files.names(tree.at(directoryOf(place))).catch((error) => {
      if (errnoCode(error) !== "ENOENT") throw error; // it is being deleted
    });
    const content = names &&
      await tree.files.read(this.file(place, MANIFEST), MANIFEST_MAX_BYTES).catch(
        ifDamaged(new Uint8Array()),
      );
    if (!names || !content) {
      await tree.missing(directoryOf(place)); // throws if it is the storage that is gone
      return undefined;
    }
    const manifest = decodeManifest(content);
    if (manifest === "damaged") {
      return { ...place, manifest: placeholderManifest(place.vm, timeOf(place.name)), damaged: [MANIFEST] };
    }
    const damaged = Object.keys(manifest?.checksums ?? {}).filter((name) => names.includes(name + DAMAGED));
    const uploaded = names.flatMap((name) => name.startsWith(UPLOADED) ? name.slice(UPLOADED.length) : []);
    return manifest && { ...place, manifest, damaged, uploaded, files: names };
  }

  /** @throws VirtxError no_such_backup */
  async find(vm: string, name: string): Promise<StoredBackup> {
    let failure: unknown;
    for (const pool of BACKUP_NAME.test(name) ? this.pools : []) {
      const backup = await this.read({ pool, vm, name }).catch((error) => void (failure ??= error));
      if (backup !== undefined) return backup;
    }
    throw failure ??
      new VirtxError("no_such_backup", `there is no backup ${name} of it; see virtx backup list`);
  }

  /** Backups as the API shows them. Bases that are not among them are read. */
  async describe(backups: readonly StoredBackup[], signal?: AbortSignal): Promise<readonly Backup[]> {
    const known = new Map<string, StoredBackup | Promise<StoredBackup | undefined>>(
      backups.map((backup) => [directoryOf(backup), backup]),
    );
    const readOnce = (place: BackupPlace): StoredBackup | Promise<StoredBackup | undefined> => {
      const backup = known.get(directoryOf(place)) ?? this.read(place);
      known.set(directoryOf(place), backup);
      return backup;
    };
    const latest = new Map<string, Promise<StoredBackup | undefined>>();
    const latestOnce = ({ vm, pool }: BackupPlace): Promise<StoredBackup | undefined> | undefined => {
      if (!latest.has(vm)) latest.set(vm, this.latest(vm, pool, Date.now()));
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
    return await this.#o.tree.files.read(this.file(backup, name), limitBytes).catch(ifDamaged(undefined));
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
      this.read(place),
    lengths = new Map<string, Promise<number | undefined>>(),
  ): Promise<readonly BackupFile[]> {
    const chain: BackupFile[] = [];
    let doubt: string | undefined;
    for (const name of [MANIFEST, ...STATE_FILES]) requireUndamaged(backup, name);
    for (let at = backup; chain.length < BACKUP_CHAIN_MAX;) {
      const index = at.manifest.disks.findIndex((disk) => disk.path === path);
      const [disk, file] = [at.manifest.disks[index], this.file(at, diskFile(index))];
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

  /** A disk as it was at the time of a backup. Throws as {@link chain}. */
  async content(backup: StoredBackup, path: string): Promise<MeasuredContent> {
    const parts: MeasuredContent[] = [];
    const chain = await this.#chainToRead(backup, path);
    for (const { file } of chain) {
      const { bytes, physicalMiB } = await inspectImage(this.#o.tree.files, file, "qcow2", () => true);
      parts.push({ file, format: "qcow2", bytes, physicalMiB });
    }
    const [top, ...bases] = parts as [MeasuredContent, ...MeasuredContent[]];
    const physicalMiB = Math.min(toMiB(top.bytes), parts.reduce((sum, part) => sum + part.physicalMiB, 0));
    const verify = async (signal?: AbortSignal) => {
      const state = this.#filesOf(backup).filter(({ name }) => STATE_FILES.includes(name));
      for (const one of [...state, ...chain]) {
        if (!await this.#matches(one, { signal })) throw await this.#condemn(one);
      }
    };
    return { ...top, bases, physicalMiB, verify };
  }

  /**
   * The files of a disk, the latest first, for a program that follows their headers. Throws as {@link chain}.
   */
  async images(backup: StoredBackup, path: string): Promise<readonly string[]> {
    const chain = await this.#chainToRead(backup, path);
    for (const [at, { file }] of chain.entries()) {
      const parent = chain[at + 1], expected = parent && `../${parent.backup.name}/${parent.name}`;
      await inspectImage(this.#o.tree.files, file, "qcow2", (base) => base === expected);
    }
    return chain.map(({ file }) => file);
  }

  /**
   * Puts an empty overlay on a disk, and lets QEMU's group read the backup until `held` is disposed.
   * @returns the overlay, then {@link images}
   */
  async overlay(
    backup: StoredBackup,
    { path, bytes }: Manifest["disks"][number],
    { file, group, held }: {
      readonly file: string;
      readonly group: number | undefined;
      readonly held: AsyncDisposableStack;
    },
  ): Promise<readonly string[]> {
    const { tree, qemuImg } = this.#o, images = await this.images(backup, path);
    for (const directory of [OWN_DIRECTORY, directoryOf(backup)]) await makeForGuests(tree, directory);
    for (const image of group === undefined ? [] : images) {
      await tree.files.setAccess(image, 0o640, group);
      held.defer(() => tree.files.setAccess(image, PRIVATE_FILE, undefined).catch(ifDamaged(undefined)));
    }
    await qemuImg.createOverlay(file, images[0], bytes);
    return [file, ...images];
  }

  /** Records a restore drill in the place of the last one. */
  async recordTest(backup: StoredBackup, test: BackupTest, picture?: Uint8Array<ArrayBuffer>): Promise<void> {
    if (picture) await this.writeState(backup, DRILL_PICTURE, picture);
    await this.writeState(backup, TESTED, new TextEncoder().encode(JSON.stringify(test)));
  }

  /** Reads a file beside the disks, if the backup has it. @throws VirtxError conflict: it is damaged */
  async readState(backup: StoredBackup, name: string): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const one = { backup, name, file: this.file(backup, name) };
    if (!await this.#matches(one, {})) throw await this.#condemn(one);
    return await this.#o.tree.files.read(one.file, STATE_MAX_BYTES);
  }

  /** Writes a file beside the disks. */
  async writeState(place: BackupPlace, name: string, content: Uint8Array<ArrayBuffer>): Promise<void> {
    await this.guard(place, () => this.#o.tree.files.write(this.file(place, name), content, PRIVATE_FILE));
  }

  async removeState(place: BackupPlace, name: string): Promise<void> {
    await this.guard(place, () => this.#o.tree.files.unlink(this.file(place, name)));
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
    for (const backup of backups) {
      const damaged: string[] = backup.damaged.filter((name) => name === MANIFEST);
      for (const one of this.#filesOf(backup)) {
        if (!await this.#matches(one, hashing)) {
          damaged.push(one.name);
          await this.#condemn(one);
        } else if (backup.damaged.includes(one.name)) await this.removeState(backup, one.name + DAMAGED);
      }
      await this.#mark(backup, VERIFIED, String(now));
      results.push({ ...backup, damaged, files: undefined });
    }
    return results;
  }

  /**
   * Describes a VM's backups in a pool, and updates its alert.
   * @param fresh results that a full or read-only pool may have failed to record
   */
  async review(vm: string, pool: string, fresh: readonly StoredBackup[] = []): Promise<readonly Backup[]> {
    const { alerts, log } = this.#o;
    if (!this.pools.includes(pool)) return [];
    const known = new Map(fresh.map((backup) => [directoryOf(backup), backup]));
    const stored = await this.list(vm, [pool]);
    const backups = await this.describe(stored.map((backup) => known.get(directoryOf(backup)) ?? backup));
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
    if (await this.#alertText(vm, pool) !== undefined) return await this.review(vm, pool, fresh);
    const history = await this.history(vm, pool);
    const known = new Map(fresh.map((backup) => [backup.name, backup]));
    const chosen = history.filter(({ name }, at) => known.has(name) || at >= history.length - RECENT_BACKUPS);
    if (chosen.length < history.length) this.#unreviewed.set(`${rootIn(pool)}/${vm}`, { vm, pool });
    const stored = await mapConcurrently(
      PARALLEL_READS,
      chosen,
      async (one) => known.get(one.name) ?? await one.read(),
    );
    const backups = await this.describe(stored.filter((backup) => backup !== undefined));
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
  async #alertText(vm: string, pool: string): Promise<string | undefined> {
    return await this.#o.alerts.text(vm, pool).catch(() => "");
  }

  /** Updates the alert about a backup that an older host or an administrator has removed. */
  async reviewIfGone(place: BackupPlace): Promise<void> {
    const { vm, pool } = place;
    // A local pool of another host may have the same path.
    if (!this.pools.includes(pool) || this.#o.pools.isLocal(`${IMAGES_ROOT}/${rootIn(pool)}`)) return;
    if (await this.read(place) === undefined) await this.review(vm, pool);
  }

  /**
   * The parts of a range that have changed since an earlier backup, in order. Without one, those that have
   * data.
   * @throws VirtxError conflict: the changes since then are not known; as {@link chain}
   */
  async extents(
    backup: StoredBackup,
    path: string,
    range: Extent,
    since?: string,
  ): Promise<readonly Extent[]> {
    const chain = await this.#chainToRead(backup, path);
    const count = since === undefined ? chain.length : chain.findIndex((link) => link.backup.name === since);
    if (count < 0) throw new VirtxError("conflict", `it does not build on backup ${since}; read all of it`);
    const all: Extent[] = [];
    for (const link of chain.slice(0, count)) {
      const reader = await Qcow2Reader.open(this.#o.tree.files, link.file, this.#reader(link));
      for (const run of await reader.runs(range.offset, range.offset + range.length)) {
        if (since !== undefined || run.at !== undefined) all.push(run);
      }
    }
    return joined(all);
  }

  /** Reads a range of a disk. Throws as {@link chain}. */
  async bytes(
    backup: StoredBackup,
    path: string,
    { offset, length }: Extent,
  ): Promise<Uint8Array<ArrayBuffer>> {
    const bytes = new Uint8Array(length);
    for (const link of (await this.#chainToRead(backup, path)).toReversed()) {
      await (await Qcow2Reader.open(this.#o.tree.files, link.file, this.#reader(link))).readInto(
        bytes,
        offset,
      );
    }
    return bytes;
  }

  /**
   * Chooses the place of a new backup. Creates nothing.
   * @param earlier the VM's backups in the pool
   * @throws VirtxError no_such_pool
   */
  async plan(
    vm: string,
    pool: string,
    now: number,
    earlier: readonly Outline[] = [],
  ): Promise<BackupPlace & Pick<Manifest, "follows">> {
    const { tree, pools } = this.#o;
    if (!this.pools.includes(pool)) {
      throw new VirtxError("no_such_pool", `this host has no file pool at ${pool}`);
    }
    await pools.requireRight(`${IMAGES_ROOT}/${rootIn(pool)}`);
    // Another pool that hangs must not prevent this backup.
    const namesIn = (one: string) =>
      tree.directories(`${rootIn(one)}/${vm}`).catch((error) => one === pool ? Promise.reject(error) : []);
    const names = await Promise.all(this.pools.map(namesIn));
    const followed = earlier.flatMap(({ follows }) => follows ?? []);
    return { pool, vm, ...nextName(names.flat(), now, followed) };
  }

  /**
   * Creates the empty image of a disk, and its stage.
   * @param parent the backup and the file there on which it builds
   */
  async createImage(
    place: BackupPlace,
    index: number,
    bytes: number,
    parent?: string,
    stage?: Stage,
  ): Promise<NewBackupImage> {
    const { tree, tree: { files }, qemuImg } = this.#o, image = this.file(place, diskFile(index));
    const base = parent && `../${parent.split("/").slice(-2).join("/")}`;
    const file = !stage
      ? image
      : stage.pool === place.pool
      ? `${image}.stage`
      : tree.at(stageOf(stage.pool, place.vm, index));
    await this.guard(place, async () => {
      await makeForGuests(tree, directoryOf(place));
      await files.create(image, PRIVATE_FILE);
      await qemuImg.createOverlay(
        image,
        base,
        bytes,
        false,
      );
    });
    if (stage) {
      await this.guard(stage, async () => {
        await makeForGuests(tree, rootIn(stage.pool));
        await files.unlink(file);
        await files.create(file, PRIVATE_FILE);
        await (stage.isCoarse
          ? qemuImg.createCoarse(file, bytes)
          : qemuImg.createOverlay(file, undefined, bytes, false));
      });
    }
    // An increment keeps its zeros, which hide data of its parent.
    const fill: NewBackupImage["fill"] = (content, signal, bandwidthMiB) =>
      this.guard(
        place,
        (signal) =>
          parent
            ? qemuImg.commit({ ...content, bases: [{ file: image, format: "qcow2" }] }, signal, bandwidthMiB)
            : qemuImg.fill(
              content,
              { path: image, format: "qcow2", maxMiB: toMiB(bytes), bandwidthMiB },
              signal,
            ),
        signal,
      );
    const unstage: NewBackupImage["unstage"] = async (signal, bandwidthMiB) => {
      if (!stage) return;
      await fill(await contentOf(files, file, "qcow2"), signal, bandwidthMiB);
      await this.guard(stage, () => files.unlink(file));
    };
    const fillRanges: NewBackupImage["fillRanges"] = (content, ranges, signal, bandwidthMiB) =>
      this.guard(
        place,
        async (signal) => {
          // A backing file in the header would take the place of the content.
          await qemuImg.createOverlay(image, undefined, bytes, false);
          await copyRanges(qemuImg, content, image, ranges, signal, bandwidthMiB);
          if (base) await qemuImg.rebase(image, base);
        },
        signal,
      );
    return { file, fill, fillRanges, unstage };
  }

  /** The space that the files of a backup take so far. */
  async writtenMiB(place: BackupPlace): Promise<number> {
    let blocks = 0;
    for (const name of await this.#directory(place).names()) {
      blocks += (await this.#o.tree.files.lstat(this.file(place, name)))?.blocks ?? 0;
    }
    return Math.floor(blocks / 2_048);
  }

  /** The pool of a disk. /vms for one that is in no other. */
  poolOf(disk: string): string {
    return this.pools.findLast((pool) => isBelow(disk, pool)) ?? SHARED_ROOT;
  }

  /** @param pools that of each disk. It may be staged there, or in /vms */
  async discardStages(
    { vm, pool: target }: Omit<BackupPlace, "name">,
    pools: readonly string[],
  ): Promise<void> {
    const { tree } = this.#o;
    for (const [index, own] of pools.entries()) {
      for (const pool of this.pools.filter((pool) => pool !== target && [own, SHARED_ROOT].includes(pool))) {
        if ((await tree.missing(rootIn(pool))).length > 0) continue;
        await this.guard({ pool }, () => tree.files.unlink(tree.at(stageOf(pool, vm, index))));
      }
    }
  }

  /** /vms/ds */
  get tree(): Tree {
    return this.#o.tree;
  }

  /** Makes a backup complete. It is on stable storage when this resolves. */
  async finish(
    place: BackupPlace,
    { disks, ...manifest }: Omit<Manifest, "format" | "disks"> & {
      readonly disks: readonly Omit<Manifest["disks"][number], "length" | "physical">[];
    },
    signal?: AbortSignal,
  ): Promise<StoredBackup> {
    const { files } = this.#o.tree;
    const measured: Manifest["disks"] = [];
    for (const [index, disk] of disks.entries()) {
      const file = this.file(place, diskFile(index));
      await this.guard(place, () => files.sync(file));
      const { physicalMiB } = await inspectImage(files, file, "qcow2", () => true);
      measured.push({ ...disk, length: (await files.lstat(file))?.size ?? 0, physical: physicalMiB });
    }
    const checksums: Record<string, Checksum> = {};
    for (const name of [...disks.map((_, index) => diskFile(index)), ...STATE_FILES]) {
      const file = this.file(place, name);
      if (!await files.lstat(file)) continue;
      checksums[name] = await this.guard(place, (signal) => writeChecksums(files, file, { signal }), signal);
    }
    const earlier = this.#histories.remembered(`${rootIn(place.pool)}/${place.vm}`);
    const formerNames = [...new Set(earlier?.map(({ vmName }) => vmName))]
      .filter((name) => typeof name === "string").filter((name) => name !== vmNameIn(manifest));
    const backup: StoredBackup = {
      ...place,
      manifest: {
        format: 1,
        ...manifest,
        ...formerNames.length > 0 && { formerNames },
        disks: measured,
        checksums,
      },
      damaged: [],
    };
    for (const { path } of disks) await this.chain(backup, path); // a parent may have been deleted meanwhile
    const content = encodeManifest(backup.manifest);
    await this.guard(place, () => this.#directory(place).write(MANIFEST, () => content, PRIVATE_FILE));
    if (!earlier?.length || hasOtherName(earlier, backup)) await this.announceRename(place.pool);
    return backup;
  }

  /** Deletes a backup for good. @throws VirtxError conflict: another one builds on it */
  async delete(backup: StoredBackup, { isDryRun }: Mode = {}): Promise<void> {
    const { vm, pool, name } = backup;
    const needs = ({ parents }: Outline) =>
      parents.some((parent) =>
        backup.damaged.includes(MANIFEST) ? parent.name === name : parent.id === backup.manifest.id
      );
    const history = await this.history(vm, pool, { maxAgeMs: DELETE_SERIES_MS });
    for (const child of history.filter(needs)) {
      // It may have lost its manifest since it was outlined.
      if ((await child.read())?.manifest.id !== child.id) continue;
      throw new VirtxError("conflict", `backup ${child.name} builds on it; delete that first`);
    }
    if (isDryRun) return;
    await this.guard(backup, () => this.#directory(backup).remove(MANIFEST));
    if (hasOtherName(history, backup)) await this.announceRename(pool);
    await this.discard(backup);
    const alert = await this.#alertText(vm, pool);
    if (alert === "" || alert?.includes(name)) await this.review(vm, pool);
  }

  /** Removes a directory that has no manifest. May be repeated. */
  async discard(place: BackupPlace): Promise<void> {
    const { tree } = this.#o;
    if (!this.pools.includes(place.pool) || (await tree.missing(directoryOf(place))).length > 0) return;
    const names = await tree.files.names(tree.at(directoryOf(place)));
    if (names.includes(MANIFEST)) return;
    await this.guard(place, async () => {
      for (const name of names) await tree.files.unlink(this.file(place, name));
      await tree.files.rmdirIfEmpty(tree.at(directoryOf(place)));
      await tree.files.rmdirIfEmpty(tree.at(`${rootIn(place.pool)}/${place.vm}`));
    });
  }

  /** The real path of a file of a backup. */
  file(place: BackupPlace, name: string): string {
    return this.#o.tree.at(`${directoryOf(place)}/${name}`);
  }

  /** {@link chain} with checked headers. Damage raises the alert. */
  async #chainToRead(backup: StoredBackup, path: string): Promise<readonly BackupFile[]> {
    const chain = await this.chain(backup, path).catch(async (error) => {
      if (isConflict(error)) await this.review(backup.vm, backup.pool);
      throw error;
    });
    for (const link of chain) await this.#reader(link)(1, 0);
    return chain;
  }

  /** The files that have checksums. */
  #filesOf(backup: StoredBackup): readonly BackupFile[] {
    return Object.keys(backup.manifest.checksums ?? {}).map((name) => ({
      backup,
      name,
      file: this.file(backup, name),
    }));
  }

  async #matches({ backup, name, file }: BackupFile, hashing: Hashing): Promise<boolean> {
    const checksum = backup.manifest.checksums?.[name];
    return !checksum ||
      await matchesChecksums(this.#o.tree.files, file, checksum, hashing).catch(ifDamaged(false));
  }

  #reader(one: BackupFile): ReadRange {
    const { files } = this.#o.tree;
    return async (bytes, offset) => {
      if (!one.backup.manifest.checksums) return await files.readStart(one.file, bytes, offset);
      const data = await readChecked(files, one.file, bytes, offset).catch(ifDamaged(undefined));
      if (data === undefined) throw await this.#condemn(one);
      return data;
    };
  }

  /** Records that a file is damaged, and returns the error that says so. */
  async #condemn({ backup, name }: BackupFile): Promise<VirtxError> {
    // This throws if the whole pool fails, which says nothing about the file.
    if (!await this.#directory(backup).read(MANIFEST, MANIFEST_MAX_BYTES)) {
      return new VirtxError("conflict", `backup ${backup.name} is gone`);
    }
    this.#o.log.warn("a backup is damaged", { vm: backup.vm, backup: backup.name, file: name });
    await this.#mark(backup, name + DAMAGED, "");
    await this.review(backup.vm, backup.pool, [{ ...backup, damaged: [...backup.damaged, name] }]);
    return damageOf(backup, name);
  }

  /** A failure is only logged: backups in a full or read-only pool can still be verified. */
  async #mark(backup: StoredBackup, name: string, text: string): Promise<void> {
    const { log } = this.#o, file = this.file(backup, name);
    await this.writeState(backup, name, new TextEncoder().encode(text)).catch((error) =>
      logFailure(log, "warn", "cannot record the verification of a backup", error, { file })
    );
  }

  #directory(place: BackupPlace): AtomicDirectory {
    return new AtomicDirectory({ tree: this.#o.tree, directory: directoryOf(place) });
  }

  /** The file pools of this host. */
  get pools(): readonly string[] {
    return [SHARED_ROOT, ...this.#o.pools.mounted().keys()];
  }
}

function hasOtherName(history: readonly Outline[], { manifest }: StoredBackup): boolean {
  const own = vmNameIn(manifest);
  return history.some(({ vmName }) => vmName !== own);
}

function damageOf(backup: BackupPlace, file: string): VirtxError {
  const why = file === MANIFEST ? "is damaged" : "is damaged (checksum mismatch)";
  return new VirtxError("conflict", `${file} of backup ${backup.name} ${why}`);
}

function requireUndamaged(backup: StoredBackup, file: string): void {
  if (backup.damaged.includes(file)) throw damageOf(backup, file);
}

function isConflict(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.kind === "conflict";
}

/** Turns the error of a damaged file into a value. A hung pool remains an error. */
function ifDamaged<T>(value: T): (error: unknown) => T | Promise<T> {
  return (error) => DAMAGE_ERRNOS.includes(errnoCode(error)) ? value : Promise.reject(error);
}

/** The directory with all backups of a pool, below /vms/ds. */
export function rootIn(pool: string): string {
  return `${pool === SHARED_ROOT ? "" : `${nameBelowRoot(pool)}/`}${OWN_DIRECTORY}/backups`;
}

function stageOf(pool: string, vm: string, index: number): string {
  return `${rootIn(pool)}/${vm}-${index}.stage`;
}

export function directoryOf({ pool, vm, name }: BackupPlace): string {
  return `${rootIn(pool)}/${vm}/${name}`;
}

function diskFile(index: number): string {
  return `disk${index}.qcow2`;
}

/** Sorts backups as they were made, the oldest first. */
export function oldestFirst(backups: readonly StoredBackup[]): StoredBackup[] {
  return inOrder(backups, ({ manifest }) => manifest.follows);
}

/** Sorts extents, and joins those that touch. */
function joined(extents: readonly Extent[]): readonly Extent[] {
  const result: { offset: number; length: number }[] = [];
  for (const { offset, length } of extents.toSorted((a, b) => a.offset - b.offset)) {
    const last = result.at(-1);
    if (last === undefined || offset > last.offset + last.length) result.push({ offset, length });
    else last.length = Math.max(last.length, offset + length - last.offset);
  }
  return result;
}
