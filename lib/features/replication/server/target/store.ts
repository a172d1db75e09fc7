// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, ignoring, VirtxError } from "../../../../model/error.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../../../model/paths.ts";
import { AtomicDirectory } from "../../../../posix/atomic_directory.ts";
import { parseIfJson } from "../../../../std/json.ts";
import type { MeasuredContent } from "../../../../storage/content.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { VARIABLES_MAX_BYTES } from "../../../../storage/firmware_variables.ts";
import { inspectImage } from "../../../../storage/image.ts";
import { IMAGE_DIRECTORY_MODE, makeForGuests } from "../../../../storage/image_files.ts";
import type { MachineState } from "../../../../storage/state_copies.ts";
import { STATE_PARTS, type StatePart } from "../../../../storage/state_files.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";
import { Uuid } from "../../../../wire/fields.ts";
import * as z from "../../../../wire/zod.ts";
import { disksOf, nextMerge, type Point, type ReplicaDisk, withoutLayer } from "../../model/points.ts";
import { keptPoints, type Trash } from "../../model/trash.ts";
import { msg } from "../../../../model/message.ts";
import { FilePool } from "../../schema/objects.ts";
import { DiskSchema, StateDigestsSchema } from "../../schema/protocol.ts";
import { directoryIn, filePools, type Site } from "../common/site.ts";
import { mergeGrowthMiB } from "./merge_growth.ts";
import type { RoomRequest } from "../../../../storage/room_promises.ts";
import { sha256 } from "../../../../std/sha256.ts";
import { userDataIn } from "../../../../domain_xml/user_data.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

const MANIFEST = "replica.json";
/** See ArrivingMemory. */
export const MEMORY_FILE = "memory.save";
const MANIFEST_MAX_BYTES = 16 << 20;

const StoredDisk = DiskSchema.extend({
  pool: FilePool,
  files: z.array(z.string().regex(/^[0-9a-f-]{36}\.qcow2$/)),
  basis: z.string(),
});

const ManifestSchema = z.object({
  format: z.literal(1),
  points: z.array(
    z.object({
      id: Uuid,
      taken: z.int(),
      disks: z.array(StoredDisk),
      state: StateDigestsSchema,
      isSuspect: z.boolean().optional(),
      heldAt: z.int().optional(),
    }),
  ),
  incoming: z.array(StoredDisk).optional(),
  /** When its source last verified it, on this cluster's clock. */
  verified: z.int().optional(),
  /** See Begun. */
  isFromOldSource: z.boolean().optional(),
  /** Whether such a source was made to compare all disks, since it cannot verify them. */
  wasCompared: z.boolean().optional(),
  /** Those in which it has ever had files. */
  pools: z.array(FilePool),
});
export type Manifest = z.DataOf<typeof ManifestSchema>;

export const EMPTY: Manifest = { format: 1, points: [], pools: [SHARED_ROOT] };

/**
 * The files of one replica. The manifest is replaced by one rename, and only names files that are on stable
 * storage. Other files in its directories are leftovers. The caller holds the replica's lock.
 */
export class ReplicaStore {
  readonly #site: Site;
  readonly #vm: string;
  readonly #home: AtomicDirectory;

  constructor(site: Site, vm: string) {
    this.#site = site;
    this.#vm = vm;
    const directory = this.#directory(SHARED_ROOT);
    this.#home = new AtomicDirectory({ tree: site.tree, directory, mode: IMAGE_DIRECTORY_MODE });
  }

  /** @throws VirtxError conflict: it is damaged, or of a later version */
  async read(): Promise<Manifest> {
    const content = await this.#home.read(MANIFEST, MANIFEST_MAX_BYTES);
    const manifest = content === undefined ? EMPTY : ManifestSchema.safeParse(parseIfJson(content)).data;
    if (manifest) return manifest;
    throw new VirtxError("conflict", "the replica's manifest is damaged, or of a later version");
  }

