// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { OWN_DIRECTORY } from "../model/paths.ts";
import { type HostFailure, poolId } from "../model/storage/pool.ts";
import type { Tree } from "../posix/tree.ts";
import { parseIfJson } from "../std/json.ts";

const DIRECTORY = `${OWN_DIRECTORY}/failed-checks`;
const RECORD_LIMIT_BYTES = 16 << 20;

const StoredCheck = z.object({
  format: z.literal(1),
  fileSystems: z.array(z.object({ id: z.string().optional(), source: z.string() })),
  failures: z.array(z.object({
    host: z.string(),
    name: z.string(),
    ts: z.int(),
    problems: z.array(z.string()),
    peers: z.array(z.string()),
    missesLocks: z.boolean(),
  })),
});

/** Identifies the file system that a host has mounted as a pool. */
export interface FileSystemIdentity {
  /** The ID in its own ID file. A pool that cannot be written may have none. */
  readonly id?: string | undefined;
  /** Its type and what is mounted. This only counts for a file system that had no ID when it was checked. */
  readonly source: string;
}

/** What a check has left on the shared storage. */
export interface CheckRecord {
  /** The name of its file. */
  readonly name: string;
  /** What the hosts had mounted. The record says nothing about another file system at the same path. */
  readonly fileSystems: readonly FileSystemIdentity[];
  readonly failures: readonly HostFailure[];
}

/** Whether a record is about the file system that is mounted now. */
export function isAbout({ fileSystems }: CheckRecord, mounted: FileSystemIdentity): boolean {
  return fileSystems.some(({ id, source }) =>
    id === undefined ? source === mounted.source : id === mounted.id
  );
}

/**
 * The failed checks of file pools, on the shared storage. A record is never changed. A check writes its own,
 * and removes only those that it had read before it began. So no check erases what a concurrent one finds.
 */
export class FailedChecks {
  readonly #tree: Tree;

  /** @param tree the shared storage, /vms */
  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /** The records of all file systems that have failed a check at this mount point. */
  async read(path: string): Promise<readonly CheckRecord[]> {
    const tree = this.#tree;
    if ((await tree.missing(DIRECTORY)).length > 0) return [];
    const prefix = `${poolId(path)}.`;
    const names = await tree.files.names(tree.at(DIRECTORY));
    const records: CheckRecord[] = [];
    for (const name of names.filter((name) => name.startsWith(prefix) && name.endsWith(".json"))) {
      const content = await tree.files.read(tree.at(`${DIRECTORY}/${name}`), RECORD_LIMIT_BYTES);
      // A check has just replaced it, and the listing may lack its successor.
      if (content === undefined) return await this.read(path);
      const stored = StoredCheck.safeParse(parseIfJson(content)).data;
      if (stored !== undefined) records.push({ ...stored, name });
    }
    return records;
  }

  /** Stores a record, unless it has no failures, and then removes the ones that it replaces. */
  async replace(path: string, old: readonly CheckRecord[], record: Omit<CheckRecord, "name">): Promise<void> {
    const tree = this.#tree;
    if (record.failures.length > 0) {
      const file = tree.at(`${DIRECTORY}/${poolId(path)}.${crypto.randomUUID()}.json`);
      const content = new TextEncoder().encode(JSON.stringify({ format: 1, path, ...record }) + "\n");
      await tree.make(DIRECTORY, 0o750);
      await tree.files.writeOnce(file, content, 0o640);
    }
    for (const { name } of old) await tree.files.unlink(tree.at(`${DIRECTORY}/${name}`));
    if (old.length > 0) await tree.files.syncDirectory(tree.at(DIRECTORY));
  }
}
