// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../../diagnostics/log.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { errorDetail, isNoSpace, VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import { ceilSize } from "../../../model/sizes.ts";
import type { HeldSlot } from "../../../registry/work_slots.ts";
import { delay } from "../../../std/delay.ts";
import { alsoAbortedBy, notify } from "../../../std/notices.ts";
import type { BackupPlace, BackupStore, StoredBackup } from "../../../storage/backups/backup_store.ts";
import { BackupGraph, type Fold, whyUnfoldable } from "../../../storage/backups/fold_plan.ts";
import { leftoversOf } from "../../../storage/backups/folding.ts";
import { toMiB } from "../../../storage/image.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { Track } from "./plans.ts";
import type { SpaceReservations } from "./reservation.ts";
import type { BackupServices } from "./targets.ts";

const SLOT_POLL_MS = 1_000;
const BEING_READ = "a restore, a test or an upload is reading it";

interface Options {
  readonly store: BackupStore;
  readonly backupServices: Pick<BackupServices, "slots">;
  readonly room: Pick<SpaceReservations, "promise" | "requireLeft">;
  readonly work: { readonly closing: AbortSignal; awaited<T>(task: Promise<T>): Promise<T> };
  readonly log: Logger;
}

/** Removes backups that others build on, for retention or on request. The errors only give the reason. */
export class BackupFolds {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** Drops backups from the lists, and deletes those that no other needs. @param names the newest first */
  async expire(vm: string, pool: string, names: readonly string[]): Promise<void> {
    const { store, log } = this.#o;
    for (const name of names) {
      const backup = await store.read({ vm, pool, name });
      if (backup && await store.expire(backup)) log.info("backup expired", { vm, name });
    }
  }

