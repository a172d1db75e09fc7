// SPDX-License-Identifier: GPL-2.0-or-later
import { OWN_DIRECTORY } from "../../../../model/paths.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import { AtomicDirectory } from "../../../../posix/atomic_directory.ts";
import { errnoCode } from "../../../../posix/errno.ts";
import { forEachConcurrently } from "../../../../std/concurrently.ts";
import type { BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { FETCHED, VERIFIED } from "../../../../storage/backups/layout.ts";
import type { BackupSnapshot } from "./snapshots.ts";

/** How much of a snapshot's ID is recorded. */
const ID_LENGTH = 16;
const RECORD_MAX_BYTES = 128 << 20;
const READERS = 8;

/** A cluster is known by its shared storage, which outlasts its hosts, its CA and its targets. */
export interface ClusterIdentity {
  readonly id: string;
  /** When that storage was set up, in UTC milliseconds. */
  readonly since: number;
  /** The name of this host. */
  readonly host: string;
}

/**
 * Decides which snapshots of a repository this cluster may delete: those with its tag, those that it has
 * adopted, and those without a tag that its own backups vouch for. A VM's UUID says nothing, since every
 * cluster that restores the VM has it too.
 */
export class Ownership {
  readonly #store: BackupStore;
  readonly #identity: () => Promise<ClusterIdentity>;

  constructor(store: BackupStore, identity: () => Promise<ClusterIdentity>) {
    this.#store = store;
    this.#identity = identity;
  }

  /**
   * Returns the cluster's own among these. What its backups vouch for is recorded, as they are pruned sooner.
   * @param snapshots all of one VM, or of the repository
   */
  async own(
    repository: string,
    snapshots: readonly BackupSnapshot[],
    mode: Mode = {},
  ): Promise<ReadonlySet<BackupSnapshot>> {
    const { id, since } = await this.#identity();
    const own = new Set(snapshots.filter((one) => one.cluster === id));
    if (own.size === snapshots.length) return own;
    const adopted = await this.#adopted(repository);
    for (const one of snapshots) if (adopted.has(one.snapshot.slice(0, ID_LENGTH))) own.add(one);

    const others = Map.groupBy(snapshots.filter((one) => !own.has(one)), ({ vm }) => vm);
    const open = [...others].filter(([, group]) => group.some(({ cluster }) => cluster === ""));
    if (open.length === 0) return own;
    const { answering, hung } = await this.#store.probe();
    const known = await this.#store.vms(answering);
    const proven: BackupSnapshot[] = [];
    await forEachConcurrently(READERS, open.filter(([vm]) => known.has(vm)), async ([vm, group]) => {
      const local = await this.#store.list(vm, answering);
      const { sent, hasFetched } = await this.#uploads(repository, local);
      const isSent = (one: BackupSnapshot): boolean =>
        one.cluster === "" &&
        sent.some(({ name, manifest }) => name === one.name && manifest.taken === one.taken);
      // The latest upload vouches for those before it, unless there is any sign of a second writer.
      const latest = group.at(-1);
      const isSole = !hasFetched && hung.length === 0 &&
        group.every(({ cluster }) => cluster === "") && latest !== undefined && isSent(latest);
      proven.push(...group.filter((one) => isSent(one) || isSole && one.taken >= since));
    });
    if (proven.length > 0 && !mode.isDryRun) {
      // A target must stay readable if /vms is full or read-only. The next listing tries again.
      await this.adopt(repository, proven).catch((error) => {
        if (!errnoCode(error) && !(error instanceof VirtxError)) throw error;
      });
    }
    return new Set([...own, ...proven]);
  }

  /** Makes exactly these snapshots the cluster's own, and no later ones of their writer. */
  async adopt(repository: string, snapshots: readonly BackupSnapshot[]): Promise<void> {
    const text = snapshots.map(({ snapshot }) => `${snapshot.slice(0, ID_LENGTH)}\n`).join("");
    // A file each time, so that hosts never overwrite each other.
    await this.#directory(repository).write(crypto.randomUUID(), () => new TextEncoder().encode(text));
  }

  /** Whether {@link adopt} has ever been called, if only without snapshots. */
  async hasRecord(repository: string): Promise<boolean> {
    return (await this.#directory(repository).names()).length > 0;
  }

  async #adopted(repository: string): Promise<ReadonlySet<string>> {
    const directory = this.#directory(repository);
    const texts = await Array.fromAsync(
      await directory.names(),
      async (name) => new TextDecoder().decode(await directory.read(name, RECORD_MAX_BYTES)),
    );
    return new Set(texts.flatMap((text) => text.split("\n")));
  }

  /** The backups that this cluster has uploaded, and whether it has fetched any. */
  async #uploads(
    repository: string,
    backups: readonly StoredBackup[],
  ): Promise<{ readonly sent: readonly StoredBackup[]; readonly hasFetched: boolean }> {
    const marked = backups.filter(({ uploaded }) => uploaded?.includes(repository));
    const sent: StoredBackup[] = [];
    for (const backup of marked) {
      const has = (name: string) => this.#store.tree.files.lstat(this.#store.file(backup, name));
      // Older versions do not mark what they fetch. But only an upload verifies a backup in its place.
      if (await has(VERIFIED) && !await has(FETCHED)) sent.push(backup);
    }
    return { sent, hasFetched: sent.length < marked.length };
  }

  #directory(repository: string): AtomicDirectory {
    const directory = `${OWN_DIRECTORY}/adopted-snapshots/${repository}`;
    return new AtomicDirectory({ tree: this.#store.tree, directory });
  }
}
