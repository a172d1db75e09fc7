// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Extent } from "../model/api.gen.ts";
import { type Backup, BACKUP_CHAIN_MAX, BACKUP_NAME } from "../model/backup.ts";
import type { Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import { IMAGES_ROOT, OWN_DIRECTORY, SHARED_ROOT } from "../model/paths.ts";
import { CONSISTENCIES } from "../model/snapshot.ts";
import { isUuid } from "../model/uuid.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import type { Tree } from "../posix/tree.ts";
import { parseIfJson } from "../std/json.ts";
import { contentOf, type MeasuredContent } from "./content.ts";
import { inspectImage, toMiB } from "./image.ts";
import { makeForGuests } from "./image_files.ts";
import { nameBelowRoot } from "./location.ts";
import type { Pools } from "./pools.ts";
import { Qcow2Reader } from "./qcow2_reader.ts";
import type { QemuImg } from "./qemu_img.ts";
import { storedVmdef } from "./stored_vmdef.ts";
import { PRIVATE_FILE } from "./workshop.ts";

const MANIFEST = "backup.json", MANIFEST_MAX_BYTES = 1 << 20;
const SCRATCH = ".scratch";

/** on-disk-format.md describes it. */
const ManifestSchema = z.object({
  format: z.literal(1),
  /** Random. It tells this backup from another one with its name, and names its bitmaps in the VM's disks. */
  id: z.string().refine(isUuid),
  taken: z.int(),
  consistency: z.enum(CONSISTENCIES),
  scheduled: z.boolean(),
  /** For a VM that was off: when its files had been written last. */
  stamp: z.string().optional(),
  vmdef: z.unknown(),
  disks: z.array(z.object({
    path: z.string(),
    bytes: z.int().positive(),
    /** The length of its file, and the space that it takes in MiB. */
    length: z.int(),
    physical: z.int(),
    parent: z.object({ name: z.string().regex(BACKUP_NAME), id: z.string() }).optional(),
    why: z.string(),
    /** The file in which the bitmap of the changes after this backup begins. */
    tracked: z.string().optional(),
  })),
});
export type Manifest = z.infer<typeof ManifestSchema>;

/** Where a backup is, or will be. */
export interface BackupPlace {
  readonly pool: string;
  readonly vm: string;
  readonly name: string;
}

/** A complete backup. */
export interface StoredBackup extends BackupPlace {
  readonly manifest: Manifest;
}

/** Dependencies of {@link BackupStore}. */
export interface BackupStoreOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "mounted" | "requireRight">;
  readonly qemuImg: QemuImg;
}

/**
 * The backups in the pools of files. Each is a directory with a qcow2 image of each disk, and a manifest.
 * That is written last and removed first, so a directory without it is no backup. An incremental image names
 * its parent by a relative path: a copy of a VM's directory can be read by qemu-img alone. The errors only
 * give the reason.
 */
export class BackupStore {
  readonly #o: BackupStoreOptions;

  constructor(options: BackupStoreOptions) {
    this.#o = options;
  }

  /** The backups of one VM or of all, the oldest first. */
  async list(vm?: string, pools = this.#pools): Promise<readonly StoredBackup[]> {
    const { tree } = this.#o;
    const found: StoredBackup[] = [];
    for (const pool of pools) {
      for (const one of vm === undefined ? (await tree.directories(rootIn(pool))).filter(isUuid) : [vm]) {
        for (const name of await tree.directories(`${rootIn(pool)}/${one}`)) {
          const backup = BACKUP_NAME.test(name) ? await this.read({ pool, vm: one, name }) : undefined;
          if (backup !== undefined) found.push(backup);
        }
      }
    }
    return found.sort((a, b) => a.name.localeCompare(b.name));
  }

  /** Undefined if it is not complete, or of a later version. */
  async read(place: BackupPlace): Promise<StoredBackup | undefined> {
    const content = await this.#directory(place).read(MANIFEST, MANIFEST_MAX_BYTES);
    const manifest = content && ManifestSchema.safeParse(parseIfJson(content)).data;
    return manifest && storedVmdef(manifest.vmdef) && { ...place, manifest };
  }

  /** @throws VirtxError no_such_backup */
  async find(vm: string, name: string): Promise<StoredBackup> {
    for (const pool of BACKUP_NAME.test(name) ? this.#pools : []) {
      const backup = await this.read({ pool, vm, name });
      if (backup !== undefined) return backup;
    }
    throw new VirtxError("no_such_backup", `there is no backup ${name} of it; virtx backup list shows them`);
  }

