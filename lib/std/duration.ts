// SPDX-License-Identifier: GPL-2.0-or-later
/** The units of time spans, as people write them. */
export const UNITS_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Reads a time span with its units, such as 30s or 1h30m, in milliseconds. Undefined for any other text. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d{1,9}(ms|s|m|h|d))+$/.test(text)) return undefined;
  return text.matchAll(/(\d+)([a-z]+)/g)
    .reduce((sum, [, count, unit]) => sum + Number(count) * UNITS_MS[unit as keyof typeof UNITS_MS], 0);
}
