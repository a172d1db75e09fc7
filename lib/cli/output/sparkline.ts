// SPDX-License-Identifier: GPL-2.0-or-later
const BARS = "▁▂▃▄▅▆▇█";

/**
 * Values as a line of bars, the latest at the right. A gap is a space, and only 0 gets the lowest bar.
 * @param o.most the value of the highest bar
 * @param o.width the most bars. If there are more values, each bar shows the greatest of several.
 */
export function sparkline(
  values: readonly (number | null)[],
  { most, width }: { readonly most: number; readonly width: number },
): string {
  const each = Math.max(1, values.length / width);
  return Array.from({ length: Math.min(width, values.length) }, (_, at) => {
    const known = values.slice(Math.round(at * each), Math.round((at + 1) * each)).filter((value) =>
      value !== null
    );
    if (known.length === 0) return " ";
    return BARS[Math.ceil(Math.min(1, Math.max(0, ...known) / (most || 1)) * (BARS.length - 1))];
  }).join("");
}
