// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../model/api.gen.ts";
import { joinedRanges, totalBytes } from "../../model/storage/disk_ranges.ts";
import type { BackedUpDisk } from "../../model/storage/backup.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { OWN_DIRECTORY } from "../../model/paths.ts";
import type { Manifest } from "./backup_manifest.ts";
import { type Content, type MeasuredContent } from "../content.ts";
import { inspectImage, toMiB } from "../image.ts";
import { makeForGuests } from "../image_files.ts";
import { Qcow2Reader, SECTOR_BYTES } from "../qcow2_reader.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import {
  backingNameOf,
  type BackupFile,
  directoryOf,
  diskFile,
  foldedFile,
  type StoredBackup,
  SUSPECT,
} from "./layout.ts";
import { ifDamaged, isConflict } from "./damage.ts";
import type { BackupCatalog, BackupStoreOptions } from "./catalog.ts";
import { type Checksum, checksumOf } from "./checksums.ts";
import { type BackupChains } from "./chains.ts";
import { type BackupIntegrity } from "./integrity.ts";
import type { BackupHolds } from "./holds.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { STORED_STATE_FILES, storedName } from "./tpm_files.ts";
import { PARALLEL_READS } from "./backup_history.ts";

/** Twice the largest UEFI variables. */
const STATE_MAX_BYTES = 128 << 20;

interface Options extends BackupStoreOptions {
  readonly catalog: BackupCatalog;
  readonly chains: BackupChains;
  readonly integrity: BackupIntegrity;
  readonly holds: BackupHolds;
}

