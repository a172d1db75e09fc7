// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Finds out whether pools take writes. A frozen file system, or a server whose disks have stopped, still
 * answers reads from its caches.
 *
 * The write is made by dd(1). A thread of virtxd that hung in it would keep virtxd from ending, and a slow
 * write through RemoteFiles would make that refuse all others on a pool that is merely busy.
 */
import { isDefect } from "../diagnostics/defect.ts";
import { OWN_DIRECTORY, SHARED_ROOT } from "../model/paths.ts";
import type { PoolFault } from "../model/storage/pool.ts";
import { spawnTool } from "../posix/run_tool.ts";
import type { Tree } from "../posix/tree.ts";
import { inBackground } from "../std/background.ts";
import type { Pools } from "./pools.ts";

const DD = { path: "/usr/bin/dd", from: "coreutils" } as const;
/** The file goes to the first of these that the pool has. On NFS, a hung write locks its directory. */
const DIRECTORIES = [`/${OWN_DIRECTORY}/checks`, `/${OWN_DIRECTORY}`, ""] as const;

/** Dependencies of {@link WriteProbes}. */
export interface WriteProbesOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "mounted">;
  readonly hostUuid: string;
}

/** What the probes have found out about the file system that is mounted as a pool now. */
export interface WriteState {
  /** For how long a write has been unfinished. 0 if none is. */
  readonly pendingMs: number;
  /** How the last one has failed. A lack of space is no such failure. */
  readonly fault: PoolFault | undefined;
  /** Whether any has succeeded. */
  readonly wasWritable: boolean;
}

interface Probed {
  readonly mount: string | undefined;
  /** When the last write began (performance.now). */
  beganAt: number;
  running: Promise<void> | undefined;
  fault: PoolFault | undefined;
  wasWritable: boolean;
}

/** Each pool has at most one write at a time. */
export class WriteProbes {
  readonly #o: WriteProbesOptions;
  /** By path. */
  readonly #pools = new Map<string, Probed>();
  readonly #writers = new Set<Deno.ChildProcess>();

  constructor(options: WriteProbesOptions) {
    this.#o = options;
  }

  /** Asks no file system. */
  stateOf(pool: string): WriteState {
    if (!this.#pools.has(pool)) return { pendingMs: 0, fault: undefined, wasWritable: false };
    const { beganAt, running, fault, wasWritable } = this.#probedAt(pool);
    return { pendingMs: running ? performance.now() - beganAt : 0, fault, wasWritable };
  }

  /**
   * Begins a write, unless one is under way or has begun within this time.
   * @returns its end, which may never come. The caller need not await it
   */
  probe(pool: string, maxAgeMs: number): { readonly ended: Promise<void> } {
    const probed = this.#probedAt(pool);
    if (probed.running === undefined && performance.now() - probed.beganAt >= maxAgeMs) {
      probed.beganAt = performance.now();
      probed.running = this.#write(pool, probed).catch((error) => {
        if (isDefect(error)) throw error; // the reads of the pool show what else is wrong with it
      }).finally(() => probed.running = undefined);
      inBackground(probed.running);
    }
    return { ended: probed.running ?? Promise.resolve() };
  }

  /** Lets virtxd end although writes hang. */
  detach(): void {
    for (const writer of this.#writers) writer.unref();
  }

  /** A write to a mount that has been replaced may never end, and says nothing about its successor. */
  #probedAt(pool: string): Probed {
    const mount = this.#o.pools.mounted().get(pool)?.id;
    const known = this.#pools.get(pool);
    if (known !== undefined && known.mount === mount) return known;
    const probed = { mount, beganAt: -Infinity, running: undefined, fault: undefined, wasWritable: false };
    this.#pools.set(pool, probed);
    return probed;
  }

  async #write(pool: string, probed: Probed): Promise<void> {
    const file = await this.#fileIn(pool);
    if (file === undefined) return;
    const args = ["if=/dev/zero", `of=${file}`, "bs=512", "count=1", "conv=fsync", "oflag=nofollow"];
    const writer = spawnTool(DD, [...args, "status=none"]);
    this.#writers.add(writer);
    const { success, stderr } = await writer.output().finally(() => this.#writers.delete(writer));
    probed.wasWritable ||= success;
    probed.fault = faultOf(pool, new TextDecoder().decode(stderr));
    // It may not exist. If it stays, the next probe uses it again.
    if (probed.fault === undefined) await Deno.remove(file).catch(() => {});
  }

  async #fileIn(pool: string): Promise<string | undefined> {
    const { tree, pools, hostUuid } = this.#o;
    for (const below of DIRECTORIES) {
      const directory = `${pool}${below}`.slice(SHARED_ROOT.length + 1);
      if (directory === "" || (await tree.missing(directory)).length > 0) continue;
      // Its mount point would take the file instead.
      if (pool !== SHARED_ROOT && !pools.mounted().has(pool)) return undefined;
      return tree.at(`${directory}/.write-probe-${hostUuid}`);
    }
  }
}

/** @param output that of dd, which has the words of libc instead of an errno */
function faultOf(pool: string, output: string): PoolFault | undefined {
  if (output.includes("Read-only file system")) {
    return { health: "read_only", reason: `${pool} takes no writes: its file system is read-only` };
  }
  return output.includes("Input/output error")
    ? { health: "unusable", reason: `${pool} takes no writes: they fail with an I/O error` }
    : undefined;
}