  /** Backups as the API shows them. @param backups with all that they need */
  async describe(backups: readonly StoredBackup[]): Promise<readonly Backup[]> {
    const known = new Map(backups.map((backup) => [directoryOf(backup), backup]));
    const intact = new Set<string>();
    const described: Backup[] = [];
    for (const backup of backups) {
      const { vm, name, pool, manifest: { taken, consistency, scheduled, vmdef, disks } } = backup;
      let flaw = "";
      for (const { path } of disks) {
        await this.chain(backup, path, (place) => known.get(directoryOf(place)), intact).catch((error) => {
          if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
          flaw = error.message;
        });
      }
      const def = storedVmdef(vmdef);
      const shown = disks.map(({ path, bytes, physical, parent, why }) => {
        return { path, bytes, physical, parent: parent?.name ?? "", why };
      });
      if (def) {
        described.push({ vm, name, pool, taken, consistency, scheduled, vmdef: def, disks: shown, flaw });
      }
    }
    return described;
  }

  /**
   * The files from which a disk is restored, the latest first.
   * @param intact files that were looked at already
   * @throws VirtxError conflict: one is missing or damaged; invalid: the backup lacks the disk
   */
  async chain(
    backup: StoredBackup,
    path: string,
    read: (place: BackupPlace) => StoredBackup | undefined | Promise<StoredBackup | undefined> = (place) =>
      this.read(place),
    intact = new Set<string>(),
  ): Promise<readonly { readonly name: string; readonly file: string }[]> {
    const chain: { name: string; file: string }[] = [];
    for (let at = backup; chain.length < BACKUP_CHAIN_MAX;) {
      const index = at.manifest.disks.findIndex((disk) => disk.path === path);
      const [disk, file] = [at.manifest.disks[index], this.file(at, diskFile(index))];
      if (disk === undefined && at === backup) throw new VirtxError("invalid", "it has no such disk");
      const facts = intact.has(file) ? undefined : await this.#o.tree.files.lstat(file);
      if (disk === undefined || !(intact.has(file) || (facts?.isFile && facts.size === disk.length))) {
        throw new VirtxError("conflict", `a file of backup ${at.name} is missing or damaged`);
      }
      intact.add(file);
      chain.push({ name: at.name, file });
      if (disk.parent === undefined) return chain;
      const parent = await read({ pool: at.pool, vm: at.vm, name: disk.parent.name });
      if (parent?.manifest.id !== disk.parent.id) {
        throw new VirtxError("conflict", `backup ${disk.parent.name} is gone`);
      }
      at = parent;
    }
    throw new VirtxError("conflict", "its backups need each other in a circle");
  }