/** Reads the disks and the machine state in backups. */
export class BackupContents {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** A disk as it was at the time of a backup. Throws as BackupChains.chain. */
  async content(backup: StoredBackup, path: string): Promise<MeasuredContent> {
    const parts: MeasuredContent[] = [];
    const chain = await this.#chainToRead(backup, path);
    for (const { file, backup: { manifest } } of chain) {
      const { bytes, physicalMiB } = await inspectImage(this.#o.tree.files, file, "qcow2", () => true);
      const { dataMiB = physicalMiB, parent } = manifest.disks.find((disk) => disk.path === path) ?? {};
      path = parent?.path ?? path;
      parts.push({ file, format: "qcow2", bytes, physicalMiB: dataMiB });
    }
    const [top, ...bases] = parts as [MeasuredContent, ...MeasuredContent[]];
    const physicalMiB = Math.min(toMiB(top.bytes), parts.reduce((sum, part) => sum + part.physicalMiB, 0));
    const verify = async (signal?: AbortSignal) => {
      const state = this.#o.integrity.filesOf(backup).filter(({ name }) => STORED_STATE_FILES.includes(name));
      for (const one of [...state, ...chain]) {
        if (!await this.#o.integrity.matches(one, { signal })) throw await this.#o.integrity.condemn(one);
      }
    };
    return { ...top, bases, physicalMiB, verify, hold: () => this.#o.holds.hold(backup) };
  }

  /**
   * The files of a disk, the latest first, for a program that follows their headers.
   * Throws as BackupChains.chain.
   */
  async images(backup: StoredBackup, path: string): Promise<readonly string[]> {
    const chain = await this.#chainToRead(backup, path);
    for (const [at, { file }] of chain.entries()) {
      const parent = chain[at + 1], expected = parent && backingNameOf(parent.file);
      await inspectImage(this.#o.tree.files, file, "qcow2", (base) => base === expected);
    }
    return chain.map(({ file }) => file);
  }

  /**
   * Puts an empty overlay on a disk, and lets QEMU's group read the backup until `held` is disposed.
   * @returns the overlay, then {@link images}
   */
  async overlay(
    backup: StoredBackup,
    { path, bytes }: Manifest["disks"][number],
    { file, group, held }: {
      readonly file: string;
      readonly group: number | undefined;
      readonly held: AsyncDisposableStack;
    },
  ): Promise<readonly string[]> {
    const { tree, qemuImg, holds } = this.#o;
    held.use(await holds.hold(backup));
    const images = await this.images(backup, path);
    for (const directory of [OWN_DIRECTORY, directoryOf(backup)]) await makeForGuests(tree, directory);
    for (const image of group === undefined ? [] : images) {
      await tree.files.setAccess(image, 0o640, group);
      held.defer(async () => {
        // NFS checks the mode at each read.
        if (await holds.restoredDisk({ pool: backup.pool, vm: backup.vm })) return;
        await tree.files.setAccess(image, PRIVATE_FILE, undefined).catch(ifDamaged(undefined));
      });
    }
    await qemuImg.createOverlay(file, images[0], bytes);
    return [file, ...images];
  }

  /**
   * Whether a new increment, on top of its chain, shows what the disk held. If not, the increments since the
   * last comparison are marked as suspect.
   * @param previous the backup on which the increment builds
   * @throws VirtxError conflict: the chain is damaged
   */
  async matchesDisk(
    previous: StoredBackup,
    path: string,
    increment: string,
    disk: Content,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { catalog, chains, qemuImg } = this.#o;
    const below = await this.content(previous, path);
    const saved = { ...below, file: increment, bases: [below, ...below.bases ?? []] };
    if (await catalog.guard(previous, (signal) => qemuImg.isIdentical(saved, disk, signal), signal)) {
      return true;
    }
    for (const [at, { backup }] of (await chains.chain(previous, path)).entries()) {
      const index = backup.manifest.disks.findIndex((one) => one.path === path);
      const { parent, uncompared = parent ? 1 : 0 } = backup.manifest.disks[index] ?? {};
      if (at > 0 && uncompared === 0) break;
      await catalog.writeState(backup, diskFile(index) + SUSPECT, new Uint8Array());
      path = parent?.path ?? path;
    }
    return false;
  }

  /** Whether a disk holds what a backup has of it. @throws VirtxError conflict: the chain is damaged */
  async isIdentical(
    backup: StoredBackup,
    path: string,
    disk: Content,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { catalog, qemuImg } = this.#o;
    const saved = await this.content(backup, path);
    return await catalog.guard(backup, (signal) => qemuImg.isIdentical(saved, disk, signal), signal);
  }

  /**
   * Reads a file beside the disks, if the backup has it. TPM state is plain.
   * @throws VirtxError conflict: it is damaged, or this cluster lacks its key. To a salvage, it is missing
   */
  async readState(
    backup: StoredBackup,
    name: string,
    { salvage }: Pick<BackedUpDisk, "salvage"> = {},
  ): Promise<Uint8Array<ArrayBuffer> | undefined> {
    if (salvage) return await this.readState(backup, name).catch(ignoring("conflict"));
    const stored = storedName(backup.manifest, name);
    const one = { backup, name: stored, file: this.#o.catalog.file(backup, stored) };
    if (!await this.#o.integrity.matches(one, {})) throw await this.#o.integrity.condemn(one);
    const content = await this.#o.tree.files.read(one.file, STATE_MAX_BYTES);
    if (content === undefined || stored === name) return content;
    return await this.#o.tpm.unseal(backup.vm, content).catch((error) => {
      if (!isConflict(error)) throw error;
      throw new VirtxError(
        "conflict",
        msg`the TPM state of backup ${backup.name} is encrypted with a key that this cluster lacks; a restore
          with --salvage does without it`,
        { cause: error },
      );
    });
  }

  /** The checksum of what {@link readState} returns. It is the same in every cluster. */
  async stateChecksum(backup: StoredBackup, name: string): Promise<Checksum | undefined> {
    if (storedName(backup.manifest, name) === name) return backup.manifest.checksums?.[name];
    const content = await this.readState(backup, name);
    return content && checksumOf(content);
  }

  /**
   * The parts of a range that have changed since an earlier backup, in order. Without one, those that have
   * data.
   * @throws VirtxError conflict: the changes since then are not known; as BackupChains.chain
   */
  async extents(
    backup: StoredBackup,
    path: string,
    range: Extent,
    since?: string,
  ): Promise<readonly Extent[]> {
    return await this.#readChain(backup, path, async (chain) => {
      const count = since === undefined
        ? chain.length
        : chain.findIndex((link) => link.backup.name === since);
      if (count < 0) {
        throw new VirtxError("conflict", msg`it does not build on backup ${since}; read all of it`);
      }
      const all: Extent[] = [];
      for (const link of chain.slice(0, count)) {
        const reader = await Qcow2Reader.open(this.#o.tree.files, link.file, this.#o.integrity.reader(link));
        for (const run of await reader.runs(range.offset, range.offset + range.length)) {
          if (since !== undefined || run.at !== undefined) all.push(run);
        }
      }
      // A client that writes the changes into its older copy gets the new size that way.
      const [newest, base] = [chain[0], chain[count]].map((link) => link && bytesOf(link));
      if (newest && base && base < newest && range.offset < newest && range.offset + range.length >= newest) {
        const offset = Math.max(range.offset, newest - SECTOR_BYTES);
        all.push({ offset, length: newest - offset });
      }
      return joinedRanges(all);
    });
  }

  /** Reads ranges of a disk, one after the other. Throws as BackupChains.chain. */
  async bytes(
    backup: StoredBackup,
    path: string,
    ...ranges: readonly Extent[]
  ): Promise<Uint8Array<ArrayBuffer>> {
    const { tree: { files }, integrity } = this.#o;
    return await this.#readChain(backup, path, async (chain) => {
      const bytes = new Uint8Array(totalBytes(ranges));
      for (const link of chain.toReversed()) {
        const reader = await Qcow2Reader.open(files, link.file, integrity.reader(link));
        let at = 0;
        for (const { offset, length } of ranges) {
          await reader.readInto(bytes.subarray(at, at += length), offset);
        }
      }
      return bytes;
    });
  }

  /** Repeats a short read if a fold has replaced a file under it: block checksums do not show that. */
  async #readChain<T>(
    backup: StoredBackup,
    path: string,
    read: (chain: readonly BackupFile[]) => Promise<T>,
  ): Promise<T> {
    const chain = await this.#chainToRead(backup, path);
    const result = read(chain);
    await Promise.allSettled([result]);
    if (!await this.#wasFolded(chain)) return await result;
    return await this.#readChain(await this.#o.catalog.find(backup.vm, backup.name), path, read);
  }

  async #wasFolded(chain: readonly BackupFile[]): Promise<boolean> {
    const { catalog } = this.#o;
    return (await mapConcurrently(PARALLEL_READS, chain, (link) => catalog.wasFolded(link.backup))).includes(
      true,
    );
  }

  /** BackupChains.chain with checked headers. Damage raises the alert. */
  async #chainToRead(backup: StoredBackup, path: string): Promise<readonly BackupFile[]> {
    const chain = await this.#o.chains.chain(backup, path).catch(async (error) => {
      if (isConflict(error)) await this.#o.integrity.review(backup.vm, backup.pool);
      throw error;
    });
    try {
      for (const link of chain) await this.#o.integrity.reader(link)(1, 0);
      return chain;
    } catch (error) {
      if (!isConflict(error) || !await this.#wasFolded(chain)) throw error;
      return await this.#chainToRead(await this.#o.catalog.find(backup.vm, backup.name), path);
    }
  }
}

/** The size of the disk in a file of a backup. */
function bytesOf({ backup, name }: BackupFile): number | undefined {
  return backup.manifest.disks.find((_, index) => [diskFile(index), foldedFile(index)].includes(name))?.bytes;
}
