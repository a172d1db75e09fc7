// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { PoolReport } from "../native.ts";
import { ask, type Monitors, unreadable } from "./answers.ts";
import type { Connection } from "./connection.ts";
import { dataPoolOf } from "./data_pool.ts";

type Space = NonNullable<PoolReport["space"]>;

// Each pool and each check is parsed on its own, so that an odd one costs only itself.
const Usage = z.object({ stats: z.object({ total_bytes: z.number() }), pools: z.array(z.unknown()) });
const Named = z.object({ name: z.string() });
const PoolUsage = z.object({
  stats: z.object({
    stored: z.number(),
    max_avail: z.number(),
    objects: z.number().default(0),
    quota_bytes: z.number().default(0),
    quota_objects: z.number().default(0),
  }),
});
const Health = z.object({ checks: z.record(z.string(), z.unknown()) });
const Check = z.object({
  severity: z.string(),
  muted: z.boolean().optional(),
  summary: z.object({ message: z.string() }),
});

/** Ceph's warnings that stop I/O or hide the free space. Its errors all count. */
const SERIOUS = ["PG_AVAILABILITY", "MGR_DOWN"];

/** Asks one OSD, for the data pool, and the monitors. */
export async function poolReport(connection: Connection, pool: string): Promise<PoolReport> {
  return await monitorsReport(connection, pool, await dataPoolOf(connection, pool));
}

/** What the monitors say about a pool whose images have their data in `dataPool`. */
export async function monitorsReport(
  monitors: Monitors,
  pool: string,
  dataPool: string,
): Promise<PoolReport> {
  const space = await spaceOf(monitors, pool, dataPool);
  const health = await ask(monitors, { prefix: "health" });
  const checks = Health.safeParse(health).data?.checks;
  const troubles = checks ? [] : [await unreadable(monitors, "health", health)];
  for (const [name, told] of Object.entries(checks ?? {})) {
    const check = Check.safeParse(told).data;
    if (check === undefined) troubles.push(await unreadable(monitors, "health", { [name]: told }));
    else if (!check.muted && (check.severity === "HEALTH_ERR" || SERIOUS.includes(name))) {
      troubles.push(`Ceph reports: ${check.summary.message}`);
    }
  }
  if (typeof space === "string") {
    return { space: undefined, trouble: [...troubles, space].join("; "), isExhausted: false };
  }
  return {
    space,
    trouble: troubles.join("; ") || undefined,
    isExhausted: space.free === 0 && checks?.POOL_FULL !== undefined,
  };
}

/** After replication or erasure coding, and within the quotas. */
export async function poolSpace(connection: Connection, pool: string): Promise<PoolReport["space"]> {
  const space = await spaceOf(connection, pool, await dataPoolOf(connection, pool));
  return typeof space === "string" ? undefined : space;
}

/** @returns the space of the data pool, or why it is unknown */
async function spaceOf(monitors: Monitors, pool: string, dataPool: string): Promise<Space | string> {
  const answer = await ask(monitors, { prefix: "df", detail: "detail" });
  const usage = Usage.safeParse(answer).data;
  if (usage === undefined) return await unreadable(monitors, "df", answer);
  const spaceIn = async (name: string): Promise<Space | string> => {
    const told = usage.pools.find((one) => Named.safeParse(one).data?.name === name);
    if (told === undefined && name !== pool) {
      return `Ceph does not report the data pool "${name}"; see ceph df`;
    }
    if (told === undefined || usage.stats.total_bytes === 0) {
      return "Ceph does not report its free space; does a manager run?";
    }
    const parsed = PoolUsage.safeParse(told).data;
    return parsed ? withinQuotas(parsed) : await unreadable(monitors, "df", told);
  };
  const own = await spaceIn(pool);
  if (typeof own === "string" || dataPool === pool) return own;
  const data = await spaceIn(dataPool);
  // Writes also update the object map, which is in the image's own pool.
  return typeof data === "string" || own.free > 0 ? data : { ...data, free: 0 };
}

function withinQuotas({ stats }: z.infer<typeof PoolUsage>): Space {
  const available = stats.objects < (stats.quota_objects || Infinity) ? stats.max_avail : 0;
  const capacity = Math.min(stats.stored + available, stats.quota_bytes || Infinity);
  return {
    capacity: Math.max(1, Math.floor(capacity / 2 ** 20)), // without any, it would not count as full
    free: Math.floor(Math.max(0, capacity - stats.stored) / 2 ** 20),
  };
}
