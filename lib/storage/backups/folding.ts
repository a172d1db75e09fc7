// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { mention, msg } from "../../model/message.ts";
import type { KeyedMutex } from "../../std/mutex.ts";
import { toMiB } from "../image.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import { encodeManifest, type Manifest } from "./backup_manifest.ts";
import type { BackupCatalog, BackupStoreOptions } from "./catalog.ts";
import type { BackupChains } from "./chains.ts";
import { type Checksum, hasOwnChecksums, SUMS, writeChecksums } from "./checksums.ts";
import { ifDamaged } from "./damage.ts";
import { BackupGraph, type Fold, isHalfFolded, isUploaded } from "./fold_plan.ts";
import type { BackupHolds } from "./holds.ts";
import type { BackupIntegrity } from "./integrity.ts";
import {
  backingNameOf,
  type BackupPlace,
  diskFile,
  foldedFile,
  MANIFEST,
  type StoredBackup,
} from "./layout.ts";
import { measureBackupImage } from "./measure.ts";
import { mergeImages } from "./qcow2_merge.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/** Files that are being written. Uploads leave them out. */
const DRAFT = ".fold.";
const FOLDED = /^disk\d+\.folded/;
/** How much is written between two checks of the free space. */
const ROOM_CHECK_BYTES = 64 << 20;

type SavedDisk = Manifest["disks"][number];

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly chains: BackupChains;
  readonly integrity: BackupIntegrity;
  readonly holds: BackupHolds;
  /** By VM. Keeps this host from deleting a backup while its manifest is rewritten. */
  readonly manifestLocks: KeyedMutex;
}

export interface FoldControl {
  readonly signal: AbortSignal;
  /** @throws VirtxError no_space */
  readonly requireRoom: (mib: number) => Promise<void>;
  /** Called with the length of each piece that is read, and may delay the next. */
  readonly onRead: (bytes: number) => Promise<void> | void;
}

interface Draft {
  readonly name: string;
  readonly disk: SavedDisk;
  readonly checksum: Checksum;
}

/**
 * Merges backups into the one above them. No file is changed in place, and after each step both the manifests
 * and the qcow2 headers describe whole chains. The steps, by their fault points:
 *
 * 1. `merged`: a new image exists under a temporary name, and QEMU finds it identical to the old ones.
 * 2. `named`, `recorded`: the images are `disk<n>.folded`, and the manifest points to them.
 * 3. `replaced`: `disk<n>.qcow2`, which the headers of later backups name, is a link to the same file.
 * 4. `settled`: the manifest points to that name again, and no longer needs the merged backups.
 *
 * The caller lets one host at a time fold a VM's backups.
 */
export class BackupFolding {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** Returns false if it has to wait for a reader. The merged backups are left to the caller. */
  async fold(fold: Fold, control: FoldControl): Promise<boolean> {
    const { catalog, fault } = this.#o;
    const { into } = fold;
    if (await this.isInUse(into)) return false;
    await using cleanup = new AsyncDisposableStack();
    const drafts = new Map<number, Draft>();
    for (const [index, disk] of into.manifest.disks.entries()) {
      if (disk.parent === undefined) continue;
      const name = DRAFT + crypto.randomUUID();
      // If the pool fails, the next fold removes them.
      for (const file of [name, name + SUMS]) {
        cleanup.defer(() => catalog.removeState(into, file).catch(() => {}));
      }
      const merge = (signal: AbortSignal): Promise<Draft> =>
        this.#merge(fold, disk, name, { ...control, signal });
      drafts.set(index, await catalog.guard(into, merge, control.signal));
      await fault?.("merged");
    }
    const disks = [...into.manifest.disks];
    const checksums = { ...into.manifest.checksums };
    await this.#requireUnchanged(into);
    for (const [index, { name, disk, checksum }] of drafts) {
      for (const suffix of ["", SUMS]) await this.#rename(into, name + suffix, foldedFile(index) + suffix);
      disks[index] = disk;
      delete checksums[diskFile(index)];
      checksums[foldedFile(index)] = checksum;
    }
    await fault?.("named");
    const recorded = await this.#record(into, { disks, checksums });
    await fault?.("recorded");
    return await this.finishFold(recorded);
  }

  /** Completes or undoes an interrupted fold into a backup. Returns false if it has to wait for a reader. */
  async finishFold(backup: StoredBackup): Promise<boolean> {
    const { catalog } = this.#o;
    // A reader takes its hold before it reads the manifest: it is seen here, or gets the new names.
    if (isHalfFolded(backup)) {
      if (await this.isInUse(backup)) return false;
      await this.#replaceImages(backup);
    }
    if (await this.isInUse(backup)) return false;
    const settled = await catalog.read(backup);
    if (settled === undefined || isHalfFolded(settled)) return false;
    for (const name of leftoversOf(settled)) await catalog.removeState(backup, name);
    return true;
  }

