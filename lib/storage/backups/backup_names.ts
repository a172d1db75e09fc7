// SPDX-License-Identifier: GPL-2.0-or-later
import type { Tree } from "../../posix/tree.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { PARALLEL_READS } from "./backup_history.ts";

/** A directory that changes twice within a tick of the storage's clock keeps its stamp. */
const SETTLED_MS = 5_000;
/** How many names of VMs are remembered. */
const NAMES_MAX = 20_000;
/** How long a change can go unseen that nobody has announced: an edit by hand, or one before a crash. */
const TRUSTED_MS = 3_600_000;
/** Created and removed at once, to change the stamp of its parent. */
const ANNOUNCEMENT = ".renamed";

/** The names that the newest readable backup of a VM records. */
export interface VmNames {
  readonly name: string;
  readonly formerNames?: readonly string[] | undefined;
}

export interface RecordedName extends VmNames {
  /** False if a newer backup may yet become complete, which does not change the VM's directory. */
  readonly isNewest: boolean;
}

export interface NameSearch {
  /** Only if all hosts call {@link BackupNames.announce}, and the result is not acted on. */
  readonly isCached?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface Known extends VmNames {
  /** Of the VM's directory. */
  readonly stamp: string;
  /** The stamp of the pool's directory before that one was last compared, and when that was. */
  readonly poolStamp: string | undefined;
  readonly comparedAt: number;
}

/**
 * Remembers the names under which VMs were last backed up. An unchanged VM costs a stat of its directory. A
 * cached search spares that too while the pool's directory keeps its stamp, so hosts change that stamp after
 * they have added or removed a backup with another name than the others of its VM.
 */
export class BackupNames {
  readonly #tree: Tree;
  /** By the directory of the VM's backups. */
  readonly #known = new Map<string, Known>();

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * The name of each VM, if it has one.
   * @param root the directory with all backups of a pool
   */
  async of(
    vms: readonly string[],
    root: string,
    read: (vm: string) => Promise<RecordedName | undefined>,
    { isCached, signal }: NameSearch = {},
  ): Promise<(VmNames | undefined)[]> {
    const tree = this.#tree;
    const pathOf = (vm: string): string => tree.at(`${root}/${vm}`);
    const now = Date.now();
    const isSettled = (stamp: string): boolean => Number(stamp.split(" ")[2]) < now - SETTLED_MS;
    const [rootStamp = ""] = isCached && vms.length > 0 ? await tree.files.stamps([tree.at(root)]) : [];
    const poolStamp = isSettled(rootStamp) ? rootStamp : undefined;
    if (this.#known.size > NAMES_MAX) this.#known.clear();
    const names = new Map<string, VmNames | undefined>();
    for (const vm of poolStamp === undefined ? [] : vms) {
      const known = this.#known.get(pathOf(vm));
      if (known === undefined || known.poolStamp !== poolStamp) continue;
      if (Math.abs(now - known.comparedAt) < TRUSTED_MS) names.set(vm, known);
    }
    const others = vms.filter((vm) => !names.has(vm));
    const stamps = others.length > 0 ? await tree.files.stamps(others.map(pathOf)) : [];
    await mapConcurrently(PARALLEL_READS, [...others.entries()], async ([at, vm]) => {
      const stamp = stamps[at] ?? "";
      const known = this.#known.get(pathOf(vm));
      if (known?.stamp === stamp) {
        names.set(vm, known);
        if (isCached) this.#known.set(pathOf(vm), { ...known, poolStamp, comparedAt: now });
        return;
      }
      this.#known.delete(pathOf(vm));
      const found = await read(vm);
      names.set(vm, found);
      if (!found?.isNewest || !isSettled(stamp)) return;
      this.#known.set(pathOf(vm), { ...found, stamp, poolStamp, comparedAt: now });
    }, signal);
    return vms.map((vm) => names.get(vm));
  }

  /** Makes the cached searches of all hosts look at each VM of a pool again. */
  async announce(root: string): Promise<void> {
    const path = this.#tree.at(`${root}/${ANNOUNCEMENT}`);
    // If it exists, whoever removes it changes the stamp.
    await this.#tree.files.mkdir(path, 0o700);
    await this.#tree.files.rmdirIfEmpty(path);
  }
}
