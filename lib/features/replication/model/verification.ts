// SPDX-License-Identifier: GPL-2.0-or-later
/** What a source remembers of comparing a VM with its replica. One round may take many cycles. */
import { mapped, type Settings, VERIFY_DEFAULT_S } from "./settings.ts";

/** What a replica had wrong. */
export interface Difference {
  readonly bytes: number;
  /** The paths of disks, and the names of other parts. */
  readonly parts: readonly string[];
}

export interface Verification {
  /** When the last round has ended, UTC milliseconds. 0 if none has, or 0.4.0 has sent data since. */
  readonly verified: number;
  /** The round under way, with how far each disk is, by its key. */
  readonly round?:
    | { readonly offsets: Readonly<Record<string, number>>; readonly hasDiffered: boolean }
    | undefined;
  /** It is reported until a whole round finds none. */
  readonly difference?: Difference & { readonly isRepaired: boolean } | undefined;
}

export const UNVERIFIED: Verification = { verified: 0 };
export const NEW_ROUND: NonNullable<Verification["round"]> = { offsets: {}, hasDiffered: false };
export const NO_DIFFERENCE: Difference = { bytes: 0, parts: [] };

/** The VMs of a host take turns, so even a short interval needs this much slack. */
const OVERDUE_MIN_MS = 86_400_000;

export function sumOf(one: Difference, other: Difference): Difference {
  return { bytes: one.bytes + other.bytes, parts: [...new Set([...one.parts, ...other.parts])] };
}

export function withDifference(
  { verified, round, difference }: Verification,
  found: Difference,
): Verification {
  const sum = round?.hasDiffered && difference ? sumOf(difference, found) : found;
  return {
    verified,
    round: round && { ...round, hasDiffered: true },
    difference: { ...sum, isRepaired: false },
  };
}

/**
 * The state once a cycle has its point. One that compares all disks anyway, like the first, verifies them.
 * @param reached up to where it has compared each disk
 */
export function afterCycle(
  before: Verification,
  disks: readonly { readonly key: string; readonly bytes: number }[],
  reached: Readonly<Record<string, number>>,
  now: number,
): Verification {
  const { verified, round } = before;
  const offsets = { ...round?.offsets, ...reached };
  const difference = before.difference && { ...before.difference, isRepaired: true };
  if (disks.some(({ key, bytes }) => (mapped(offsets, key) ?? 0) < bytes)) {
    return { verified, round: round && { ...round, offsets }, difference };
  }
  const isCleared = round?.hasDiffered === false && before.difference?.isRepaired;
  return { verified: now, difference: isCleared ? undefined : difference };
}

export function isDue(
  { verified, round }: Verification,
  { verify = VERIFY_DEFAULT_S }: Pick<Settings, "verify">,
  now: number,
): boolean {
  // A time far in the future is from a clock that was wrong.
  return verify > 0 && (round !== undefined || Math.abs(now - verified) >= 1_000 * verify);
}

/** @param ageMs since the last verification */
export function isOverdue(ageMs: number, { verify = VERIFY_DEFAULT_S }: Pick<Settings, "verify">): boolean {
  return verify > 0 && ageMs > 1_000 * verify + Math.max(OVERDUE_MIN_MS, 1_000 * verify);
}
