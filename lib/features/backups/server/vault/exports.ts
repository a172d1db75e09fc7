// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { isAway, VirtxError } from "../../../../model/error.ts";
import { msg, safe } from "../../../../model/message.ts";
import { STATE_FILES } from "../../../../model/storage/backup.ts";
import { inOrder, timeOf } from "../../../../model/storage/backup_order.ts";
import { HEADER_BYTES, writeHeader } from "../../../../model/storage/disk_frames.ts";
import { endOf, isAllZero } from "../../../../model/storage/disk_ranges.ts";
import type { BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { diskFile, foldedFile } from "../../../../storage/backups/layout.ts";
import { storedName } from "../../../../storage/backups/tpm_files.ts";
import type { SourceBackup } from "../../model/vault.ts";
import {
  CATALOG_BACKUPS_MAX,
  CATALOG_PAGE_VMS,
  type Description,
  DIGEST_BYTES,
  WINDOW_BYTES,
} from "../../schema/vault_protocol.ts";
import { type Cluster, clustersOf, digestOf } from "./cluster_digests.ts";
import type { PauseOf } from "./pauses.ts";
import type {
  Catalog,
  Extents,
  ExtentsRequest,
  ReadRequest,
  SourceReader,
  StateRequest,
} from "./source_reader.ts";

/** For how long the pages of a catalog share one listing. Each would otherwise list all VMs again. */
const LISTING_MS = 10_000;

interface Listing {
  readonly at: number;
  /** Sorted. */
  readonly vms: readonly string[];
  readonly pools: readonly string[];
  readonly missing: readonly string[];
  readonly pauseOf: PauseOf;
}

interface Options {
  readonly store: BackupStore;
  /** This cluster's CAs, as PEM. */
  readonly authorities: () => string;
  /** The pools whose backups this host cannot list although nothing hangs. */
  readonly outOfSight: () => Promise<readonly string[]>;
  readonly pauses: () => PauseOf;
}

/** Reads this cluster's backups for its vaults. */
export class BackupExports implements SourceReader {
  readonly #o: Options;
  #listing: Listing | undefined;

  constructor(options: Options) {
    this.#o = options;
  }

  async catalog(after: string = ""): Promise<Catalog> {
    const { store, authorities } = this.#o;
    const known = after === "" ? undefined : this.#listing;
    const listing = known && performance.now() - known.at < LISTING_MS ? known : await this.#list();
    const remaining = listing.vms.filter((vm) => vm > after);
    const page = remaining.slice(0, CATALOG_PAGE_VMS);
    const items = await Array.fromAsync(page, async (vm) => {
      const histories = await Promise.all(listing.pools.map((pool) => store.history(vm, pool)));
      const history = inOrder(histories.flat(), ({ follows }) => follows).filter(({ vmName }) => vmName);
      const backups = history.slice(-CATALOG_BACKUPS_MAX).map(({ name, id }) => ({ name, id }));
      const latest = history.at(-1);
      const pause = listing.pauseOf(vm, timeOf(latest?.name ?? ""));
      return { vm, name: oneLine(String(latest?.vmName)), backups, pause };
    });
    const next = remaining.length > page.length ? page.at(-1) : undefined;
    this.#listing = next === undefined ? undefined : listing;
    return {
      authorities: authorities(),
      items: items.filter(({ backups }) => backups.length > 0),
      hasPauses: true,
      missing: listing.missing,
      next,
    };
  }

  describe(vm: string, key: SourceBackup): Promise<Description> {
    return this.#using(vm, key, (backup) => this.#describe(backup));
  }

  extents(vm: string, request: ExtentsRequest): Promise<Extents> {
    return this.#using(vm, request.backup, (backup) => this.#extents(backup, request));
  }

  read(vm: string, request: ReadRequest): Promise<Uint8Array<ArrayBuffer>> {
    return this.#using(vm, request.backup, (backup) => this.#read(backup, request));
  }

  async state(vm: string, { backup: key, file }: StateRequest): Promise<Uint8Array<ArrayBuffer>> {
    const content = await this.#using(vm, key, (backup) => this.#o.store.readState(backup, file));
    if (content === undefined) throw new VirtxError("not_found", msg`it has no ${safe(file)}`);
    return content;
  }

  /**
   * A vault takes no hold, so retention may fold or delete what it reads, which looks like damage or a
   * missing file at first. A second attempt finds the new files, or that the backup is gone.
   */
  async #using<T>(vm: string, key: SourceBackup, use: (backup: StoredBackup) => Promise<T>): Promise<T> {
    try {
      return await use(await this.#find(vm, key));
    } catch (error) {
      if (isAway(error)) throw error;
      return await use(await this.#find(vm, key));
    }
  }

  async #describe(backup: StoredBackup): Promise<Description> {
    const [shown] = await this.#o.store.describe([backup]);
    if (shown === undefined) throw new VirtxError("no_such_backup", msg`backup ${backup.name} is gone`);
    if (shown.flaw !== "") throw new VirtxError("conflict", shown.flaw);
    const { taken, consistency, vmdef, associations, disks, checksums, omittedFiles } = backup.manifest;
    const files = STATE_FILES.filter((file) =>
      checksums ? checksums[storedName(backup.manifest, file)] : backup.files?.includes(file)
    );
    return {
      taken,
      consistency,
      vmdef: JSON.stringify(vmdef),
      associations: associations && JSON.stringify(associations),
      disks: disks.map(({ path, id, bytes }) => ({ path, id, bytes })),
      state: await Array.fromAsync(files, async (file) => ({
        file,
        checksum: (await this.#o.store.stateChecksum(backup, file))?.sha256,
      })),
      omitted: omittedFiles?.slice(0, 16),
      doubt: shown.doubt && oneLine(shown.doubt),
    };
  }

  async #extents(backup: StoredBackup, { disk, offset, since }: ExtentsRequest): Promise<Extents> {
    const { store } = this.#o;
    const { path, bytes } = diskOf(backup, disk);
    const window = { offset, length: Math.max(0, Math.min(WINDOW_BYTES, bytes - offset)) };
    // The vault has paired the disks by itself. Changes only apply to the very disk that they build on.
    const base = since &&
      (await store.chain(backup, path)).find((link) =>
        link.backup.manifest.id === since.id &&
        [diskFile(since.disk), foldedFile(since.disk)].includes(link.name)
      );
    return { incremental: !!base, items: await store.extents(backup, path, window, base?.backup.name) };
  }

  async #read(
    backup: StoredBackup,
    { disk, ranges, digests }: ReadRequest,
  ): Promise<Uint8Array<ArrayBuffer>> {
    const { path, bytes } = diskOf(backup, disk);
    if (ranges.some((range) => endOf(range) > bytes)) {
      throw new VirtxError("invalid", msg`the disk has only ${bytes} bytes`);
    }
    const known = Buffer.from(digests ?? "", "base64");
    const data = await this.#o.store.bytes(backup, path, ...ranges);
    const isKnown = (cluster: Cluster, index: number): boolean =>
      known.length > 0 &&
      known.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES).equals(digestOf(cluster));
    const frames = framesOf(
      [...clustersOf(ranges, data)].filter((cluster, index) => !isKnown(cluster, index)),
    );
    data.buffer.transfer(0); // frees it without waiting for the collector
    return frames;
  }

  async #list(): Promise<Listing> {
    const { store, outOfSight, pauses } = this.#o;
    const { answering: pools, hung } = await store.probe();
    const vms = [...await store.vms(pools)].sort();
    const missing = [...new Set([...hung, ...await outOfSight()])];
    return { at: performance.now(), vms, pools, missing, pauseOf: pauses() };
  }

  /** A pull goes on with a backup that has expired meanwhile, as long as its files are there. */
  async #find(vm: string, { name, id }: SourceBackup): Promise<StoredBackup> {
    const { store } = this.#o;
    let failure: unknown;
    for (const pool of store.pools) {
      const backup = await store.read({ vm, pool, name }).catch((error) => void (failure ??= error));
      if (backup?.manifest.id === id) return backup;
    }
    throw failure ?? new VirtxError("no_such_backup", msg`backup ${name} is gone`);
  }
}

function diskOf(backup: StoredBackup, index: number): StoredBackup["manifest"]["disks"][number] {
  const disk = backup.manifest.disks[index];
  if (disk === undefined) throw new VirtxError("invalid", msg`it has no disk ${index}`);
  return disk;
}

/** Neighbours of the same kind share a frame, so that the vault writes them at once. */
function framesOf(clusters: readonly Cluster[]): Uint8Array<ArrayBuffer> {
  const body = new Uint8Array(clusters.reduce((sum, { length }) => sum + HEADER_BYTES + length, 0));
  let frame: { readonly at: number; readonly offset: number; readonly isZero: boolean } | undefined;
  let end = 0;
  let used = 0;
  for (const { offset, length, data } of clusters) {
    const isZero = isAllZero(data);
    if (frame?.isZero !== isZero || offset !== end) {
      frame = { at: used, offset, isZero };
      used += HEADER_BYTES;
    }
    end = offset + length;
    writeHeader(body, frame.at, { offset: frame.offset, length: end - frame.offset }, isZero);
    if (isZero) continue;
    body.set(data, used);
    used += length;
  }
  return body.subarray(0, used);
}

function oneLine(text: string): string {
  return text.replace(/\p{Cc}/gu, " ").slice(0, 1_000);
}
