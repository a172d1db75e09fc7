// SPDX-License-Identifier: GPL-2.0-or-later
/** The snapshots of this host's VMs, with the sizes that the storage gives in time. */
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { readTree } from "../../../domain_xml/copies/snapshots.ts";
import type { HostMonitor, LocalDomain } from "../../../host/monitor.ts";
import type { ClusterSnapshot, ClusterSnapshotList } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { fileOf, named, sideFile } from "../../../model/storage/snapshot_tree.ts";
import { lastingTree } from "../../../model/storage/temporary_layers.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { delay } from "../../../std/delay.ts";
import { settlesWithin } from "../../../std/timeout.ts";

/** Other hosts wait 3 s for an answer. */
const SIZES_MS = 1_500;
/** A file system has 12 places for reads, and guests' operations need most of them. */
const PARALLEL_VMS = 4;
/** Only the top layer changes without the definition, and its size need not be exact. */
const SIZE_AGE_MS = 600_000;
/** How many definitions are parsed before other requests get their turn. */
const PARSED_AT_ONCE = 50;

interface Options {
  readonly monitor: Pick<HostMonitor, "domains">;
  readonly physicalMiB: (file: string) => Promise<number>;
  readonly log: Logger;
  readonly sizesMs?: number;
}

/** What one definition has. */
interface Entry {
  readonly xml: string;
  readonly snapshots: readonly {
    readonly item: ClusterSnapshot;
    readonly files: readonly string[];
    /** The layers on top of its own, which have what was written after it. */
    readonly overlays: readonly string[];
  }[];
  /** Why its snapshots cannot be read. */
  readonly problem?: string;
  sizes?: { readonly atMs: number; readonly mib: readonly Sizes[] };
}

type Sizes = Pick<ClusterSnapshot, "physical" | "growth">;

export interface SnapshotFilter {
  readonly name?: string | undefined;
  readonly measures: boolean;
}

export class HostSnapshots implements Disposable {
  readonly #o: Options;
  #entries = new Map<string, Entry>();
  /** It goes on after the answer, so that the next one has more sizes. All requests share it. */
  #measuring: Promise<void> | undefined;
  #isDisposed = false;

  constructor(options: Options) {
    this.#o = options;
  }

  async list({ name, measures }: SnapshotFilter): Promise<ClusterSnapshotList> {
    const entries = await this.#readDefinitions();
    if (measures) {
      this.#measuring ??= this.#measure().finally(() => this.#measuring = undefined);
      await settlesWithin(this.#o.sizesMs ?? SIZES_MS, this.#measuring);
    }
    const items = [...entries.values()].flatMap(({ snapshots, sizes }) =>
      snapshots.map(({ item }, at) => ({ ...item, ...measures && sizes?.mib[at] }))
    );
    return {
      items: items.filter((item) => item.name === (name ?? item.name)),
      missing: [...entries].flatMap(([vm, { problem }]) => problem ? [{ vm, reason: problem }] : []),
    };
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
  }

  async #readDefinitions(): Promise<ReadonlyMap<string, Entry>> {
    const entries = new Map<string, Entry>();
    let parsed = 0;
    for (const domain of [...this.#o.monitor.domains()]) {
      const known = this.#entries.get(domain.uuid);
      const entry = known && known.xml === domain.xml ? known : entryOf(domain);
      if (entry.snapshots.length === 0 && !entry.problem) continue;
      entries.set(domain.uuid, entry);
      if (entry !== known && ++parsed % PARSED_AT_ONCE === 0) await delay(0);
    }
    return this.#entries = entries;
  }

  async #measure(): Promise<void> {
    const { physicalMiB, log } = this.#o;
    const total = async (files: readonly string[]): Promise<number> =>
      (await Array.fromAsync(files, (file) => physicalMiB(file))).reduce((sum, mib) => sum + mib, 0);
    await forEachConcurrently(PARALLEL_VMS, this.#entries, async ([vm, entry]) => {
      const atMs = performance.now();
      if (this.#isDisposed || entry.sizes && atMs - entry.sizes.atMs < SIZE_AGE_MS) return;
      try {
        const mib: Sizes[] = [];
        for (const { files, overlays } of entry.snapshots) {
          mib.push({ physical: await total(files), growth: await total(overlays) });
        }
        entry.sizes = { atMs, mib };
      } catch (error) {
        logFailure(log, "debug", "cannot measure snapshots", error, { vm });
      }
    });
  }
}

function entryOf({ uuid: vm, xml, summary }: LocalDomain): Entry {
  if (xml === undefined) return { xml: "", snapshots: [], problem: "libvirt does not return its definition" };
  try {
    const tree = lastingTree(readTree(xml));
    const snapshots = named(tree).map((snapshot) => {
      const { id, name, description, taken, consistency, job } = snapshot;
      const layers = Object.entries(snapshot.layers).map(([disk, id]) => fileOf({ disk, id }));
      const current = id === tree.current;
      return {
        item: { vm, vmname: summary.name, name, description, taken, consistency, current, job: job?.name },
        files: consistency === "memory" ? [...layers, sideFile(snapshot, "memory")] : layers,
        overlays: Object.entries(snapshot.layers).flatMap(([disk, own]) =>
          Object.entries(tree.disks[disk]?.parents ?? {})
            .flatMap(([id, parent]) => parent === own ? fileOf({ disk, id }) : [])
        ),
      };
    });
    return { xml, snapshots };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return { xml, snapshots: [], problem: error.message };
  }
}
