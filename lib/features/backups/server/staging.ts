// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Chooses where QEMU writes a backup first. It holds a guest's write until the old data is copied, and cannot
 * give up a write that hangs, so the stage should be outside the backup's pool. Copying a stage also drops
 * its holes and puts it in disk order.
 */
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import type { Stage } from "../../../storage/backups/backup_store.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/**
 * QEMU records every hole of a full copy. That costs more than the data in a disk of at least this size, and
 * this many times its data. Pull mode could skip holes, but crashes QEMU (`qemu_nbd_iothread`).
 */
const SPARSE_MIN_MIB = 16_384, SPARSE_RATIO = 500;
/** How much 64 KiB of scattered data grow in a coarse image. */
const COARSE_GROWTH = 32;

/** A disk in `pool`, of which QEMU copies `mib`. */
export interface StagedDisk {
  readonly path: string;
  readonly pool: string;
  readonly bytes: number;
  readonly mib: number;
  readonly isFull: boolean;
}

export interface StagingRules {
  readonly place: { readonly pool: string };
  /** Whether it may be uploaded. QEMU's own order varies, which defeats deduplication. */
  readonly isOffsite: boolean;
  /** QEMU cannot compress a backup, so that happens when the stage is copied. */
  readonly compress?: boolean | undefined;
  /** Whether the stages are all that is written. */
  readonly isTemporary?: boolean | undefined;
  /** Fail rather than let a hung backup pool stall the guest. */
  readonly mustStage?: boolean | undefined;
  /** Deducts a copy from a disk quota. Stages are free. @throws VirtxError limit_exceeded */
  readonly charge?: (mib: number) => void;
  /** @throws VirtxError no_space */
  readonly requireRoom: (mib: number, pool: string) => Promise<void>;
  /** The same while the copy runs. By default it is `requireRoom`. */
  readonly requireLeft?: (mib: number, pool: string) => Promise<void>;
}

/**
 * Requires room for the copies, and chooses each disk's stage, if any. Other pools need room for twice
 * their stages, because a full pool pauses all of its guests.
 * @returns `requireReserve` throws once others have taken most of that room
 */
export async function planStages(
  disks: readonly StagedDisk[],
  {
    place: { pool: target },
    isOffsite,
    compress,
    isTemporary,
    mustStage,
    requireRoom,
    requireLeft = requireRoom,
  }: StagingRules,
  warn: (text: MessageLike) => void,
): Promise<{ readonly stages: readonly (Stage | undefined)[]; requireReserve(): Promise<void> }> {
  const needs = new Map<string, number>(), stages: (Stage | undefined)[] = [];
  const reserve = async (pool: string, mib: number): Promise<void> => {
    const sum = (needs.get(pool) ?? 0) + Math.ceil(mib) * (pool === target ? 1 : 2);
    await requireRoom(sum, pool);
    needs.set(pool, sum);
  };
  if (!isTemporary) await reserve(target, disks.reduce((sum, { mib }) => sum + mib, 0));
  for (const { path, pool: own, bytes, mib, isFull } of disks) {
    const isSparse = isFull && bytes / 2 ** 20 >= Math.max(SPARSE_MIN_MIB, SPARSE_RATIO * mib);
    const outside = own === target ? [] : [...new Set([own, SHARED_ROOT])].filter((pool) => pool !== target);
    const choices = [...outside, target].flatMap((pool): Stage[] => [
      ...isSparse ? [{ pool, isCoarse: true }] : [],
      ...pool !== target || compress || isTemporary || isFull && isOffsite ? [{ pool, isCoarse: false }] : [],
    ]);
    let stage: Stage | undefined, why: MessageLike = "";
    for (const choice of choices) {
      // The tables of qcow2 take up to 128 MiB for each TiB.
      const refusal = await orRefusal(
        reserve(choice.pool, choice.isCoarse ? COARSE_GROWTH * mib : mib + bytes / 2 ** 33),
      );
      if (!(refusal instanceof VirtxError)) {
        stage = choice;
        break;
      }
      if (choice.pool === own) {
        why = msg`${mention.path(quoteIfNeeded(path))} cannot be staged in ${own}: ${refusal.detail}`;
      }
    }
    if (own !== target && (stage?.pool ?? target) === target) {
      const risk = msg`a hung backup pool would stall the guest, because ${why}`;
      if (mustStage) {
        throw new VirtxError(
          "no_space",
          msg`${risk}; a job or a manual backup accepts that with --allow-stall`,
        );
      }
      warn(risk);
    }
    if (!stage && (compress || isTemporary)) {
      warn(
        msg`there is no room to stage ${mention.path(quoteIfNeeded(path))}, so it is not ${
          safe(isTemporary ? "compared" : "compressed")
        }`,
      );
    } else if (!stage && isFull && isOffsite) {
      warn(
        msg`there is no room to reorder ${mention.path(quoteIfNeeded(path))}, so its upload will be larger`,
      );
    }
    stages.push(stage);
  }
  needs.delete(target);
  const requireReserve = async (): Promise<void> => {
    for (const [pool, mib] of needs) {
      await requireLeft(Math.ceil(mib / 4), pool).catch((error) => {
        throw VirtxError.wrap(error, msg`it cannot go on staging in ${pool}`);
      });
    }
  };
  return { stages, requireReserve };
}
