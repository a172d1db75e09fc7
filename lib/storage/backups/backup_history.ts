// SPDX-License-Identifier: GPL-2.0-or-later
import { isAhead } from "../../model/storage/backup_order.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { type Manifest, parentsOf } from "./backup_manifest.ts";

/** How many backups are read at a time. A file system has 12 places for reads, and others need some. */
export const PARALLEL_READS = 8;
/** How many outlines are kept, beside those of the VM that was asked for last. */
const KEPT_MAX = 20_000;

/** What relates a backup to the others of its VM. Only a fold changes it: it replaces parents. */
export interface Outline {
  readonly name: string;
  readonly id: string;
  /** The name that the VM had. Undefined if the manifest is damaged. */
  readonly vmName?: unknown;
  readonly isCharged?: boolean;
  readonly follows: Manifest["follows"];
  readonly parents: readonly { readonly name: string; readonly id: string }[];
}

/** The backups of one VM in one pool. */
export interface HistorySource {
  readonly directory: string;
  /** The names that it has now. */
  readonly names: readonly string[];
  /** Undefined if the backup is not complete. A damaged one has a placeholder without a definition. */
  readonly read: (name: string) => Promise<Manifest | undefined>;
}

interface Kept {
  readonly outlines: ReadonlyMap<string, Outline>;
  /** When the last call with `maxAgeMs` ended. */
  strictAt: number;
}

/**
 * Remembers the outlines of backups, so that work on one backup does not read all manifests of its VM.
 *
 * Any host may delete a backup and make another of the same name. But a new name comes after all existing
 * ones, except those that lie in the future (backup_order.ts). So manifests are read from the newest back,
 * until one still has its remembered ID: the names before that one cannot have been given again.
 */
export class BackupHistories {
  /** By directory, the least recently used first. */
  readonly #kept = new Map<string, Kept>();

  /**
   * The outlines of the complete backups, in no order.
   * @param maxAgeMs reads all manifests if the last call with this parameter is longer ago
   */
  async outlines({ directory, names, read }: HistorySource, maxAgeMs: number = Infinity): Promise<Outline[]> {
    const now = Date.now();
    const kept = this.#kept.get(directory);
    const known = new Map(kept && Math.abs(now - kept.strictAt) <= maxAgeMs ? kept.outlines : []);
    const lasting = new Map<string, Outline>();
    const others: Outline[] = [];
    const learn = async (name: string): Promise<void> => {
      const manifest = await read(name);
      if (manifest === undefined) return;
      const { id, follows, vmdef } = manifest;
      const parents = parentsOf(manifest);
      const outline = {
        name,
        id,
        vmName: vmNameIn(manifest),
        follows,
        parents,
        ...manifest.charged && { isCharged: true },
      };
      // A damaged manifest may be repaired, and a name from a wrong clock may be given again.
      if (vmdef === undefined || follows !== undefined || isAhead(name, now)) others.push(outline);
      else lasting.set(name, outline);
    };
    const unknown: string[] = [];
    let isConfirmed = false;
    for (const name of names.toSorted().reverse()) {
      const outline = known.get(name);
      if (outline === undefined) unknown.push(name);
      else if (isConfirmed) lasting.set(name, outline);
      else {
        await learn(name);
        isConfirmed = lasting.get(name)?.id === outline.id;
      }
    }
    // Kept before the long part, so that a request that is given up still helps the next one.
    this.#kept.delete(directory);
    this.#evict();
    const next: Kept = { outlines: lasting, strictAt: kept?.strictAt ?? 0 };
    if (names.length > 0) this.#kept.set(directory, next);
    // The newest goes first: it only vouches for what was read while it existed.
    for (const name of unknown.slice(0, 1)) await learn(name);
    await forEachConcurrently(PARALLEL_READS, unknown.slice(1), learn);
    if (maxAgeMs < Infinity) next.strictAt = Date.now();
    return [...lasting.values(), ...others];
  }

  /** The outlines that the last call of {@link outlines} has kept, if they are still there. */
  remembered(directory: string): readonly Outline[] | undefined {
    return this.#kept.get(directory)?.outlines.values().toArray();
  }

  #evict(): void {
    let count = this.#kept.values().reduce((sum, { outlines }) => sum + outlines.size, 0);
    for (const [directory, { outlines }] of this.#kept) {
      if (count <= KEPT_MAX) return;
      count -= outlines.size;
      this.#kept.delete(directory);
    }
  }
}

/** Only for comparisons, since the definition is not checked. */
export function vmNameIn({ vmdef }: Pick<Manifest, "vmdef">): unknown {
  return Object(vmdef).name;
}
