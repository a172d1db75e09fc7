// SPDX-License-Identifier: GPL-2.0-or-later
import { joined, mention, type Message, msg, safe } from "../../model/message.ts";
import { operandFor } from "../../model/operand.ts";

/** How long a copy must have made no headway before that is reported. */
const WINDOW_MS = 20_000;
/** A copy is behind once the guest dirties this share of what is copied, and until it is below the second. */
const BEHIND_SHARE = 0.9;
const RECOVERED_SHARE = 0.5;
/** QEMU copies this much for a write, however small. */
const CHUNK_BYTES = 64 * 1024;
const MIB = 2 ** 20;

/** What a mirror has copied, and that plus what is left, in bytes. The guest's writes add to the total. */
export interface CopyProgress {
  readonly done: number;
  readonly total: number;
}

interface Sample extends CopyProgress {
  readonly atMs: number;
  readonly allocated: number;
}

/** Compares the speed of a mirror with that of the guest that writes to its disk. */
export class CopyPace {
  /** Those of the last {@link WINDOW_MS}, and one before. */
  readonly #samples: Sample[] = [];
  #isBehind = false;

  /**
   * @param atMs on a monotonic clock
   * @param allocated the bytes that the source has filled. Some QEMUs count its holes as work from the start,
   * so the total does not grow while the guest fills those ahead of the mirror
   */
  add({ done, total }: CopyProgress, atMs: number, allocated: number = 0): void {
    if (done === 0) return; // the job is still scanning the disk
    const samples = this.#samples;
    const last = { done, total, atMs, allocated };
    samples.push(last);
    while (atMs - (samples[1]?.atMs ?? atMs) >= WINDOW_MS) samples.shift();
    const [first = last] = samples;
    if (atMs - first.atMs < WINDOW_MS) return;
    const middle = samples.find((sample) => atMs - sample.atMs <= WINDOW_MS / 2) ?? last;
    // One jump of the total is no lag: it is a burst, or the next disk of a migration.
    const isSteady = Math.min(dirtiedShare(first, middle), dirtiedShare(middle, last)) >= RECOVERED_SHARE;
    this.#isBehind = this.isOutpaced &&
      (this.#isBehind || (isSteady && dirtiedShare(first, last) >= BEHIND_SHARE));
  }

  /** Whether the guest writes as fast as the mirror copies, which then never ends. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  /** Whether the guest has undone much of the recent work, however short the copy has run. */
  get isOutpaced(): boolean {
    const [first] = this.#samples;
    const last = this.#samples.at(-1);
    return first !== undefined && last !== undefined && dirtiedShare(first, last) >= RECOVERED_SHARE;
  }

  /** The recent speed of the copy, or 0 if it is unknown. */
  get bytesPerSecond(): number {
    const [first] = this.#samples;
    const last = this.#samples.at(-1);
    if (first === undefined || last === undefined || last.atMs === first.atMs) return 0;
    return 1_000 * (last.done - first.done) / (last.atMs - first.atMs);
  }
}

/** 0 if nothing was copied: then the storage is at fault, and not the guest. */
function dirtiedShare(from: Sample, to: Sample): number {
  const dirtied = Math.max(to.total - from.total, to.allocated - from.allocated);
  return to.done > from.done ? dirtied / (to.done - from.done) : 0;
}

/** Why a copy does not end, and the command that lets the next one end. */
export interface Lag {
  readonly reason: string;
  readonly remedy: Message;
}

/**
 * The limits leave the guest half of the copy's speed. Small writes need the limit on IOPS, since each makes
 * QEMU copy a whole chunk.
 * @param disks the paths of the disks that are copied together
 */
export function describeLag(
  vm: { readonly uuid: string; readonly name: string },
  disks: readonly string[],
  { bytesPerSecond }: Pick<CopyPace, "bytesPerSecond">,
): Lag {
  const allowed = bytesPerSecond / 2 / disks.length;
  const bandwidth = Math.max(1, Math.floor(allowed / MIB));
  const iops = Math.max(1, Math.floor(allowed / CHUNK_BYTES));
  const limits = `bandwidth=${bandwidth}MiB,iops=${iops}`;
  const commands = disks.map((path) =>
    msg`[virtx vm update ${mention.vm(vm.name, vm.uuid)} --disk ${mention.path(operandFor(path, "PATH"))},${
      safe(limits)
    }]`
  );
  const speed = `${(bytesPerSecond / MIB).toFixed(1)} MiB/s`;
  return {
    reason: `the guest writes faster than its ${
      disks.length > 1 ? "disks are" : "disk is"
    } copied (${speed})`,
    remedy: joined(commands, " && "),
  };
}