  /** A disk as it was at the time of a backup. Throws as {@link chain}. */
  async content(backup: StoredBackup, path: string): Promise<MeasuredContent> {
    const parts: MeasuredContent[] = [];
    for (const { file } of await this.chain(backup, path)) {
      const { bytes, physicalMiB } = await inspectImage(this.#o.tree.files, file, "qcow2", () => true);
      parts.push({ file, format: "qcow2", bytes, physicalMiB });
    }
    const [top, ...bases] = parts as [MeasuredContent, ...MeasuredContent[]];
    const physicalMiB = Math.min(toMiB(top.bytes), parts.reduce((sum, part) => sum + part.physicalMiB, 0));
    return { ...top, bases, physicalMiB };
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
    const chain = await this.chain(backup, path);
    const count = since === undefined ? chain.length : chain.findIndex(({ name }) => name === since);
    if (count < 0) throw new VirtxError("conflict", `it does not build on backup ${since}; read all of it`);
    const all: Extent[] = [];
    for (const { file } of chain.slice(0, count)) {
      const reader = await Qcow2Reader.open(this.#o.tree.files, file);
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
    for (const { file } of (await this.chain(backup, path)).toReversed()) {
      await (await Qcow2Reader.open(this.#o.tree.files, file)).readInto(bytes, offset);
    }
    return bytes;
  }

  /**
   * Chooses the place of a new backup. Creates nothing. Its name is later than those of all others, also if
   * the clock is wrong.
   * @throws VirtxError no_such_pool
   */
  async plan(vm: string, pool: string, now: number): Promise<BackupPlace> {
    const { tree, pools } = this.#o;
    if (!this.#pools.includes(pool)) {
      throw new VirtxError("no_such_pool", `this host has no file pool at ${pool}`);
    }
    await pools.requireRight(`${IMAGES_ROOT}/${rootIn(pool)}`);
    const names = await Promise.all(this.#pools.map((one) => tree.directories(`${rootIn(one)}/${vm}`)));
    const time = names.flat().reduce((latest, name) => Math.max(latest, timeOf(name) + 1_000), now);
    return {
      pool,
      vm,
      name: new Date(time).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-"),
    };
  }

  /**
   * Creates the empty image of a disk, and returns its real path.
   * @param parent the backup and the file there on which it builds
   */
  async createImage(place: BackupPlace, index: number, bytes: number, parent?: string): Promise<string> {
    const { tree, qemuImg } = this.#o;
    const file = this.file(place, diskFile(index));
    await makeForGuests(tree, directoryOf(place));
    await tree.files.create(file, PRIVATE_FILE);
    await qemuImg.createOverlay(file, parent && `../${parent.split("/").slice(-2).join("/")}`, bytes, false);
    return file;
  }

  /** Copies a disk that no guest has open into its image. */
  async fill(file: string, content: MeasuredContent, signal: AbortSignal): Promise<void> {
    await this.#o.qemuImg.fill(
      content,
      { path: file, format: "qcow2", maxMiB: toMiB(content.bytes) },
      signal,
    );
  }

  /** Creates a temporary image for QEMU to write instead of `image`. Holes cost 32 times less in it. */
  async createScratch(image: string, bytes: number): Promise<string> {
    await this.#o.tree.files.create(image + SCRATCH, PRIVATE_FILE);
    await this.#o.qemuImg.createCoarse(image + SCRATCH, bytes);
    return image + SCRATCH;
  }

  /** Moves the data of that temporary image into `image`, without the holes. */
  async compact(image: string, signal: AbortSignal): Promise<void> {
    const { files } = this.#o.tree;
    await this.fill(image, await contentOf(files, image + SCRATCH, "qcow2"), signal);
    await files.unlink(image + SCRATCH);
  }

  /** Makes a backup complete. It is on stable storage when this resolves. */
  async finish(
    place: BackupPlace,
    { disks, ...manifest }: Omit<Manifest, "format" | "disks"> & {
      readonly disks: readonly Omit<Manifest["disks"][number], "length" | "physical">[];
    },
  ): Promise<StoredBackup> {
    const { files } = this.#o.tree;
    const measured: Manifest["disks"] = [];
    for (const [index, disk] of disks.entries()) {
      const file = this.file(place, diskFile(index));
      await files.sync(file);
      const { physicalMiB } = await inspectImage(files, file, "qcow2", () => true);
      measured.push({ ...disk, length: (await files.lstat(file))?.size ?? 0, physical: physicalMiB });
    }
    const backup = { ...place, manifest: { format: 1, ...manifest, disks: measured } } as const;
    for (const { path } of disks) await this.chain(backup, path); // a parent may have been deleted meanwhile
    const text = new TextEncoder().encode(JSON.stringify(backup.manifest, undefined, 2) + "\n");
    await this.#directory(place).write(MANIFEST, () => text, PRIVATE_FILE);
    return backup;
  }

  /** Deletes a backup for good. @throws VirtxError conflict: another one builds on it */
  async delete(backup: StoredBackup, { isDryRun }: Mode = {}): Promise<void> {
    const needs = ({ manifest }: StoredBackup) =>
      manifest.disks.some(({ parent }) => parent?.id === backup.manifest.id);
    const child = (await this.list(backup.vm, [backup.pool])).find(needs);
    if (child) throw new VirtxError("conflict", `backup ${child.name} builds on it; delete that first`);
    if (isDryRun) return;
    await this.#directory(backup).remove(MANIFEST);
    await this.discard(backup);
  }

  /** Removes a directory that has no manifest. May be repeated. */
  async discard(place: BackupPlace): Promise<void> {
    const { tree } = this.#o;
    if (!this.#pools.includes(place.pool) || (await tree.missing(directoryOf(place))).length > 0) return;
    const names = await tree.files.names(tree.at(directoryOf(place)));
    if (names.includes(MANIFEST)) return;
    for (const name of names) await tree.files.unlink(this.file(place, name));
    await tree.files.rmdirIfEmpty(tree.at(directoryOf(place)));
    await tree.files.rmdirIfEmpty(tree.at(`${rootIn(place.pool)}/${place.vm}`));
  }

  /** The real path of a file of a backup. */
  file(place: BackupPlace, name: string): string {
    return this.#o.tree.at(`${directoryOf(place)}/${name}`);
  }

  #directory(place: BackupPlace): AtomicDirectory {
    return new AtomicDirectory({ tree: this.#o.tree, directory: directoryOf(place) });
  }

  get #pools(): readonly string[] {
    return [SHARED_ROOT, ...this.#o.pools.mounted().keys()];
  }
}

/** The directory with all backups of a pool, below /vms/ds. */
function rootIn(pool: string): string {
  return `${pool === SHARED_ROOT ? "" : `${nameBelowRoot(pool)}/`}${OWN_DIRECTORY}/backups`;
}

function directoryOf({ pool, vm, name }: BackupPlace): string {
  return `${rootIn(pool)}/${vm}/${name}`;
}

function diskFile(index: number): string {
  return `disk${index}.qcow2`;
}

/** 0 if it is no name of a backup. */
function timeOf(name: string): number {
  const iso = name.replace(/^(....)(..)(..)-(..)(..)(..)$/, "$1-$2-$3T$4:$5:$6Z");
  return BACKUP_NAME.test(name) ? Date.parse(iso) || 0 : 0;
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
