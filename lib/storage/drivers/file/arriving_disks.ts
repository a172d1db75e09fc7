// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { mention, msg } from "../../../model/message.ts";
import { isMirrored, type LocalFile } from "../../../model/storage/local_file.ts";
import { ceilSize } from "../../../model/sizes.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { Tree } from "../../../posix/tree.ts";
import type { FaultHook } from "../../../std/fault.ts";
import { Creation, tempPathOf } from "./creation.ts";
import type { CreatedDisk } from "../driver.ts";
import { imageAt, ImageFiles } from "../../image_files.ts";
import { locateImage, nameBelowRoot, splitName } from "../../location.ts";
import { describeFree, mountPointOf, type PoolRoom } from "../../pool_room.ts";
import type { Pools } from "../../pools.ts";
import type { QemuImg } from "../../qemu_img.ts";

/** In the second name of a copy, before the UUID of its VM. */
const TAG = "arriving-";
/** A VM's disks are copied one by one, so this is far longer than any stall. */
const ABANDONED_MS = 6 * 3_600_000;

/** Dependencies of {@link ArrivingDisks}. */
export interface ArrivingDisksOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pools;
  readonly room: PoolRoom;
  readonly qemuImg: QemuImg;
  /** See {@link Creation}. */
  readonly fault: FaultHook;
}

/**
 * The files into which a migration copies disks from a local pool of another host. Each has the path
 * that it had there, and a second name until its guest has arrived (see {@link Creation}). That name only
 * depends on the VM. So it tells at any later time that the copy is unfinished, without any record.
 */
export class ArrivingDisks {
  readonly #o: ArrivingDisksOptions;
  readonly #creation: Creation;
  /** The room of the unfinished copies, by their second names. */
  readonly #promises = new Map<string, AsyncDisposable>();

  constructor(options: ArrivingDisksOptions) {
    this.#o = options;
    this.#creation = new Creation(options.tree, options.fault);
  }

  /** Whether an unfinished copy has the path: one for this VM, or else for any. */
  async isUnfinished(path: string, vm?: string): Promise<boolean> {
    const { tree, pools } = this.#o;
    if (!pools.isLocal(path)) return false;
    return await onStorage(msg`Cannot inspect disk "${path}"`, async () => {
      const name = nameBelowRoot(path), { directory, base } = splitName(name);
      if ((await tree.missing(directory)).length > 0) return false;
      const seconds = (await tree.files.names(tree.at(directory)))
        .filter((other) => other.startsWith(`.${base}.${TAG}${vm ?? ""}`));
      for (const second of seconds) {
        if (await new ImageFiles(tree).isOne(tree.at(name), tree.at(`${directory}/${second}`))) return true;
      }
      return false;
    });
  }

  /** Those of a VM's disks that are its unfinished copies. */
  async unfinishedOf(vm: string, paths: readonly string[]): Promise<readonly string[]> {
    const found: string[] = [];
    for (const path of paths) if (await this.isUnfinished(path, vm)) found.push(path);
    return found;
  }

  /** Why these disks of a VM cannot be copied to this host. Changes nothing. */
  async objections(
    vm: string,
    disks: readonly Pick<LocalFile, "path" | "neededMiB">[],
  ): Promise<readonly string[]> {
    const { tree, room } = this.#o;
    const found: string[] = [];
    const needed = new Map<string, number>();
    for (const { path, neededMiB } of disks) {
      await onStorage(msg`Cannot copy disk "${path}"`, async () => {
        const { name, directory } = imageAt(path);
        if (!this.#o.pools.isLocal(path)) {
          return void found.push(`no local pool is mounted here for disk "${path}"`);
        }
        const exists = (await tree.missing(directory)).length === 0 && await tree.files.lstat(tree.at(name));
        if (exists && !await this.isUnfinished(path, vm)) found.push(`a file "${path}" already exists here`);
        const pool = await room.poolOf(path);
        // An earlier attempt, whose source has died, is replaced.
        const earlier = this.#promises.has(namesOf(vm, path).temp)
          ? await room.promises.promisedMiB(mountPointOf(pool)) -
            await room.promises.promisedMiB(mountPointOf(pool), path)
          : 0;
        needed.set(pool, (needed.get(pool) ?? 0) + neededMiB - earlier);
      });
    }
    for (const [pool, mib] of needed) {
      if (mib <= await room.spareMiB(pool)) continue;
      const promised = await room.promises.promisedMiB(mountPointOf(pool));
      const free = String(describeFree(await room.freeMiB(pool) ?? 0, promised));
      found.push(`its disks in pool ${pool} need ${ceilSize(mib)}, and only ${free}`);
    }
    return found;
  }

