// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestColumns } from "./guest_usage.ts";

/** What a VM or a host uses: CPU, memory, disks and network. */
export const USAGE_FIGURES = ["cpu", "memory", "read", "written", "received", "sent"] as const;
export type UsageFigure = (typeof USAGE_FIGURES)[number];

/** The figures of one moment. `cpu` is in percent of one CPU, `memory` in MiB, and all others in KiB/s. */
export type Usage = Readonly<Record<UsageFigure, number>>;

/** The figures of the last hour, a column for each. They are null where nothing was measured. */
export type Samples = Readonly<Record<UsageFigure, readonly (number | null)[]>> & GuestColumns & {
  /** UTC milliseconds, the oldest first. */
  readonly ts: readonly number[];
};

/** How far the samples reach back. */
export const HISTORY_MS = 3_600_000;

/** Makes a record with a value for each figure. */
export function byFigure<T>(value: (figure: UsageFigure, at: number) => T): Record<UsageFigure, T> {
  const record: Partial<Record<UsageFigure, T>> = {};
  USAGE_FIGURES.forEach((figure, at) => record[figure] = value(figure, at));
  return record as Record<UsageFigure, T>;
}
