// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Sizes in messages. A configured size is exact. What is needed is rounded up and what is available down, so
 * that no refusal reads "3.91 GiB needed, 3.91 GiB available".
 */

/** The binary units of sizes (IEC 80000-13) in MiB, smallest first, and the letters that stand for them. */
export const SIZE_UNITS = [
  { name: "KiB", letter: "k", mib: 1 / 1024 },
  { name: "MiB", letter: "m", mib: 1 },
  { name: "GiB", letter: "g", mib: 1024 },
  { name: "TiB", letter: "t", mib: 1024 * 1024 },
  { name: "PiB", letter: "p", mib: 1024 * 1024 * 1024 },
] as const;

/**
 * A size exactly, in the largest unit in which it has at most two decimals: "2 GiB", "1.5 GiB", "1537 MiB".
 * parseSize reads the same size back.
 *
 * @param space between number and unit
 */
export function formatSize(mib: number, space = " "): string {
  const unit = SIZE_UNITS.findLast((unit) =>
    unit.mib >= 1 && mib >= unit.mib && Number.isInteger(mib / unit.mib * 100)
  );
  return `${mib / (unit?.mib ?? 1)}${space}${unit?.name ?? "MiB"}`;
}

/** Rounded up to three digits: 4001 MiB is "3.91 GiB". */
export function ceilSize(mib: number): string {
  return roundedSize(mib, Math.ceil);
}

/** Rounded down to three digits: 4001 MiB is "3.9 GiB". A deficit is "0 MiB". */
export function floorSize(mib: number): string {
  return roundedSize(mib, Math.floor);
}

function roundedSize(mib: number, round: (value: number) => number): string {
  const whole = Math.max(0, round(mib));
  const unit = SIZE_UNITS.findLast((unit) => whole >= unit.mib);
  if (unit === undefined) return "0 MiB";
  const value = whole / unit.mib;
  const scale = value >= 100 ? 1 : value >= 10 ? 10 : 100;
  return `${round(value * scale) / scale} ${unit.name}`;
}
