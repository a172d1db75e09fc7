// SPDX-License-Identifier: GPL-2.0-or-later
import { USAGE_MEANINGS } from "../../../api/routes/usage.ts";
import { GUEST_COLUMN_FIELDS } from "../../../api/schema/guest_usage.ts";
import { HISTORY_RANGES } from "../../../model/history.ts";
import { byFigure } from "../../../model/usage.ts";
import { int64, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

const Range = z.enum(HISTORY_RANGES);
const Column = z.array(z.number().nullable());

export const HistoryQuery = z.strictObject({
  range: Range.default("day").openapi({ description: "How far back it reaches. A month has 31 days" }),
});

export const PoolHistoryQuery = HistoryQuery.extend({
  host: Uuid.optional().openapi({
    description: "Whose local pool. By default that of the host that is asked",
  }),
});

const TIMES = {
  range: Range,
  step: int64("How many milliseconds each point averages"),
  ts: z.array(timestamp("When a point begins; the oldest comes first, and the last is not complete yet")),
};

export const UsageHistorySchema = z.object({
  ...TIMES,
  ...byFigure((figure) => Column.describe(USAGE_MEANINGS[figure])),
  memoryinuse: Column.optional().describe("Only of a host: the MiB that are used, without caches"),
  ...GUEST_COLUMN_FIELDS,
}).openapi("UsageHistory");

export const PoolHistorySchema = z.object({
  ...TIMES,
  used: Column.describe("MiB that are not free"),
  capacity: Column.describe("MiB"),
  forecast: z.object({
    growth: z.int().describe("MiB a day: the median of the last week. Negative if the pool empties"),
    full: timestamp("When it will be full at that rate. Missing if not within a year").optional(),
  }).openapi("PoolForecast").optional().describe("Missing until there are three days of history"),
}).openapi("PoolHistory");

export const ClusterHistorySchema = z.object({
  ...TIMES,
  cpu: Column.describe("Percent of the CPUs of all active hosts"),
  memory: Column.describe("MiB that guests use"),
  memorytotal: Column.describe("MiB that the active hosts have"),
  running: Column.describe("Running VMs"),
  vms: Column.describe("All VMs"),
  hosts: Column.describe("Active hosts"),
}).openapi("ClusterHistory");
