// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Reserves the room of a VM's temporary overlays on the storage itself, where no other file can take it.
 *
 * QEMU puts new clusters into the unused end of a qcow2 file. So each overlay is allocated beyond the highest
 * offset that its guest has written, and again whenever half of that margin is used. A file system that
 * cannot allocate, such as NFS before 4.2, only has its free space watched.
 */
import type { Logger } from "../../diagnostics/log.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isNoSpace, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { toMiB } from "../../storage/image.ts";
import { fullImageMiB } from "../../storage/layers.ts";

/** The usual margin. That of a large overlay is half its size, since its merge takes longer. */
const MARGIN_MIB = 1_024;
/** In a small pool, a margin takes this share of the spare room, but at least the minimum. */
const SPARE_SHARE = 1 / 16;
const MARGIN_MIN_MIB = 8;
/** A merge may write all of an overlay to new clusters. */
const MERGE_FACTOR = 1.25;
/** Enough for the definitions that a merge writes to the registry. */
const BALLAST_BYTES = 2 << 20;

/** Dependencies of {@link OverlayRoom}. */
export interface OverlayRoomOptions {
  readonly hypervisor: Pick<Hypervisor, "mirrors">;
  readonly storage: Pick<Storage, "layers" | "room" | "workDirectories">;
  readonly log: Logger;
}

/** The errors only give the reason. */
export class OverlayRoom {
  readonly #o: OverlayRoomOptions;
  readonly #vm: string;
  /** By the overlay's path: how far the guest may write before the next allocation. */
  readonly #dueAtMiB = new Map<string, number>();
  #ballast: AsyncDisposable | undefined;

  constructor(options: OverlayRoomOptions, vm: string) {
    this.#o = options;
    this.#vm = vm;
  }

  /** The dry run of {@link reserve}. @throws VirtxError no_space */
  async require(disks: readonly string[]): Promise<void> {
    const { room } = this.#o.storage;
    const pools = await Array.fromAsync(disks, (disk) => room.poolOf(disk));
    for (const [pool, { length }] of Map.groupBy(pools, (pool) => pool)) {
      await room.requireSpare(pool, length * MARGIN_MIN_MIB).catch((error) => {
        throw isNoSpace(error) ? VirtxError.wrap(error, msg`its pool has no room for an overlay`) : error;
      });
    }
  }

  /** Call it before the guest switches to new overlays. @param chains the files of each, the top first */
  async reserve(chains: readonly (readonly string[])[]): Promise<void> {
    const { layers, room, workDirectories } = this.#o.storage;
    for (const chain of chains) {
      const [overlay = ""] = chain;
      await this.#allocate(overlay, 0, (await layers.content(chain)).bytes);
      if (this.#ballast || await room.poolOf(overlay) !== "") continue;
      const bench = await workDirectories.open();
      this.#ballast = bench;
      await bench.file("ballast", new Uint8Array(BALLAST_BYTES));
    }
  }

  /**
   * Keeps the margins ahead of the guest, if it has one of these overlays as a top. Call it regularly.
   * @throws VirtxError no_space: they have to be merged now
   */
  async extend(overlays: readonly string[]): Promise<void> {
    const { hypervisor, storage: { room } } = this.#o;
    const needs = new Map<string, number>();
    let failure: unknown;
    for (const { path = "", allocation = 0, capacity } of await hypervisor.mirrors.images(this.#vm)) {
      if (!overlays.includes(path) || capacity === undefined) continue;
      const usedMiB = Math.max(1, toMiB(allocation));
      const pool = await room.poolOf(path);
      needs.set(pool, (needs.get(pool) ?? 0) + usedMiB);
      if (usedMiB < (this.#dueAtMiB.get(path) ?? 0)) continue;
      // The other disks may be in pools that have room.
      await this.#allocate(path, usedMiB, capacity).catch((error) => failure ??= error);
    }
    if (failure !== undefined) throw failure;
    for (const [pool, mib] of needs) await room.requireLeft(pool, Math.ceil(MERGE_FACTOR * mib));
  }

  /** Call it before a merge. If the overlays have filled /vms, the registry can then be written. */
  async dropBallast(): Promise<void> {
    const ballast = this.#ballast;
    this.#ballast = undefined;
    await ballast?.[Symbol.asyncDispose]();
  }

  async #allocate(overlay: string, usedMiB: number, diskBytes: number): Promise<void> {
    const { storage: { layers, room }, log } = this.#o;
    const pool = await room.poolOf(overlay);
    const affordableMiB = Math.floor(SPARE_SHARE * await room.spareMiB(pool));
    const wantedMiB = Math.max(MARGIN_MIB, Math.ceil(usedMiB / 2));
    const marginMiB = Math.max(MARGIN_MIN_MIB, Math.min(wantedMiB, affordableMiB));
    const fullMiB = fullImageMiB(diskBytes);
    const endMiB = Math.min(fullMiB, usedMiB + marginMiB);
    await room.requireSpare(pool, endMiB - Math.max(usedMiB, await layers.physicalMiB(overlay)));
    if (!await layers.reserve(overlay, endMiB)) {
      log.info("the room of an overlay cannot be reserved, and is only watched", { vm: this.#vm, overlay });
    }
    this.#dueAtMiB.set(overlay, endMiB === fullMiB ? Infinity : usedMiB + marginMiB / 2);
  }
}