  /** Creates the empty file, instead of an earlier unfinished one. It replaces no other file. */
  async create(vm: string, file: LocalFile): Promise<void> {
    const { qemuImg } = this.#o;
    const { path, bytes, thick, base } = file;
    await this.remove(vm, path);
    const format = async (temp: string): Promise<void> => {
      if (base) await qemuImg.createOverlay(temp, base, bytes);
      else if (isMirrored(file)) {
        await qemuImg.create({
          path: temp,
          format: locateImage(path).format,
          sizeMiB: bytes / 2 ** 20,
          thick,
        });
      }
      // QEMU only skips its scan if the target has data. The mirror overwrites that.
      if (file.isCopiedWhole) await qemuImg.writeFiller(temp, bytes);
    };
    await onStorage(msg`Cannot create disk "${path}"`, async () => {
      await using undo = new AsyncDisposableStack();
      const promise = undo.use(await this.#promiseRoom(namesOf(vm, path), file.neededMiB));
      await this.#creation.create(namesOf(vm, path), format);
      this.#promises.set(namesOf(vm, path).temp, promise);
      undo.move();
    });
  }

  /** The source may die without a word, so a copy that has long stopped growing needs no more room. */
  async #promiseRoom(names: CreatedDisk, mib: number): Promise<AsyncDisposable> {
    const { room } = this.#o;
    let last = { mib: 0, atMs: performance.now() };
    const writtenMiB = async (): Promise<number> => {
      const written = await this.#creation.writtenMiB(names);
      if (written > last.mib) last = { mib: written, atMs: performance.now() };
      return performance.now() - last.atMs > ABANDONED_MS ? mib : written;
    };
    return await room.promise(await room.poolOf(names.path), { key: names.path, mib, writtenMiB });
  }

  async #releaseRoom({ temp }: CreatedDisk): Promise<void> {
    await this.#promises.get(temp)?.[Symbol.asyncDispose]();
    this.#promises.delete(temp);
  }

  /** Writes by the second name, so never to a file that is finished. */
  async write(vm: string, path: string, offset: number, data: Uint8Array<ArrayBuffer>): Promise<void> {
    const { tree } = this.#o;
    await onStorage(
      msg`Cannot write to "${mention.path(path)}"`,
      () => tree.files.writeAt(tree.at(nameBelowRoot(this.#local(vm, path).temp)), offset, data),
    );
  }

  /** Makes the copy an ordinary disk. May be repeated. */
  async keep(vm: string, path: string): Promise<void> {
    await this.#releaseRoom(namesOf(vm, path));
    await onStorage(msg`Cannot keep disk "${path}"`, () => this.#creation.commit(this.#local(vm, path)));
  }

  /** Removes the copy if it is unfinished, and no other file. May be repeated. */
  async remove(vm: string, path: string): Promise<void> {
    await this.#releaseRoom(namesOf(vm, path));
    await onStorage(msg`Cannot remove the copy of disk "${path}"`, async () => {
      await this.#creation.undo(this.#local(vm, path));
      await new ImageFiles(this.#o.tree).prune(imageAt(path).directory);
    });
  }

  #local(vm: string, path: string): CreatedDisk {
    if (this.#o.pools.isLocal(path)) return namesOf(vm, path);
    throw new VirtxError("storage", msg`no local pool is mounted there on this host`);
  }
}

function namesOf(vm: string, path: string): CreatedDisk {
  return { path, temp: tempPathOf(path, TAG + vm), directories: [] };
}
