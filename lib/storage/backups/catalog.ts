// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { BACKUP_NAME } from "../../model/storage/backup.ts";
import { inOrder, isAhead, timeOf } from "../../model/storage/backup_order.ts";
import { isHung, VirtxError } from "../../model/error.ts";
import { isBelow, SHARED_ROOT } from "../../model/paths.ts";
import { isUuid } from "../../model/uuid.ts";
import { msg } from "../../model/message.ts";
import { AtomicDirectory } from "../../posix/atomic_directory.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { Tree } from "../../posix/tree.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import type { BackupAlerts } from "./backup_alerts.ts";
import { BackupHistories, type Outline, PARALLEL_READS, vmNameIn } from "./backup_history.ts";
import { decodeManifest, placeholderManifest } from "./backup_manifest.ts";
import { BackupNames, type NameSearch, type VmNames } from "./backup_names.ts";
import { nameBelowRoot } from "../location.ts";
import type { Pools } from "../pools.ts";
import type { QemuImg } from "../qemu_img.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import {
  type BackupPlace,
  DAMAGED,
  directoryOf,
  EXPIRED,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  rootIn,
  type StoredBackup,
  UPLOADED,
} from "./layout.ts";
import type { TpmSealer } from "./tpm_files.ts";
import { ifDamaged } from "./damage.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { StreamPins } from "../streams/stream_pins.ts";
import type { WriteProbes } from "../write_probes.ts";
import { type GuardedPlace, WriteGuard } from "./write_guard.ts";

/** A backup that may not have been read yet. */
export interface HistoryEntry extends BackupPlace, Outline {
  /** Undefined if it is gone. */
  read(): Promise<StoredBackup | undefined>;
}

/** Dependencies of BackupStore and its parts. */
export interface BackupStoreOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "mounted" | "requireRight" | "isLocal" | "recorded">;
  readonly qemuImg: QemuImg;
  readonly writeProbes: Pick<WriteProbes, "probe" | "stateOf">;
  readonly alerts: BackupAlerts;
  readonly pins: Pick<StreamPins, "needing">;
  readonly tpm: TpmSealer;
  readonly log: Logger;
  readonly fault?: FaultHook | undefined;
}

/** Finds the backups in this host's pools, and reads their manifests and markers. */
export class BackupCatalog {
  readonly writes: WriteGuard;
  readonly #o: BackupStoreOptions;
  readonly #histories = new BackupHistories();
  readonly #vmNames: BackupNames;

  constructor(options: BackupStoreOptions) {
    this.#o = options;
    this.#vmNames = new BackupNames(options.tree);
    this.writes = new WriteGuard({
      writeProbes: options.writeProbes,
      isHung: async (pool) => (await this.probe([pool])).hung.length > 0,
    });
  }

  /** The backups of one VM or of all, the oldest first, without the expired ones. */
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
    return oldestFirst(found.filter((backup) => backup !== undefined).filter(({ isExpired }) => !isExpired));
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

  /** Reads all backups of a VM in a pool, also the expired ones. The oldest first. */
  async listWithExpired(vm: string, pool: string): Promise<readonly StoredBackup[]> {
    const found = await mapConcurrently(
      PARALLEL_READS,
      await this.history(vm, pool),
      (entry) => entry.read(),
    );
    return found.filter((backup) => backup !== undefined);
  }

  /** Whether a fold has replaced files of a backup since it was read. */
  async wasFolded(backup: StoredBackup): Promise<boolean> {
    const now = (await this.read(backup))?.manifest;
    return now?.id === backup.manifest.id &&
      JSON.stringify(now.checksums) !== JSON.stringify(backup.manifest.checksums);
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
      if (backup?.damaged.length === 0 && !backup.isExpired) return backup;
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
   * Runs a task that writes to a pool. Unlike reads, writes never time out. So WriteGuard abandons the task
   * if the pool hangs, or takes no writes. The store's own writes come through here.
   */
  async guard<T>(
    place: GuardedPlace,
    task: (signal: AbortSignal) => Promise<T>,
    signal?: AbortSignal,
    probeMs?: number,
  ): Promise<T> {
    const { pool } = place;
    // Its mount point would take the data instead, and without the pool's encryption.
    if (!this.pools.includes(pool)) {
      throw new VirtxError("storage", msg`pool ${pool} is not mounted on this host`);
    }
    return await this.writes.run(place, task, signal, probeMs);
  }

  /** How long a copy may make no progress while its pool takes writes. */
  get stallMs(): number {
    return this.#o.qemuImg.timeoutMs;
  }

  /** Undefined if it is not complete, or of a later version. */
  async read(place: BackupPlace): Promise<StoredBackup | undefined> {
    if ((await this.#o.tree.missing(directoryOf(place))).length > 0) return undefined;
    return await this.#readListed({ pool: place.pool, vm: place.vm, name: place.name });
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
    return manifest &&
      { ...place, manifest, damaged, uploaded, files: names, isExpired: names.includes(EXPIRED) };
  }

  /** @throws VirtxError no_such_backup */
  async find(vm: string, name: string): Promise<StoredBackup> {
    let failure: unknown;
    for (const pool of BACKUP_NAME.test(name) ? this.pools : []) {
      const backup = await this.read({ pool, vm, name }).catch((error) => void (failure ??= error));
      if (backup !== undefined && !backup.isExpired) return backup;
    }
    throw failure ??
      new VirtxError("no_such_backup", msg`there is no backup ${name} of it; see [virtx backup list]`);
  }

  /** Writes a file beside the disks. */
  async writeState(place: BackupPlace, name: string, content: Uint8Array<ArrayBuffer>): Promise<void> {
    await this.guard(place, () => this.#o.tree.files.write(this.file(place, name), content, PRIVATE_FILE));
  }

  async removeState(place: BackupPlace, name: string): Promise<void> {
    await this.guard(place, () => this.#o.tree.files.unlink(this.file(place, name)));
  }

  /** The pool of a disk. /vms for one that is in no other. */
  poolOf(disk: string): string {
    return this.pools.findLast((pool) => isBelow(disk, pool)) ?? SHARED_ROOT;
  }

  /** /vms/ds */
  get tree(): Tree {
    return this.#o.tree;
  }

  /** The real path of a file of a backup. */
  file(place: BackupPlace, name: string): string {
    return this.#o.tree.at(`${directoryOf(place)}/${name}`);
  }

  directory(place: BackupPlace): AtomicDirectory {
    return new AtomicDirectory({ tree: this.#o.tree, directory: directoryOf(place) });
  }

  /** The file pools of this host. */
  get pools(): readonly string[] {
    return [SHARED_ROOT, ...this.#o.pools.mounted().keys()];
  }

  /** The outlines from the last {@link history} of a VM, if they are still cached. */
  remembered({ pool, vm }: BackupPlace): readonly Outline[] | undefined {
    return this.#histories.remembered(`${rootIn(pool)}/${vm}`);
  }
}

export function hasOtherName(history: readonly Outline[], { manifest }: StoredBackup): boolean {
  const own = vmNameIn(manifest);
  return history.some(({ vmName }) => vmName !== own);
}

/** Sorts backups as they were made, the oldest first. */
export function oldestFirst(backups: readonly StoredBackup[]): StoredBackup[] {
  return inOrder(backups, ({ manifest }) => manifest.follows);
}
