// SPDX-License-Identifier: GPL-2.0-or-later
import { type BackupTest, type Extent } from "../../model/api.gen.ts";
import { DRILL_PICTURE } from "../../model/storage/backup.ts";
import { nextName } from "../../model/storage/backup_order.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../model/paths.ts";
import { allInOrder } from "../../std/concurrently.ts";
import { type Outline, vmNameIn } from "./backup_history.ts";
import { encodeManifest, type Manifest } from "./backup_manifest.ts";
import { type Checksum, writeChecksums } from "./checksums.ts";
import { type Content, contentOf, type MeasuredContent } from "../content.ts";
import { toMiB } from "../image.ts";
import { makeForGuests } from "../image_files.ts";
import { copyRanges } from "../range_copy.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import {
  backingNameOf,
  type BackupPlace,
  directoryOf,
  diskFile,
  MANIFEST,
  rootIn,
  stageOf,
  type StoredBackup,
  TESTED,
} from "./layout.ts";
import { type BackupCatalog, type BackupStoreOptions, hasOtherName } from "./catalog.ts";
import { type BackupChains } from "./chains.ts";
import { STORED_STATE_FILES, STORED_TPM_FILES, storedForm } from "./tpm_files.ts";
import { measureBackupImage } from "./measure.ts";

/** Where QEMU writes a disk before it is copied into its backup. Holes cost 32 times less if it is coarse. */
export interface Stage {
  readonly pool: string;
  readonly isCoarse: boolean;
}

/** How an image is compressed. */
export interface Compression {
  /** Keeps a full image in the order of its disk, for deduplication. */
  readonly isOrdered: boolean;
  /** For an increment: the disk in the backup on which it builds. */
  readonly below?: (() => Promise<MeasuredContent>) | undefined;
}

/** The image of a disk in a backup that is being made. */
export interface NewBackupImage {
  /** The real path that QEMU writes to: the stage, if there is one. */
  readonly file: string;
  /** Copies a disk that no guest has open into the image. */
  fill(content: MeasuredContent, signal: AbortSignal, bandwidthMiB?: number): Promise<void>;
  /** Copies only the clusters with these ranges, for an increment. */
  fillRanges(
    content: MeasuredContent,
    ranges: AsyncIterable<readonly Extent[]>,
    signal: AbortSignal,
    bandwidthMiB?: number,
  ): Promise<void>;
  /** Moves the stage, if any, into the image. */
  unstage(signal: AbortSignal, bandwidthMiB?: number): Promise<void>;
}

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly chains: BackupChains;
}

