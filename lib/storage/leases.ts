// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { leaseKey } from "../model/lease_key.ts";
import { isBelow, SHARED_ROOT } from "../model/paths.ts";
import { isUuid } from "../model/uuid.ts";
import { parentOf } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";

/** sanlock's leader record, at the beginning of a lease file (its src/ondisk.h: little endian). */
const RECORD = { magicAt: 0, ownerAt: 32, generationAt: 40, timestampAt: 152, bytes: 160 } as const;
const MAGIC = 0x06152010;
const SECTOR_BYTES = 512;
const HOSTS_MAX = 2000;
/** The lockspace has such a record for each host: that of host n is in the nth sector. */
const LOCKSPACE = { name: "lock/__VIRTX__DISKS__", magic: 0x12212010 } as const;
/** Where the prototype writes the UUID of the lease's VM: sanlock's lock value block. */
const VALUE = { at: (2 + HOSTS_MAX) * SECTOR_BYTES, bytes: 36 } as const;

/** The maximum size of a file with a host's number, in bytes. */
const NUMBER_BYTES = 32;

/**
 * The leases that hosts of the prototype hold on managed disks (protocol.md §3), one file per disk:
 * `/vms/lock/<key>/<key>`. They are only read, and removed when the disk or its VM is deleted; sanlock alone
 * acquires and releases them. A lease that was not released counts as held until its host has left the
 * lockspace or joined it again. Only sanlock could tell whether the host is dead.
 */
export class Leases {
  readonly #tree: Tree;

  /** @param tree the shared storage, /vms */
  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Makes sure that no host holds the lease of a disk that is to be deleted, if it has one.
   * @param vm set if the disk stays and only this VM loses it. Then a lease of another VM does not matter
   * @throws VirtxError conflict, which names the holder; storage
   */
  async requireFree(path: string, vm?: string): Promise<void> {
    const what = vm === undefined ? `delete disk "${path}"` : `end the lease of disk "${path}"`;
    await onStorage(`Cannot ${what}`, async () => {
      const file = await this.#find(path, vm);
      if (file !== undefined) await this.#requireFree(file);
    });
  }

  /**
   * Removes the lease of a disk that was deleted, or that its VM has lost. Otherwise hosts of the prototype
   * could never use the disk's path again. Does nothing if there is none.
   * @param vm the VM that had the disk: as long as the disk exists, a lease of another VM stays
   * @throws VirtxError as {@link requireFree}
   */
  async end(path: string, vm?: string): Promise<void> {
    await onStorage(`Cannot end the lease of disk "${path}"`, async () => {
      const file = await this.#find(path, vm);
      if (file === undefined) return;
      await this.#requireFree(file);
      const { files } = this.#tree;
      await files.unlink(file);
      await files.rmdirIfEmpty(parentOf(file));
      await files.syncDirectory(parentOf(parentOf(file)));
    });
  }

  /**
   * The lease file of a disk, or undefined if it has none. The lease of another VM than `vm` is ignored while
   * the disk exists.
   */
  async #find(path: string, vm: string | undefined): Promise<string | undefined> {
    const key = leaseKey(path);
    if (key === undefined) return undefined;
    const directory = `lock/${key}`;
    if ((await this.#tree.missing(directory)).length > 0) return undefined;
    const file = this.#tree.at(`${directory}/${key}`);
    const facts = await this.#tree.files.lstat(file);
    if (facts && !facts.isFile) throw new VirtxError("storage", `its lease "${file}" is not a regular file`);
    const isOfOther = facts && vm !== undefined && await this.#isOfOther(file, vm);
    return isOfOther && await this.#exists(path) ? undefined : facts && file;
  }

  async #exists(path: string): Promise<boolean> {
    if (!isBelow(path, SHARED_ROOT)) return true; // a LUN, which is never deleted
    return await this.#tree.files.lstat(this.#tree.at(path.slice(SHARED_ROOT.length + 1))) !== undefined;
  }

  /** Whether the lease names another VM. */
  async #isOfOther(file: string, vm: string): Promise<boolean> {
    const bytes = await this.#tree.files.readStart(file, VALUE.at + VALUE.bytes);
    const named = new TextDecoder().decode(bytes.subarray(VALUE.at));
    return isUuid(named) && named !== vm;
  }

  async #requireFree(file: string): Promise<void> {
    const bytes = await this.#tree.files.readStart(file, RECORD.bytes);
    const record = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const shown = file.replace(this.#tree.root, SHARED_ROOT);
    if (record.byteLength < RECORD.bytes || record.getUint32(RECORD.magicAt, true) !== MAGIC) {
      throw new VirtxError(
        "storage",
        `its lease "${shown}" was not written by sanlock; check what it is, then remove it`,
      );
    }
    if (record.getBigUint64(RECORD.timestampAt, true) === 0n) return; // released
    const number = Number(record.getBigUint64(RECORD.ownerAt, true));
    if (await this.#hasLeft(number, record.getBigUint64(RECORD.generationAt, true))) return;
    const host = await this.#hostOf(number);
    throw new VirtxError(
      "conflict",
      `sanlock's host ${number} (${
        host === undefined ? "unknown" : `host ${host}`
      }) holds its lease "${shown}"; stop what ` +
        "uses the disk there, or if nothing does, as after a crash of that host, remove that file",
    );
  }

  /**
   * Whether a host has left the lockspace since it joined it for the nth time (its generation), or has joined
   * it again. Then sanlock, too, counts the leases of that time as free. An outdated cache does no harm: it
   * only shows the host as a member for longer.
   */
  async #hasLeft(host: number, generation: bigint): Promise<boolean> {
    const { files } = this.#tree;
    const file = this.#tree.at(LOCKSPACE.name);
    if (host < 1 || host > HOSTS_MAX || !(await files.lstat(file))?.isFile) return false;
    const sectors = await files.readStart(file, host * SECTOR_BYTES);
    const bytes = sectors.subarray((host - 1) * SECTOR_BYTES);
    const record = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const isRecord = record.byteLength >= RECORD.bytes &&
      record.getUint32(RECORD.magicAt, true) === LOCKSPACE.magic;
    if (!isRecord) return false;
    const present = record.getBigUint64(RECORD.generationAt, true);
    return present > generation ||
      (present === generation && record.getBigUint64(RECORD.timestampAt, true) === 0n);
  }

  /** The host that has stored this number as its own. */
  async #hostOf(number: number): Promise<string | undefined> {
    for (const host of (await this.#tree.directories("xml")).filter(isUuid)) {
      const cached = await this.#tree.files.read(this.#tree.at(`xml/${host}/lockid`), NUMBER_BYTES);
      if (cached && Number(new TextDecoder().decode(cached).trim()) === number) return host;
    }
    return undefined;
  }
}