  async write(manifest: Manifest): Promise<Manifest> {
    const pools = [...new Set([...manifest.pools, ...disksOf(manifest).map(({ pool }) => pool)])];
    const stored = { ...manifest, pools };
    await this.#home.write(MANIFEST, () => new TextEncoder().encode(JSON.stringify(stored)), PRIVATE_FILE);
    return stored;
  }

  /** The real path of a layer. */
  file(pool: string, name: string): string {
    return this.#site.tree.at(`${this.#directory(pool)}/${name}`);
  }

  /**
   * Makes sure that the right file system is mounted at a pool, and that it has room.
   * @param disk the room that is promised to this one counts as free
   */
  async requirePool(pool: string, neededMiB: number = 0, disk?: ReplicaDisk): Promise<void> {
    const { storage } = this.#site;
    if (!filePools(this.#site).includes(pool)) {
      throw new VirtxError("conflict", `there is no file pool at ${pool}`);
    }
    const path = `${IMAGES_ROOT}/${this.#directory(pool)}`;
    await storage.pools.requireRight(path);
    if (neededMiB <= 0) return;
    await storage.room.requireSpare(await storage.room.poolOf(path), neededMiB, disk && this.#keyOf(disk));
  }

  /**
   * Promises room to what is sent of a disk. Its size is an estimate, since zeros and what the replica has
   * are not sent. So a disk that may not fit gets what there is.
   */
  async promiseEstimate(
    disk: ReplicaDisk,
    { mib, writtenMiB }: Omit<RoomRequest, "key">,
  ): Promise<AsyncDisposable | undefined> {
    const { room } = this.#site.storage;
    const key = this.#keyOf(disk);
    const pool = await room.poolOf(this.#topOf(disk));
    const available = Math.max(0, Math.min(mib, await room.spareMiB(pool, key)));
    return await room.promise(pool, { key, mib: available, writtenMiB }).catch(ignoring("storage"));
  }

  /** Promises the room for the memory of a suspended guest. @throws VirtxError no_space */
  async promiseMemory(pool: string, mib: number): Promise<AsyncDisposable> {
    await this.requirePool(pool);
    const path = `${IMAGES_ROOT}/${this.#directory(pool)}/${MEMORY_FILE}`;
    return await this.#site.storage.layers.promiseRoom(path, mib);
  }

  /** The space that a disk's top layer takes. */
  topMiB(disk: ReplicaDisk): Promise<number> {
    return this.#site.storage.layers.physicalMiB(this.#topOf(disk));
  }

  #keyOf({ key }: ReplicaDisk): string {
    return `replica of ${this.#vm} ${key}`;
  }

  #topOf({ pool, files }: ReplicaDisk): string {
    return `${IMAGES_ROOT}/${this.#directory(pool)}/${files.at(-1)}`;
  }

  /** Prepares a pool for a new layer, and returns a free name. */
  async newName(pool: string): Promise<string> {
    await this.requirePool(pool);
    await makeForGuests(this.#site.tree, this.#directory(pool));
    return `${crypto.randomUUID()}.qcow2`;
  }

  /** Gives a disk an empty top layer. */
  async withLayer(disk: ReplicaDisk): Promise<ReplicaDisk> {
    const { tree: { files }, storage } = this.#site;
    const name = await this.newName(disk.pool);
    const file = this.file(disk.pool, name);
    await files.create(file, PRIVATE_FILE);
    // The base becomes the VM's disk, so it gets the layout of new disks.
    await storage.qemuImg.createOverlay(file, undefined, disk.bytes, disk.files.length === 0);
    await this.sync(disk.pool, name);
    return { ...disk, files: [...disk.files, name] };
  }

  async sync(pool: string, name: string): Promise<void> {
    const { tree } = this.#site;
    await tree.files.sync(this.file(pool, name));
    await tree.files.syncDirectory(tree.at(this.#directory(pool)));
  }

  /** Checks the headers of a disk's layers. @throws VirtxError conflict: one is missing or damaged */
  async content({ pool, files, bytes, path }: ReplicaDisk): Promise<MeasuredContent> {
    await this.requirePool(pool);
    const layers: MeasuredContent[] = [];
    for (const name of files.toReversed()) {
      const file = this.file(pool, name);
      const { physicalMiB } = await inspectImage(this.#site.tree.files, file, "qcow2").catch((error) => {
        if (!(error instanceof VirtxError) || error.kind !== "invalid") throw error;
        throw new VirtxError(
          "conflict",
          msg`a file of the replica of ${quoteIfNeeded(path)} cannot be used: ${errorDetail(error)}`,
        );
      });
      layers.push({ file, format: "qcow2", bytes, physicalMiB });
    }
    const [top, ...bases] = layers;
    if (top === undefined) {
      throw new VirtxError("conflict", `the replica of ${quoteIfNeeded(path)} has no file`);
    }
    return { ...top, bases };
  }

  /** Stores a definition, UEFI variables or TPM state. Returns its digest. */
  async putState(part: "xml" | StatePart, content: Uint8Array<ArrayBuffer>): Promise<string> {
    const digest = sha256(content);
    const xml = part === "xml" ? new TextDecoder().decode(content) : "";
    const hasUserData = userDataIn(xml) !== undefined;
    const isSecret = hasUserData || part.startsWith("tpm");
    const stored = isSecret ? await this.#site.storage.tpm.seal(this.#vm, content) : content;
    await this.#home.write(digest, () => stored, PRIVATE_FILE);
    return digest;
  }

  /** The digests of the stored state. */
  async stateDigests(): Promise<string[]> {
    return (await this.#home.names()).filter((name) => /^[0-9a-f]{64}$/.test(name));
  }

  async definition({ state }: Point): Promise<string> {
    return new TextDecoder().decode(await this.#readState("xml", state.xml));
  }

  async machineState({ state }: Point): Promise<MachineState> {
    const parts: Partial<Record<StatePart, Uint8Array<ArrayBuffer>>> = {};
    for (const part of STATE_PARTS) {
      const digest = state[part];
      if (digest !== undefined) parts[part] = await this.#readState(part, digest);
    }
    return parts;
  }

  /** The parts of a point's state that are missing or damaged. */
  async damagedState({ state }: Point): Promise<readonly ("xml" | StatePart)[]> {
    const damaged: ("xml" | StatePart)[] = [];
    for (const part of ["xml", ...STATE_PARTS] as const) {
      const digest = state[part];
      if (digest === undefined || await this.#readState(part, digest).catch(ignoring("conflict"))) continue;
      damaged.push(part);
    }
    return damaged;
  }

  async #readState(part: "xml" | StatePart, digest: string): Promise<Uint8Array<ArrayBuffer>> {
    const stored = await this.#home.read(digest, VARIABLES_MAX_BYTES);
    const isSealed = stored !== undefined && part.startsWith("tpm");
    const { tpm } = this.#site.storage;
    const content = stored && part === "xml" && sha256(stored) !== digest
      ? await tpm.unseal(this.#vm, stored).catch(ignoring("conflict"))
      : isSealed
      ? await tpm.unseal(this.#vm, stored)
      : stored;
    if (content && sha256(content) === digest) return content;
    await this.#home.remove(digest); // so that the source sends it again
    throw new VirtxError("conflict", `the replica's copy of its ${part} is missing or damaged`);
  }

  /**
   * Merges the layers of dropped points, and removes leftovers.
   * @param options.isUrgent for a promotion, which tries a merge even if the pool may lack the room
   * @param options.hasMemory whether the {@link MEMORY_FILE} is in use
   * @throws VirtxError no_space
   */
  async compact(manifest: Manifest, { isUrgent = false, hasMemory = false } = {}): Promise<Manifest> {
    const spared = hasMemory ? [MANIFEST, MEMORY_FILE] : [MANIFEST];
    const { storage, fault, work } = this.#site;
    let current = manifest;
    for (let disk = nextMerge(current); disk !== undefined; disk = nextMerge(current)) {
      await this.#sweep(current, spared); // the merge may need that space
      await using _room = await this.#promiseMerge(disk, isUrgent);
      const [base = "", layer = ""] = disk.files.slice(-2);
      await storage.qemuImg.commit(await this.content(disk), work.closing);
      await this.sync(disk.pool, base);
      await fault?.("replica.merged");
      current = await this.write({ ...current, ...withoutLayer(current, layer) });
    }
    await this.#sweep(current, spared);
    return current;
  }

  /** Drops the points that are not kept, before a cycle that may need their space. No layer may be open. */
  async mergeSurplus(keep: number, trash: Trash): Promise<void> {
    const before = await this.read();
    const points = keptPoints(before.points, keep, trash);
    if (points.length === before.points.length && nextMerge(before) === undefined) return;
    await this.compact(await this.write({ ...before, points }));
  }

  /** Removes all files, the manifest last. It names none of them by then. */
  async remove(): Promise<void> {
    const { tree } = this.#site;
    if ((await tree.missing(this.#directory(SHARED_ROOT))).length > 0) return;
    const { pools } = await this.read().catch(() => ({ pools: filePools(this.#site) }));
    const emptied = await this.write({ ...EMPTY, pools });
    await this.#sweep(emptied, [MANIFEST]);
    await this.#home.remove(MANIFEST);
    for (const pool of pools) await tree.files.rmdirIfEmpty(tree.at(this.#directory(pool)));
  }

  /** The bytes that its files take, with leftovers. */
  async size({ pools }: Manifest): Promise<number> {
    let blocks = 0;
    for (const pool of pools) {
      for (const name of await this.#names(pool)) {
        blocks += (await this.#site.tree.files.lstat(this.file(pool, name)))?.blocks ?? 0;
      }
    }
    return 512 * blocks;
  }

  /** Copies a disk that no guest has open into a new base. */
  async copyOf(disk: Omit<ReplicaDisk, "files">, content: MeasuredContent): Promise<ReplicaDisk> {
    const { storage, work } = this.#site;
    const copy = await this.withLayer({ ...disk, files: [] });
    await using _room = await storage.layers.promiseRoom(this.#topOf(copy), content.physicalMiB);
    const [name = ""] = copy.files;
    const target = { path: this.file(disk.pool, name), format: "qcow2", maxMiB: toMiB(disk.bytes) } as const;
    const isOffloaded = storage.pools.copiesItself(content.file, target.path);
    await storage.qemuImg.fill(content, { ...target, isOffloaded }, work.closing);
    await this.sync(disk.pool, name);
    return copy;
  }

  /** Finding out how much of a layer its base lacks is left to pools that are tight. */
  async #promiseMerge(disk: ReplicaDisk, isUrgent: boolean): Promise<AsyncDisposable | undefined> {
    const { storage: { layers }, images } = this.#site;
    const base = { ...disk, files: disk.files.slice(-2, -1) };
    const promise = (mib: number): Promise<AsyncDisposable> => layers.promiseRoom(this.#topOf(base), mib);
    const promised = await promise(await this.topMiB(disk)).catch(ignoring("storage"));
    if (promised || isUrgent) return promised;
    const layer = await this.content({ ...disk, files: disk.files.slice(-1) });
    return await promise(await mergeGrowthMiB(images, layer, await this.content(base)));
  }

  async #sweep(manifest: Manifest, spared: readonly string[]): Promise<void> {
    const needed = new Set([
      ...spared,
      ...disksOf(manifest).flatMap(({ files }) => files),
      ...manifest.points.flatMap(({ state }) => Object.values(state)),
    ]);
    for (const pool of manifest.pools) {
      for (const name of await this.#names(pool)) {
        // NFS renames a deleted file that is still open.
        if (!needed.has(name) && !name.startsWith(".nfs")) {
          await this.#site.tree.files.unlink(this.file(pool, name));
        }
      }
    }
  }

  async #names(pool: string): Promise<readonly string[]> {
    const { tree } = this.#site;
    const directory = this.#directory(pool);
    return (await tree.missing(directory)).length > 0 ? [] : await tree.files.names(tree.at(directory));
  }

  #directory(pool: string): string {
    return `${directoryIn(pool)}/replicas/${this.#vm}`;
  }
}
