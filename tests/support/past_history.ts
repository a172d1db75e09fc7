// SPDX-License-Identifier: GPL-2.0-or-later
import { HistoryFile, type Point } from "../../lib/features/history/model/history_file.ts";

/**
 * The content of a history file for the days before now, with a sample in each half hour.
 * @param valuesAt the figures at so many days ago
 */
export function pastHistory(
  days: number,
  valuesAt: (daysAgo: number) => readonly number[],
): Uint8Array<ArrayBuffer> {
  const now = Math.floor(Date.now() / 60_000);
  const points: Point[] = [];
  for (let minute = now - days * 1_440; minute < now - 60; minute += minute < now - 1_440 ? 30 : 1) {
    points.push({ minute, values: valuesAt((now - minute) / 1_440) });
  }
  const file = new HistoryFile();
  file.add(points, now);
  return file.encode();
}