  /** Whether it is being read, by itself or as a base. */
  async isInUse({ vm, pool, name }: BackupPlace): Promise<boolean> {
    const graph = new BackupGraph(await this.#o.catalog.listWithExpired(vm, pool));
    for (const backup of graph.backups) {
      if (!await this.#o.holds.isHeld(backup)) continue;
      if ([backup, ...graph.basesOf(backup)].some((link) => link.name === name)) return true;
    }
    return false;
  }

  async #merge(
    fold: Fold,
    disk: SavedDisk,
    name: string,
    { signal, requireRoom, onRead }: FoldControl,
  ): Promise<Draft> {
    const { catalog, chains, integrity, qemuImg, tree: { files } } = this.#o;
    const { path, bytes } = disk;
    const chain = await chains.chain(fold.into, path);
    const merged = new Set([fold.into, ...fold.bases].map(({ manifest }) => manifest.id));
    const links = chain.filter(({ backup }) => merged.has(backup.manifest.id));
    const below = chain[links.length];
    const sources = await Array.fromAsync(links, async (link) => {
      const checksum = link.backup.manifest.checksums?.[link.name];
      if (!checksum || !await hasOwnChecksums(files, link.file, checksum).catch(ifDamaged(false))) {
        throw await integrity.condemn(link);
      }
      const read = async (bytes: number, offset: number): Promise<Uint8Array<ArrayBuffer>> => {
        await onRead(bytes);
        if (signal.aborted) {
          throw new VirtxError("cancelled", msg`it was cancelled`, { cause: signal.reason });
        }
        return await integrity.reader(link)(bytes, offset);
      };
      await read(1, 0); // a damaged header must be reported as damage
      return { file: link.file, length: checksum.length, read };
    });
    const file = catalog.file(fold.into, name);
    await files.create(file, PRIVATE_FILE);
    let checkedAt = Infinity;
    await mergeImages(files, sources, file, {
      bytes,
      base: below && backingNameOf(below.file),
      keepsLayout: isUploaded(fold),
      async beforeWrite(remainingBytes) {
        if (checkedAt - remainingBytes < ROOM_CHECK_BYTES) return;
        checkedAt = remainingBytes;
        await requireRoom(toMiB(remainingBytes));
      },
    });
    const checksum = await writeChecksums(files, file, { signal });
    const sizes = await measureBackupImage(files, file);
    const [top, ...bases] = links.map(({ file }) => ({ file, format: "qcow2" } as const));
    const old = top && { ...top, bases, bytes, physicalMiB: sizes.dataMiB ?? sizes.physical };
    if (!old || !await qemuImg.isIdentical(old, { file, format: "qcow2" }, signal)) {
      throw new VirtxError(
        "storage",
        msg`the merged image of ${mention.path(quoteIfNeeded(path))} differs from its sources`,
      );
    }
    const pathBelow = links.reduce(
      (at, { backup }) => backup.manifest.disks.find((one) => one.path === at)?.parent?.path ?? at,
      path,
    );
    const parent = below &&
      { name: below.backup.name, id: below.backup.manifest.id, ...pathBelow !== path && { path: pathBelow } };
    const counts = { increments: chain.length - 1, uncompared: chain.length - 1 }; // older versions record none
    return { name, checksum, disk: { ...counts, ...disk, ...sizes, parent, formerParent: disk.parent } };
  }

  async #replaceImages(backup: StoredBackup): Promise<void> {
    const { catalog, tree: { files }, fault } = this.#o;
    const checksums = { ...backup.manifest.checksums };
    for (const index of backup.manifest.disks.keys()) {
      const checksum = checksums[foldedFile(index)];
      if (checksum === undefined) continue;
      for (const suffix of ["", SUMS]) {
        const link = DRAFT + crypto.randomUUID();
        const folded = catalog.file(backup, foldedFile(index) + suffix);
        await catalog.guard(backup, () => files.link(folded, catalog.file(backup, link)));
        await this.#rename(backup, link, diskFile(index) + suffix);
        await fault?.("replaced");
      }
      delete checksums[foldedFile(index)];
      checksums[diskFile(index)] = checksum;
    }
    const disks = backup.manifest.disks.map((disk) => ({ ...disk, formerParent: undefined }));
    await this.#record(backup, { disks, checksums });
    await fault?.("settled");
  }

  async #record(backup: StoredBackup, change: Pick<Manifest, "disks" | "checksums">): Promise<StoredBackup> {
    const { catalog, manifestLocks } = this.#o;
    const changed = { ...backup, manifest: { ...backup.manifest, ...change } };
    await manifestLocks.run(backup.vm, async () => {
      await this.#requireUnchanged(backup);
      const content = encodeManifest(changed.manifest);
      await catalog.guard(
        backup,
        () => catalog.directory(backup).write(MANIFEST, () => content, PRIVATE_FILE),
      );
    });
    return changed;
  }

  async #requireUnchanged(backup: StoredBackup): Promise<void> {
    const { catalog } = this.#o;
    if (await catalog.wasFolded(backup) || (await catalog.read(backup))?.manifest.id !== backup.manifest.id) {
      throw new VirtxError("conflict", msg`backup ${backup.name} was changed or deleted meanwhile`);
    }
  }

  async #rename(place: BackupPlace, name: string, to: string): Promise<void> {
    await this.#o.catalog.guard(place, () => this.#o.catalog.directory(place).rename(name, to));
  }
}

/** The files of a fold that has not come to its end. */
export function leftoversOf({ files = [] }: StoredBackup): readonly string[] {
  return files.filter((name) => name.startsWith(DRAFT) || FOLDED.test(name));
}
