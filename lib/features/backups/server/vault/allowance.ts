// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { ceilSize } from "../../../../model/sizes.ts";
import { Mutex } from "../../../../std/mutex.ts";
import type { BackupPlace } from "../../../../storage/backups/backup_store.ts";
import { toMiB } from "../../../../storage/image.ts";
import type { Source } from "../../schema/vaults.ts";
import { SpaceReservations } from "../reservation.ts";
import type { VaultSite } from "./site.ts";

/** The most that is granted at a time. Each grant measures the files, and writes a promise. */
const GRANT_MAX_MIB = 256;

/** Grants an arriving backup space step by step, since the source's word on its size counts for nothing. */
export class Allowance implements AsyncDisposable {
  readonly #site: VaultSite;
  readonly #source: Source;
  readonly #draft: BackupPlace;
  readonly #usedMiB: number;
  readonly #lock = new Mutex();
  #grantMiB = 0;
  #leftBytes = 0;
  #promise: AsyncDisposable | undefined;

  /** @param usedMiB what the source takes without this draft */
  constructor(site: VaultSite, source: Source, draft: BackupPlace, usedMiB: number) {
    this.#site = site;
    this.#source = source;
    this.#draft = draft;
    this.#usedMiB = usedMiB;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#promise?.[Symbol.asyncDispose]();
    this.#promise = undefined;
  }

  /** @throws VirtxError limit_exceeded, no_space */
  async admit(bytes: number): Promise<void> {
    using _lock = await this.#lock.lock();
    if (bytes > this.#leftBytes) await this.#grant(toMiB(bytes));
    this.#leftBytes -= bytes;
  }

  async #grant(neededMiB: number): Promise<void> {
    const { store, storage: { room } } = this.#site;
    const before = await store.writtenMiB(this.#draft);
    const leftMiB = requireQuota(this.#source, this.#usedMiB + before, neededMiB);
    const mib = Math.max(neededMiB, Math.min(GRANT_MAX_MIB, 4 * this.#grantMiB, leftMiB));
    await this[Symbol.asyncDispose]();
    this.#promise = await new SpaceReservations({ store, room }).promise(this.#draft.pool, {
      key: `pull from ${this.#source.id}`,
      mib,
      writtenMiB: async () => await store.writtenMiB(this.#draft).catch(() => Infinity) - before,
    });
    this.#grantMiB = mib;
    this.#leftBytes = mib * 2 ** 20;
  }
}

/** Returns what is left of a source's quota. @throws VirtxError limit_exceeded */
export function requireQuota({ name, quota }: Source, usedMiB: number, neededMiB: number): number {
  const leftMiB = (quota || Infinity) - usedMiB;
  if (neededMiB <= leftMiB) return leftMiB;
  throw new VirtxError(
    "limit_exceeded",
    msg`the source has used its quota of ${ceilSize(quota)}; delete backups, or raise it with
      [virtx vault update ${name} --quota]`,
  );
}
