// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { parseIfJson } from "../../../std/json.ts";
import type { PoolReport } from "../native.ts";
import type { Connection } from "./connection.ts";
import { Errno, ignoring } from "./librbd.ts";

const Usage = z.object({
  stats: z.object({ total_bytes: z.number().positive() }),
  pools: z.array(
    z.object({
      name: z.string(),
      stats: z.object({
        stored: z.number(),
        max_avail: z.number(),
        objects: z.number().default(0),
        quota_bytes: z.number().default(0),
        quota_objects: z.number().default(0),
      }),
    }),
  ),
});
const Health = z.object({
  checks: z.record(
    z.string(),
    z.object({
      severity: z.string(),
      muted: z.boolean().optional(),
      summary: z.object({ message: z.string() }),
    }),
  ),
});

/** Ceph's warnings that stop I/O or hide the free space. Its errors all count. */
const SERIOUS = ["PG_AVAILABILITY", "MGR_DOWN"];

/** Asks the monitors and one OSD. */
export async function poolReport(connection: Connection, pool: string): Promise<PoolReport> {
  const space = await poolSpace(connection, pool);
  const { checks = {} } =
    Health.safeParse(parseIfJson(await connection.command('{"prefix":"health","format":"json"}'))).data ?? {};
  await connection.call("rados_stat", connection.io, "rbd_directory", null, null).catch(
    ignoring(Errno.noEntry),
  );
  const troubles = Object.entries(checks)
    .filter(([name, { severity, muted }]) => !muted && (severity === "HEALTH_ERR" || SERIOUS.includes(name)))
    .map(([, { summary }]) => `Ceph reports: ${summary.message}`);
  if (space === undefined) troubles.push("Ceph does not report its free space; does a manager run?");
  return {
    space,
    trouble: troubles.join("; ") || undefined,
    isExhausted: space?.free === 0 && "POOL_FULL" in checks,
  };
}

/** After replication, and within the pool's quotas. */
export async function poolSpace(connection: Connection, pool: string): Promise<PoolReport["space"]> {
  const usage = Usage.safeParse(
    parseIfJson(await connection.command('{"prefix":"df","detail":"detail","format":"json"}')),
  ).data;
  const stats = usage?.pools.find(({ name }) => name === pool)?.stats;
  if (stats === undefined) return undefined;
  const available = stats.objects < (stats.quota_objects || Infinity) ? stats.max_avail : 0;
  const capacity = Math.min(stats.stored + available, stats.quota_bytes || Infinity);
  return {
    capacity: Math.max(1, Math.floor(capacity / 2 ** 20)), // without any, it would not count as full
    free: Math.floor(Math.max(0, capacity - stats.stored) / 2 ** 20),
  };
}
