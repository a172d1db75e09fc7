// SPDX-License-Identifier: GPL-2.0-or-later
import type { OperationProgress } from "../../model/api.gen.ts";
import { amount, percent, span } from "./human.ts";
import { sanitize } from "./sanitize.ts";
import type { Measure } from "./width.ts";

/** The longest and the shortest bar, in columns. */
const WIDEST = 30;
const NARROWEST = 8;

/** "Migrating web1  ━━━━━━──────  45 %  2s left  30 MiB/s  58 of 128 MiB", as much of it as fits. */
export function progressLine(
  title: string,
  progress: OperationProgress,
  width: number,
  measure: Measure,
): string {
  const { total, done, waitsfor } = progress;
  if (waitsfor !== undefined) return `${title}  ${progressWords(progress)}`;
  const part = total > 0 ? Math.min(1, Math.max(0, done / total)) : 0;
  const figures = figuresOf(progress);
  // Drops figures from the end until there is room for a bar. The percentage always stays.
  for (let count = figures.length; count > 0; count--) {
    const behind = figures.slice(0, count).join("  ");
    const bar = Math.min(WIDEST, width - measure(title) - behind.length - 4);
    if (bar >= NARROWEST || count === 1) {
      return [title, ...(bar >= NARROWEST ? [barOf(part, bar)] : []), behind].join("  ");
    }
  }
  return title;
}

/** The same figures without a bar, for pipes. */
export function progressWords(progress: OperationProgress): string {
  return figuresOf(progress).join(", ");
}

function figuresOf({ total, done, rate, timeleft, waitsfor }: OperationProgress): readonly string[] {
  if (waitsfor !== undefined) {
    return [`waiting for ${sanitize(waitsfor)}`, ...timeleft > 0 ? [`at most ${span(timeleft)}`] : []];
  }
  return [
    percent(Math.min(done, total), total).padStart(5),
    ...(timeleft > 0 ? [`${span(timeleft)} left`] : []),
    ...(rate > 0 ? [`${amount(rate)}/s`] : []),
    `${amount(done)} of ${amount(total)}`,
  ];
}

function barOf(part: number, width: number): string {
  const full = Math.floor(part * width);
  return "━".repeat(full) + "─".repeat(width - full);
}