  /** Finishes interrupted folds, and makes those that are due. Returns false if some have to wait. */
  async foldDue(vm: string, pool: string, track: Track, bandwidthMiB?: number): Promise<boolean> {
    const { store } = this.#o;
    const { backups } = await this.#graph(vm, pool);
    if (!backups.some((backup) => backup.isExpired || leftoversOf(backup).length > 0)) {
      await store.sweep(vm, pool);
      return true;
    }
    await using slot = await this.#takeSlot(vm);
    if (slot === undefined) return false;
    let isDone = await this.#recover(vm, pool);
    const foldAll = async (sparesFull: boolean): Promise<void> => {
      for (const fold of (await this.#graph(vm, pool)).dueFolds(sparesFull)) {
        if (await this.#whyUntrusted(fold)) continue;
        if (await store.isInUse(fold.into)) isDone = false;
        else {
          await track("BackupFold", vm, async (control) => {
            if (!await this.#fold(fold, control, bandwidthMiB)) isDone = false;
            await store.sweep(vm, pool);
          });
        }
      }
    };
    await foldAll(false).catch(async (error) => {
      if (!isNoSpace(error)) throw error;
      // Merging only the increments takes far less space, and still keeps the chain short.
      await foldAll(true).catch((other) => isNoSpace(other) || Promise.reject(other));
      throw await this.#withExpiredSize(error, vm, pool);
    });
    return isDone;
  }

  /** The lists no longer show the expired backups, so nothing else says why retention has freed no space. */
  async #withExpiredSize(error: VirtxError, vm: string, pool: string): Promise<VirtxError> {
    const expired = (await this.#graph(vm, pool)).backups.filter(({ isExpired }) => isExpired);
    const mib = expired.flatMap(({ manifest }) => manifest.disks).reduce(
      (sum, disk) => sum + disk.physical,
      0,
    );
    const held = msg`expired backups keep ${ceilSize(mib)} until there is room to fold them`;
    return new VirtxError("no_space", msg`${errorDetail(error)}; ${held}`, { cause: error });
  }

  /** Deletes a backup, after folding it into those that build on it. */
  async foldAway(vm: string, name: string, control?: OperationControl, mode: Mode = {}): Promise<void> {
    const { store } = this.#o;
    const { pool } = await store.find(vm, name);
    await store.requireUnprotected({ vm, pool, name });
    await using slot = mode.isDryRun ? null : await this.#takeSlot(vm);
    if (slot === undefined) throw busy("its backups are being folded");
    if (await store.isInUse({ vm, pool, name })) throw busy(BEING_READ);
    if (slot) await this.#recover(vm, pool);
    const graph = await this.#graph(vm, pool);
    const folds = graph.backups.filter((backup) => backup.name === name)
      .flatMap((backup) => foldsOver(graph, backup, []));
    for (const fold of folds) {
      const why = await this.#whyUntrusted(fold);
      if (why) throw new VirtxError("conflict", why);
    }
    if (mode.isDryRun) return;
    for (const fold of folds) if (!await this.#fold(fold, control)) throw busy(BEING_READ);
    await store.delete(await store.find(vm, name));
  }

  /** Makes a backup a full one, so that the chain on top of it starts anew. Its bases stay. */
  async flatten({ vm, pool, name }: BackupPlace, control: OperationControl): Promise<void> {
    await using _slot = await withoutFolds(this.#o.backupServices.slots, vm, control.signal);
    await this.#recover(vm, pool);
    const graph = await this.#graph(vm, pool);
    for (const into of graph.backups.filter((backup) => backup.name === name)) {
      const bases = graph.basesOf(into);
      if (bases.length > 0 && !await this.#fold({ into, bases }, control)) throw busy(BEING_READ);
    }
  }

  async #fold(fold: Fold, control: OperationControl | undefined, bandwidthMiB: number = 0): Promise<boolean> {
    const { store, room, work, log } = this.#o;
    const { vm, pool, name } = fold.into;
    const signal = alsoAbortedBy(control?.signal, work.closing);
    const total = [fold.into, ...fold.bases].flatMap(({ manifest }) => manifest.disks)
      .reduce((sum, { physical }) => sum + physical, 0);
    const began = performance.now();
    let readBytes = 0;
    let remainingMiB = 0;
    await using promises = new AsyncDisposableStack();
    control?.follow(() => ({ done: Math.min(total, toMiB(readBytes)), total, rate: 0, timeleft: 0 }));
    const isDone = await work.awaited(store.fold(fold, {
      signal,
      async requireRoom(mib) {
        const last = remainingMiB;
        remainingMiB = mib;
        if (mib <= last) return await room.requireLeft(mib, pool);
        // The next disk has begun. Its promise replaces that of the last one.
        const writtenMiB = (): Promise<number> => Promise.resolve(mib - remainingMiB);
        promises.use(await room.promise(pool, { key: `fold of ${vm}`, mib, writtenMiB }));
      },
      async onRead(bytes) {
        const aheadMs = bandwidthMiB &&
          began + 1_000 * readBytes / 2 ** 20 / bandwidthMiB - performance.now();
        readBytes += bytes;
        if (aheadMs > 0) await delay(aheadMs);
      },
    }));
    if (isDone) log.info("backups folded", { vm, into: name, count: fold.bases.length });
    return isDone;
  }

  async #recover(vm: string, pool: string): Promise<boolean> {
    const { store } = this.#o;
    let isDone = true;
    for (const backup of await store.listWithExpired(vm, pool)) {
      if (leftoversOf(backup).length > 0 && !await store.finishFold(backup)) isDone = false;
    }
    await store.sweep(vm, pool);
    return isDone;
  }

  async #whyUntrusted({ into, bases }: Fold): Promise<string | undefined> {
    const [shown] = await this.#o.store.describe([into]);
    if (shown === undefined && !into.isExpired) return `backup ${into.name} was deleted`;
    return shown?.flaw || shown?.doubt || [into, ...bases].map(whyUnfoldable).find((why) => why);
  }

  async #graph(vm: string, pool: string): Promise<BackupGraph> {
    return new BackupGraph(await this.#o.store.listWithExpired(vm, pool));
  }

  #takeSlot(vm: string): Promise<HeldSlot | undefined> {
    return this.#o.backupServices.slots.take(slotOf(vm));
  }
}

/** Waits for a fold of the VM's backups on any host, and keeps others from beginning until it is disposed. */
export async function withoutFolds(
  slots: BackupServices["slots"],
  vm: string,
  signal: AbortSignal,
): Promise<HeldSlot> {
  for (;;) {
    const slot = await slots.take(slotOf(vm));
    notify(signal, { waitsFor: slot ? undefined : "a fold of its backups" });
    if (slot) return slot;
    await delay(SLOT_POLL_MS, signal);
  }
}

function slotOf(vm: string): string {
  return `backup fold ${vm}`;
}

/** The folds after which no listed backup needs `base`, or those `below` it. */
function foldsOver(graph: BackupGraph, base: StoredBackup, below: readonly StoredBackup[]): readonly Fold[] {
  const bases = [base, ...below];
  return graph.childrenOf(base).flatMap((into) =>
    into.isExpired ? foldsOver(graph, into, bases) : { into, bases }
  );
}

function busy(why: string): VirtxError {
  return new VirtxError("vm_busy", safe(why), { retryAfterS: 30 });
}