/** Creates the files of new backups. */
export class BackupWriter {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /**
   * Chooses the place of a new backup. Creates nothing.
   * @param earlier the VM's backups in the pool
   * @throws VirtxError no_such_pool
   */
  async plan(
    vm: string,
    pool: string,
    now: number,
    earlier: readonly Outline[] = [],
  ): Promise<BackupPlace & Pick<Manifest, "follows">> {
    const { tree, pools } = this.#o;
    if (!this.#o.catalog.pools.includes(pool)) {
      throw new VirtxError("no_such_pool", msg`this host has no file pool at ${pool}`);
    }
    await pools.requireRight(`${IMAGES_ROOT}/${rootIn(pool)}`);
    // Another pool that hangs must not prevent this backup.
    const namesIn = (one: string) =>
      tree.directories(`${rootIn(one)}/${vm}`).catch((error) => one === pool ? Promise.reject(error) : []);
    const names = await Promise.all(this.#o.catalog.pools.map(namesIn));
    const followed = earlier.flatMap(({ follows }) => follows ?? []);
    return { pool, vm, ...nextName(names.flat(), now, followed) };
  }

  /**
   * Creates the empty image of a disk, and its stage.
   * @param parent the backup and the file there on which it builds
   * @param compression needs a stage, unless the image is made by `fill`
   */
  async createImage(
    place: BackupPlace,
    index: number,
    bytes: number,
    parent?: string,
    stage?: Stage,
    compression?: Compression,
  ): Promise<NewBackupImage> {
    const { tree, tree: { files }, qemuImg, catalog } = this.#o;
    const image = catalog.file(place, diskFile(index));
    const base = parent && backingNameOf(parent);
    await catalog.guard(place, async () => {
      await makeForGuests(tree, directoryOf(place));
      await files.create(image, PRIVATE_FILE);
      if (compression) await qemuImg.createCompressed(image, base, bytes);
      else await qemuImg.createOverlay(image, base, bytes, false);
    });
    const file = stage ? await this.createStage(place, index, bytes, stage) : image;
    // An increment keeps its zeros, which hide data of its parent.
    const copy: NewBackupImage["fill"] = async (content, signal, bandwidthMiB) => {
      const target = { path: image, bandwidthMiB };
      if (compression) {
        const below = await compression.below?.();
        await using _held = await below?.hold?.();
        const bases: Content[] = below ? [below, ...below.bases ?? []] : [];
        await using spacers = new AsyncDisposableStack();
        // qemu-img would record zeros for all that lies beyond the end of the next layer: 128 MiB for a TiB.
        if (below && below.bytes < bytes) {
          const spacer = `${image}.spacer`;
          await files.create(spacer, PRIVATE_FILE);
          spacers.defer(async () => void await files.unlink(spacer));
          await qemuImg.createOverlay(spacer, undefined, bytes, false);
          bases.unshift({ file: spacer, format: "qcow2" });
        }
        const whole = below ? { ...content, bases } : content;
        const isOrdered = compression.isOrdered && !parent;
        await qemuImg.compress(whole, { ...target, isIncrement: !!parent, isOrdered }, signal);
      } else if (parent) {
        await qemuImg.commit({ ...content, bases: [{ file: image, format: "qcow2" }] }, signal, bandwidthMiB);
      } else await qemuImg.fill(content, { ...target, format: "qcow2", maxMiB: toMiB(bytes) }, signal);
    };
    const fill: NewBackupImage["fill"] = (content, signal, bandwidthMiB) =>
      catalog.guard(place, (signal) => copy(content, signal, bandwidthMiB), signal);
    const unstage: NewBackupImage["unstage"] = async (signal, bandwidthMiB) => {
      if (!stage) return;
      await fill(await contentOf(files, file, "qcow2"), signal, bandwidthMiB);
      await this.removeStage(place, stage, file);
    };
    const fillRanges: NewBackupImage["fillRanges"] = (content, ranges, signal, bandwidthMiB) =>
      this.#o.catalog.guard(
        place,
        async (signal) => {
          if (stage) {
            await copyRanges(qemuImg, content, file, ranges, signal, bandwidthMiB);
            return await unstage(signal, bandwidthMiB);
          }
          // A backing file in the header would take the place of the content.
          await qemuImg.createOverlay(image, undefined, bytes, false);
          await copyRanges(qemuImg, content, image, ranges, signal, bandwidthMiB);
          if (base) await qemuImg.rebase(image, base);
        },
        signal,
      );
    return { file, fill, fillRanges, unstage };
  }

  /** Creates an empty stage, and returns its real path. */
  async createStage(place: BackupPlace, index: number, bytes: number, stage: Stage): Promise<string> {
    const { tree, qemuImg, catalog } = this.#o;
    const isInside = stage.pool === place.pool;
    const file = isInside
      ? catalog.file(place, `${diskFile(index)}.stage`)
      : tree.at(stageOf(stage.pool, place.vm, index));
    await catalog.guard(isInside ? place : { pool: stage.pool, vm: place.vm }, async () => {
      await makeForGuests(tree, isInside ? directoryOf(place) : rootIn(stage.pool));
      await tree.files.unlink(file);
      await tree.files.create(file, PRIVATE_FILE);
      if (stage.isCoarse) await qemuImg.createCoarse(file, bytes);
      else await qemuImg.createOverlay(file, undefined, bytes, false);
    });
    return file;
  }

  async removeStage({ vm }: BackupPlace, { pool }: Stage, file: string): Promise<void> {
    await this.#o.catalog.guard({ pool, vm }, () => this.#o.tree.files.unlink(file));
  }

