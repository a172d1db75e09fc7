// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolForecast } from "../../../model/api.gen.ts";
import { DAY_MS, MINUTE_MS, RANGE_SHAPES } from "../../../model/history.ts";
import type { Series } from "./history_file.ts";

const POINTS_PER_DAY = DAY_MS / MINUTE_MS / RANGE_SHAPES.week.minutes;
/** Three days of history have this many. With fewer, one large copy would pass for a trend. */
const DIFFERENCES_MIN = 2 * POINTS_PER_DAY + 1;
const HORIZON_DAYS = 365;

/**
 * When a pool will be full. Its growth is the median change over 24 hours in the last week, which ignores
 * both the daily cycle of backups and a single jump. Undefined if the history is too short.
 * @param week of the figures `used` and `capacity`
 */
export function forecastOf({ rows }: Series, now: number): PoolForecast | undefined {
  const differences = rows.flatMap((row, at) => {
    const [used, before] = [row?.[0], rows[at - POINTS_PER_DAY]?.[0]];
    return used === undefined || before === undefined ? [] : used - before;
  }).sort((a, b) => a - b);
  if (differences.length < DIFFERENCES_MIN) return undefined;
  const growth = Math.round(differences[Math.floor(differences.length / 2)] ?? 0) || 0;
  const [used = 0, capacity = 0] = rows.findLast((row) => row !== undefined) ?? [];
  const days = Math.max(0, capacity - used) / growth;
  return growth > 0 && days <= HORIZON_DAYS ? { growth, full: Math.round(now + days * DAY_MS) } : { growth };
}
