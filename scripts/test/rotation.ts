// SPDX-License-Identifier: GPL-2.0-or-later
/** `--quick`: the long tests in a form that is short enough to run one shard of them for each change. */
import { durationOf, type Durations } from "./durations.ts";

/** The share of its steps that a walk takes. */
export const QUICK_SHARE = 0.1;

/** Through this, a walk learns its length. */
export const WALK_LENGTH = "tests/support/walk_length.ts";

/** A walk needs its lab however few steps it takes. */
const SETUP_SECONDS = 60;

/** Other files that cost more only run in full, before a release. */
const CPU_SECONDS_MAX = 250;

export interface Rotation {
  readonly files: readonly string[];
  /** With the shortened walks. */
  readonly durations: Durations;
}

export function quickRotation(
  files: readonly string[],
  recorded: Durations,
  isWalk: (file: string) => boolean,
): Rotation {
  const shortened = (seconds: number): number => Math.min(seconds, SETUP_SECONDS + seconds * QUICK_SHARE);
  const durations = new Map(recorded);
  for (const walk of files.filter(isWalk)) {
    const { wall, cpu } = durationOf(walk, recorded);
    durations.set(walk, { wall: shortened(wall), cpu: shortened(cpu), estimated: true });
  }
  const fits = (file: string): boolean => isWalk(file) || durationOf(file, recorded).cpu <= CPU_SECONDS_MAX;
  return { files: files.filter(fits), durations };
}