  /** The space that the files of a backup take so far. */
  async writtenMiB(place: BackupPlace): Promise<number> {
    let blocks = 0;
    for (const name of await this.#o.catalog.directory(place).names()) {
      blocks += (await this.#o.tree.files.lstat(this.#o.catalog.file(place, name)))?.blocks ?? 0;
    }
    return Math.floor(blocks / 2_048);
  }

  /** The space that the stages of a VM's backup take in a pool other than its own. */
  async stagedMiB(vm: string, pool: string): Promise<number> {
    const { tree } = this.#o;
    if ((await tree.missing(rootIn(pool))).length > 0) return 0;
    let blocks = 0;
    for (const name of await tree.files.names(tree.at(rootIn(pool)))) {
      if (!name.startsWith(`${vm}-`)) continue;
      blocks += (await tree.files.lstat(tree.at(`${rootIn(pool)}/${name}`)))?.blocks ?? 0;
    }
    return Math.floor(blocks / 2_048);
  }

  /** @param pools that of each disk. It may be staged there, or in /vms */
  async discardStages(
    { vm, pool: target }: Omit<BackupPlace, "name">,
    pools: readonly string[],
  ): Promise<void> {
    const { tree } = this.#o;
    for (const [index, own] of pools.entries()) {
      for (
        const pool of this.#o.catalog.pools.filter((pool) =>
          pool !== target && [own, SHARED_ROOT].includes(pool)
        )
      ) {
        if ((await tree.missing(rootIn(pool))).length > 0) continue;
        await this.#o.catalog.guard({ pool, vm }, () => tree.files.unlink(tree.at(stageOf(pool, vm, index))));
      }
    }
  }

  /** Writes the domain XML, UEFI variables or TPM state, in the form that the pool needs. */
  async saveState(place: BackupPlace, name: string, content: Uint8Array<ArrayBuffer>): Promise<void> {
    const { catalog, tpm } = this.#o;
    const stored = await storedForm(tpm, place, name, content);
    // An attempt that is resumed may have left the other form.
    if (STORED_TPM_FILES.includes(name)) {
      for (const earlier of STORED_TPM_FILES) await catalog.removeState(place, earlier);
    }
    await catalog.writeState(place, stored.name, stored.content);
  }

  /** Makes a backup complete. It is on stable storage when this resolves. */
  async finish(
    place: BackupPlace,
    { disks, ...manifest }: Omit<Manifest, "format" | "disks"> & {
      readonly disks: readonly Omit<Manifest["disks"][number], "length" | "physical">[];
    },
    signal?: AbortSignal,
  ): Promise<StoredBackup> {
    const { files } = this.#o.tree;
    const measured: Manifest["disks"] = [];
    const checksums: Record<string, Checksum> = {};
    const hash = async (name: string): Promise<void> => {
      const file = this.#o.catalog.file(place, name);
      checksums[name] = await this.#o.catalog.guard(
        place,
        (signal) => writeChecksums(files, file, { signal }),
        signal,
      );
    };
    for (const [index, disk] of disks.entries()) {
      const file = this.#o.catalog.file(place, diskFile(index));
      // What is not on the storage yet is in the page cache, and can be hashed during the flush.
      await allInOrder([this.#o.catalog.guard(place, () => files.sync(file), signal), hash(diskFile(index))]);
      measured.push({ ...disk, ...await measureBackupImage(files, file) });
    }
    for (const name of STORED_STATE_FILES) {
      if (await files.lstat(this.#o.catalog.file(place, name))) await hash(name);
    }
    const earlier = this.#o.catalog.remembered(place);
    const formerNames = [...new Set(earlier?.map(({ vmName }) => vmName))]
      .filter((name) => typeof name === "string").filter((name) => name !== vmNameIn(manifest));
    const backup: StoredBackup = {
      ...place,
      manifest: {
        format: 1,
        ...manifest,
        ...formerNames.length > 0 && { formerNames },
        disks: measured,
        checksums,
      },
      damaged: [],
    };
    for (const { path } of disks) await this.#o.chains.chain(backup, path); // a parent may have been deleted meanwhile
    const content = encodeManifest(backup.manifest);
    await this.#o.catalog.guard(
      place,
      (signal) => this.#o.catalog.directory(place).publish(MANIFEST, content, PRIVATE_FILE, signal),
      signal,
    );
    if (!earlier?.length || hasOtherName(earlier, backup)) await this.#o.catalog.announceRename(place.pool);
    return backup;
  }

  /** Records a restore drill in the place of the last one. */
  async recordTest(backup: StoredBackup, test: BackupTest, picture?: Uint8Array<ArrayBuffer>): Promise<void> {
    if (picture) await this.#o.catalog.writeState(backup, DRILL_PICTURE, picture);
    await this.#o.catalog.writeState(backup, TESTED, new TextEncoder().encode(JSON.stringify(test)));
  }
}
